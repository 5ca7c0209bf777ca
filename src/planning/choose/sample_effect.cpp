#include "planning/choose/sample_effect.h"

#include <algorithm>
#include <array>
#include <limits>
#include <string_view>

#include "core/codec/codec.h"
#include "core/platform/host.h"
#include "planning/measure/codecs.h"
#include "planning/measure/pieces.h"

namespace tideline {
namespace {

// Ops whose work, or the size of whose result, depends on the values that they read.
constexpr std::array<std::string_view, 9> kValueDependentOps{
    "Compress", "If", "Loop", "NonMaxSuppression", "NonZero", "TopK", "TreeEnsembleClassifier", "TreeEnsembleRegressor",
    "Unique"};

// Enough for a difference that matters to a plan.
constexpr SegmentBench::Effort kSampleEffort{.rounds_min = 3, .rounds_max = 10, .relative_error = 0.05, .time_max = Millis(300)};

// Each step and each block with such an op alone, and the other blocks behind the first of those in runs.
std::vector<SegmentRange> value_dependent_ranges(const Graph& graph, const Chain& chain, bool runs_model) {
  const auto depends = [&](OpId op) { return std::ranges::count(kValueDependentOps, graph.op(op).type) > 0; };
  std::vector<SegmentRange> ranges;
  bool is_behind = false;
  bool extends = false;
  for (std::uint32_t k = 0; k < (runs_model ? chain.block_count() : chain.input_cut()); ++k) {
    const bool has_op = std::ranges::any_of(chain.blocks[k].ops, depends);
    const bool is_alone = has_op || chain.blocks[k].is_step();
    is_behind = is_behind || has_op;
    if (!is_alone && extends)
      ranges.back().last = k;
    else if (is_alone || is_behind)
      ranges.push_back({k, k});
    extends = is_behind && !is_alone;
  }
  return ranges;
}

// The times of coding stay the node's. Errors that were measured on synthetic values alone promise nothing.
void take_real_results(CodecProfile& codec, const std::vector<CodecProfile>& measured) {
  CodecProfile real = codec;
  if (const auto found = std::ranges::find(measured, codec.name, &CodecProfile::name); found != measured.end()) {
    real = *found;
  } else if (const auto known = find_codec(codec.name); known && known->is_lossy()) {
    for (std::vector<double>* errors : {&real.max_abs_error, &real.max_rel_error, &real.rms_rel_error})
      std::ranges::fill(*errors, std::numeric_limits<double>::infinity());
    std::ranges::fill(real.top1_agreement, 0);
  }
  real.encode = std::move(codec.encode);
  real.decode = std::move(codec.decode);
  codec = std::move(real);
}

}  // namespace

Result<SampleEffect::Measured> SampleEffect::measure(const Chain& chain, const std::vector<Tensor>& synthetic, bool runs_model,
                                                     const std::vector<CodecProfile>& codecs) const {
  Measured measured;
  for (const Cut& cut : chain.cuts) measured.cut_bytes.push_back(cut.bytes);
  for (const SegmentRange range : value_dependent_ranges(loaded_.model.graph(), chain, runs_model))
    measured.timings.push_back({range});
  const auto run = [&](SegmentBench& bench, const std::vector<Tensor>& sample, Millis Timing::*time) -> Status {
    bench.set_sample(sample);
    if (runs_model) TIDELINE_CHECK_OK(bench.fill_cuts(sample));
    std::vector<SegmentRange> of_ops;
    for (Timing& timing : measured.timings) {
      if (!chain.blocks[timing.range.first].is_step()) {
        of_ops.push_back(timing.range);
        continue;
      }
      TIDELINE_TRY(const SegmentBench::Pass pass, bench.advance(timing.range));
      timing.*time = pass.timing.time;
    }
    if (of_ops.empty()) return {};
    TIDELINE_CHECK_OK(bench.load_reference());
    TIDELINE_TRY(const std::vector<SegmentTiming> timed, bench.measure(of_ops, kSampleEffort));
    for (Timing& timing : measured.timings)
      if (const auto found = std::ranges::find(timed, timing.range, &SegmentTiming::range); found != timed.end())
        timing.*time = found->time;
    measured.whole.*time = timed.back().time;
    return {};
  };
  if (SegmentBench bench(*loaded_.engine, loaded_.model, chain, &cancel_); !measured.timings.empty())
    TIDELINE_CHECK_OK(run(bench, synthetic, &Timing::synthetic));
  SegmentBench bench(*loaded_.engine, loaded_.model, chain, &cancel_);
  TIDELINE_CHECK_OK(run(bench, loaded_.sample, &Timing::real));
  if (!runs_model) return measured;
  // A chain has the largest sizes that output steps can return.
  for (std::size_t cut = chain.output_cut() + 1; cut < chain.cuts.size(); ++cut) {
    TIDELINE_TRY(const std::vector<const Tensor*> tensors, bench.cut_values(cut));
    measured.cut_bytes[cut] = 0;
    for (const Tensor* tensor : tensors) measured.cut_bytes[cut] += tensor->data.size();
  }
  CodecMeasureOptions options{.codecs = {}, .answers_time = answers_time_, .cancel = &cancel_};
  for (const CodecProfile& codec : codecs) options.codecs.push_back(codec.name);
  TIDELINE_TRY(measured.codecs, measure_codecs(bench, chain, options));
  return measured;
}

template <typename Part>
Status SampleEffect::apply_to(Part& part, const Chain& chain, std::uint32_t first, const Profile& trunk,
                              const std::vector<Tensor>& synthetic) {
  if (first + part.blocks.size() != chain.blocks.size()) return Error{ErrorCode::kCorrupt, "the profile has other blocks"};
  const bool runs_model = !trunk.is_short && !needs_pieces(loaded_.model.graph(), chain, memory_share_bytes());
  if (!measured_.contains({&chain, runs_model})) {
    TIDELINE_TRY(Measured fresh, measure(chain, synthetic, runs_model, part.codecs));
    measured_.emplace(std::pair(&chain, runs_model), std::move(fresh));
  }
  const Measured& measured = measured_.at({&chain, runs_model});
  for (std::size_t cut = first; cut < (runs_model ? chain.cuts.size() : chain.output_cut() + 1); ++cut)
    part.cuts[cut - first].bytes = measured.cut_bytes[cut];
  for (std::uint32_t k = first; k < chain.input_cut(); ++k) part.blocks[k].activation_bytes = chain.blocks[k].activation_bytes;
  for (CodecProfile& codec : part.codecs) take_real_results(codec, measured.codecs);

  // A block may take almost no time on synthetic values, so its own ratio would be noise, and the difference is added instead.
  // Steps run on the node's processor whatever runs the model, so they have a speed of their own.
  constexpr Millis kLeast{1e-6};
  const auto time_there = [&](std::uint32_t k) { return k < first ? trunk.blocks[k].time : part.blocks[k - first].time; };
  Millis steps_there = kLeast;
  Millis steps_here = kLeast;
  for (const Timing& timing : measured.timings)
    if (chain.blocks[timing.range.first].is_step()) {
      steps_there += time_there(timing.range.first);
      steps_here += timing.synthetic;
    }
  const double ops_factor = part.whole / std::max(measured.whole.synthetic, kLeast);
  for (const Timing& timing : measured.timings) {
    const auto [from, to] = timing.range;
    const Millis added =
        (timing.real - timing.synthetic) * (chain.blocks[from].is_step() ? steps_there / steps_here : ops_factor);
    Millis sum(0);
    for (std::uint32_t k = from; k <= to; ++k) sum += time_there(k) + kLeast;
    for (std::uint32_t k = from; k <= to; ++k) {
      const Millis before = time_there(k);
      const Millis after = std::max(before + added * ((before + kLeast) / sum), Millis(0));
      part.whole = std::max(part.whole + after - before, kLeast);
      if (k >= first) part.blocks[k - first].time = after;
    }
  }
  return {};
}

Status SampleEffect::apply(const std::vector<Tensor>& synthetic, Profile& profile) {
  const auto is_same = [](const Tensor& one, const Tensor& other) {
    return std::ranges::equal(one.data.span(), other.data.span());
  };
  if (std::ranges::equal(synthetic, loaded_.sample, is_same)) return {};
  const std::lock_guard lock(mutex_);
  std::vector<const Chain*> exits;
  for (const LoadedExit& exit : loaded_.exits) exits.push_back(&exit.chain);
  for (const LoadedGate& gate : loaded_.exit_gates) exits.push_back(&gate.chain);
  // The exits come first, because they read the trunk's times as the node has measured them.
  for (ExitProfile& exit : profile.exits) {
    const auto chain = std::ranges::find(exits, exit.chain_sha256, &Chain::sha256);
    if (chain == exits.end() || exit.after > profile.blocks.size()) continue;
    TIDELINE_CHECK_OK(apply_to(exit, **chain, exit.after, profile, synthetic));
  }
  const Millis whole = profile.whole;
  TIDELINE_CHECK_OK(apply_to(profile, loaded_.chain, 0, profile, synthetic));
  if (whole > Millis(0)) profile.whole_wall *= profile.whole / whole;
  raise_short_segments(profile);
  return {};
}

}  // namespace tideline
