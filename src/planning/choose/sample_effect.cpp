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

// Each step alone, and the model from its first such op on.
std::vector<SegmentRange> value_dependent_ranges(const Graph& graph, const Chain& chain, bool runs_model) {
  const auto depends = [&](OpId op) { return std::ranges::count(kValueDependentOps, graph.op(op).type) > 0; };
  std::vector<SegmentRange> ranges;
  for (std::uint32_t k = 0; k < (runs_model ? chain.block_count() : chain.input_cut()); ++k) {
    if (chain.blocks[k].is_step()) {
      ranges.push_back({k, k});
    } else if (std::ranges::any_of(chain.blocks[k].ops, depends)) {
      ranges.push_back({k, chain.output_cut() - 1});
      k = ranges.back().last;
    }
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
    for (Timing& timing : measured.timings) {
      TIDELINE_TRY(const SegmentBench::Pass pass, bench.advance(timing.range));
      timing.*time = pass.timing.time;
    }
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

  // A step may take almost no time on synthetic values, so its own ratio would be noise. Steps run on the node's processor
  // whatever runs the model, so together they give its speed.
  constexpr Millis kLeast{1e-6};
  const auto time_there = [&](std::uint32_t k) { return k < first ? trunk.blocks[k].time : part.blocks[k - first].time; };
  Millis steps_there = kLeast;
  Millis steps_here = kLeast;
  for (const Timing& timing : measured.timings)
    if (chain.blocks[timing.range.first].is_step()) {
      steps_there += time_there(timing.range.first);
      steps_here += timing.synthetic;
    }
  for (const Timing& timing : measured.timings)
    for (std::uint32_t k = timing.range.first; k <= timing.range.last; ++k) {
      const Millis before = time_there(k);
      const Millis after = chain.blocks[k].is_step()
                               ? std::max(before + (timing.real - timing.synthetic) * (steps_there / steps_here), Millis(0))
                               : before * (timing.real / std::max(timing.synthetic, kLeast));
      part.whole = std::max(part.whole + after - before, kLeast);
      if (k >= first) part.blocks[k - first].time = after;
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
