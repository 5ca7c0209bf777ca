#include "control/api/piece_profile.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/tensor/lists.h"
#include "models/engine/piecewise_run.h"
#include "planning/choose/measure_model.h"
#include "planning/profile/short_profile.h"

namespace tideline {
namespace {

// A few blocks that need little memory, and run long enough to show a node's speed.
ProfilePieces small_blocks(const Chain& chain, const Profile& profile) {
  constexpr std::size_t kCountMax = 4;
  const Millis least = profile.whole / (4 * chain.block_count());
  ProfilePieces pieces;
  for (std::uint32_t k = 0; k < chain.block_count(); ++k)
    if (!chain.blocks[k].is_step() && profile.blocks[k].time >= least) pieces.ranges.push_back({k, k});
  std::ranges::sort(pieces.ranges, {}, [&](SegmentRange one) {
    return chain.blocks[one.first].parameter_bytes + chain.blocks[one.first].activation_bytes;
  });
  pieces.ranges.resize(std::min(pieces.ranges.size(), kCountMax));
  return pieces;
}

}  // namespace

bool is_out_of_memory(const Error& error) { return error.reason == ErrorReason::kMemoryLimit; }

Result<std::vector<Tensor>> PieceProfiler::piece_inputs(const ProfilePieces& pieces) const {
  const Chain& chain = loaded_.chain;
  SegmentBench steps(*loaded_.engine, loaded_.model, chain, &cancel_);
  TIDELINE_TRY(const std::vector<Tensor> sample, profiled_sample(arguments_, loaded_));
  steps.set_sample(sample);
  for (std::uint32_t k = 0; k < chain.input_cut(); ++k) TIDELINE_CHECK_OK(steps.advance({k, k}));
  TIDELINE_TRY(const std::vector<const Tensor*> given, steps.cut_values(chain.input_cut()));
  std::vector<Tensor> inputs;
  for (const Tensor* input : given) inputs.push_back({input->spec, Buffer::copy_of(input->data.span())});
  std::set<std::string> names;
  for (const SegmentRange range : pieces.ranges)
    for (const TensorSpec& spec : chain.cuts[range.first].tensors) names.insert(spec.name);
  return tensor_values(*loaded_.engine, loaded_.model, views_of(inputs), std::move(names), {.cancel = &cancel_});
}

Result<const PieceProfiler::Local*> PieceProfiler::measure_locally(const ProfilePieces& pieces) {
  const std::lock_guard lock(mutex_);
  const std::vector<SegmentRange>& key = pieces.ranges;
  if (!local_.contains(key)) {
    Local local;
    const MeasureOptions options{.time = kShortProfileTime, .cancel = &cancel_};
    const bool has_exits = !loaded_.exits.empty() || !loaded_.exit_gates.empty();
    TIDELINE_TRY(local.profile,
                 has_exits ? measure_model(*loaded_.engine, loaded_, options)
                           : measure_pieces(*loaded_.engine, loaded_.model, loaded_.chain, loaded_.sample, pieces, options));
    local.profile.accuracy = loaded_.accuracy.value_or(1);
    local.profile.is_short = false;
    TIDELINE_TRY(local.values, piece_inputs(pieces));
    local_.emplace(key, std::move(local));
  }
  return &local_.at(key);
}

Result<Profile> PieceProfiler::measure(Bytes memory, const MeasureOnNode& on_node,
                                       const std::function<Result<Profile>()>& finer) {
  const Graph& graph = loaded_.model.graph();
  const ProfilePieces pieces = profile_pieces(graph, loaded_.chain, memory);
  TIDELINE_TRY(const Local* const local, measure_locally(pieces));
  std::map<std::uint32_t, Millis> measured;
  Millis here(0), there(0);
  Profile remote;
  const auto try_piece = [&](SegmentRange range, const std::vector<Tensor>& values) -> Status {
    if (!can_measure(graph, loaded_.chain, range, memory)) return {};
    TIDELINE_TRY(const ModelFiles files, piece_files(loaded_, range.first, range.last, values));
    Result<Profile> answer = on_node(files);
    if (!answer && is_out_of_memory(answer.error())) return {};
    TIDELINE_TRY(remote, std::move(answer));
    const Millis own = std::max(segment_time(local->profile, range.first, range.last), Millis(1e-9));
    for (std::uint32_t k = range.first; k <= range.last; ++k) measured[k] = local->profile.blocks[k].time * (remote.whole / own);
    here += own;
    there += remote.whole;
    return {};
  };
  for (const SegmentRange range : pieces.ranges) TIDELINE_CHECK_OK(try_piece(range, local->values));
  if (measured.empty()) {
    const ProfilePieces singles = small_blocks(loaded_.chain, local->profile);
    TIDELINE_TRY(const std::vector<Tensor> values, piece_inputs(singles));
    for (const SegmentRange range : singles.ranges) TIDELINE_CHECK_OK(try_piece(range, values));
  }
  if (measured.empty() && finer) {
    TIDELINE_TRY(remote, finer());
    here = local->profile.whole;
    there = remote.whole;
  }
  if (there <= Millis(0))
    return with_fix({ErrorCode::kOverloaded,
                     fmt::format("no block of {} can be measured within a node's {}", graph.name, format_bytes(memory))},
                    "raise its --memory");
  Profile profile = scaled(local->profile, there / here);
  profile.whole = profile.whole_wall = Millis(0);
  for (std::size_t k = 0; k < profile.blocks.size(); ++k) {
    if (const auto found = measured.find(pieces.original[k]); found != measured.end()) profile.blocks[k].time = found->second;
    profile.whole += profile.blocks[k].time;
  }
  profile.host = remote.host;
  profile.threads = remote.threads;
  profile.engine = remote.engine;
  profile.power = remote.power;
  return profile;
}

}  // namespace tideline
