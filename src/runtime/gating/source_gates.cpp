#include "runtime/gating/source_gates.h"

#include <algorithm>
#include <chrono>

#include <fmt/format.h>

#include "core/platform/host.h"
#include "models/load/inputs.h"
#include "models/output/same_answer.h"
#include "net/client/stage_cache.h"
#include "runtime/gating/gated_reference.h"

namespace tideline {
namespace {

// How soon somebody who waits for their turn sees that nobody wants it any more.
constexpr std::chrono::milliseconds kLookAround{20};

Result<PictureGates::Cache> picture_cache_rule(const LoadedModel& loaded, const CacheGate& cache) {
  const std::vector<TensorSpec>& outputs = loaded.chain.cuts.back().tensors;
  Bytes entry = PictureGates::kEntryBytes;
  for (const TensorSpec& tensor : outputs)
    if (const auto bytes = byte_size(tensor.dtype, tensor.shape)) entry += *bytes;
  const Bytes room = memory_share_bytes();
  if (cache.size > room / entry)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a cache of {} answers takes {}, and there are {} for this program: make its `size` at most {}",
                             cache.size, format_bytes(entry * cache.size), format_bytes(room), room / entry)};
  return PictureGates::Cache{.size = cache.size,
                             .distance = cache.distance,
                             .eviction = cache.eviction,
                             .check = cache.check,
                             .max_age = std::chrono::milliseconds(cache.max_age_ms),
                             .is_classification = is_classification(same_rule(loaded.chain.output_steps, outputs).by)};
}

// Frames that wait for `own` must not wait for ever, whichever way the request ends.
Result<RunAnswer> send_and_share(const SourceGates::Send& send, SharedResult& own) {
  try {
    Result<RunAnswer> answer = send();
    if (answer)
      own.set({copies_of(answer->outputs), answer->ending,
               std::chrono::duration_cast<Nanos>(repeated_age(answer->caches).value_or(Millis(0)))});
    else
      own.fail();
    return answer;
  } catch (...) {
    own.fail();
    throw;
  }
}

}  // namespace

Result<std::unique_ptr<SourceGates>> SourceGates::make(const LoadedModel& loaded) {
  std::unique_ptr<SourceGates> gates(new SourceGates(loaded));
  const MutexLock lock(gates->mutex_);
  std::vector<PictureGates::Rule> rules;
  for (const GateSection& gate : loaded.gates) {
    gates->counts_.push_back({.gate = name_of(gate), .is_model = std::holds_alternative<ModelGate>(gate)});
    if (!stands_at_source(gate)) continue;
    if (!picture_tensor(loaded.chain) || loaded.chain.input->batch != 1)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the gate `{}` looks at one picture at a time: model.yaml needs an input section without a batch",
                               name_of(gate))};
    gates->positions_.push_back(gates->counts_.size() - 1);
    if (const auto* model = std::get_if<ModelGate>(&gate)) {
      TIDELINE_TRY(FilterModel filter, FilterModel::load(loaded, *model));
      gates->models_.emplace(rules.size(), std::move(filter));
      rules.emplace_back(PictureGates::External{model->check});
    } else if (const auto* motion = std::get_if<MotionGate>(&gate)) {
      rules.emplace_back(
          PictureGates::Motion{motion->least, motion->cells, motion->threshold, std::chrono::milliseconds(motion->max_age_ms)});
    } else {
      TIDELINE_TRY(const PictureGates::Cache cache, picture_cache_rule(loaded, std::get<CacheGate>(gate)));
      rules.emplace_back(cache);
    }
  }
  if (rules.empty()) return std::unique_ptr<SourceGates>();
  gates->rules_.emplace(std::move(rules));
  return gates;
}

PictureGates::Decision SourceGates::decide(std::span<const std::byte> picture, const PictureLook& look, SteadyTime now,
                                           const CancelToken& cancel) {
  const auto run_filter = [&](std::size_t rule) TIDELINE_REQUIRES(mutex_) -> std::shared_ptr<SharedResult> {
    // A picture that the small model cannot read is the large one's to judge.
    auto outputs = models_.at(rule).answer(picture, cancel);
    if (!outputs || !*outputs) return nullptr;
    auto result = std::make_shared<SharedResult>();
    result->set({.outputs = std::move(**outputs)});
    return result;
  };
  PictureGates::Decision decision = rules_->decide(look, now, run_filter);
  const std::size_t met = decision.gate ? *decision.gate + 1 : positions_.size();
  for (std::size_t i = 0; i < met; ++i) ++counts_[positions_[i]].seen;
  return decision;
}

Result<RunAnswer> SourceGates::pass(std::uint64_t turn, const std::function<Result<std::span<const std::byte>>()>& take,
                                    const Send& send, const CancelToken& cancel, std::optional<std::size_t>& gate) {
  {
    MutexLock lock(mutex_);
    while (turn_ != turn) {
      if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      turned_.wait_until(lock, deadline_in(kLookAround));
    }
  }
  // Nobody else decides until this one has; who only counts need not wait for a camera.
  const auto picture = take();
  const SteadyTime began = std::chrono::steady_clock::now();
  // One that cannot be decoded is the nodes' to refuse.
  const auto look = picture ? look_at(*picture) : Result<PictureLook>(picture.error());
  PictureGates::Decision decision;
  {
    const MutexLock lock(mutex_);
    if (look) decision = decide(*picture, *look, began, cancel);
    ++turn_;
    turned_.notify_all();
  }
  if (!picture) return picture.error();
  if (decision.is_hit()) {
    const SharedResult::Value* const known = decision.known->wait(cancel);
    if (known == nullptr) return send();
    RunAnswer answer{.outputs = copies_of(known->outputs), .stages = {}, .latency = std::chrono::steady_clock::now() - began};
    answer.ending = known->ending;
    const MutexLock lock(mutex_);
    if (!models_.contains(*decision.gate)) answer.origin.age = decision.since_sent + known->age;
    gate = positions_[*decision.gate];
    ++counts_[*gate].answered;
    return answer;
  }
  auto answer = decision.own ? send_and_share(send, *decision.own) : send();
  if (!answer || !decision.is_checked) return answer;
  if (const SharedResult::Value* const known = decision.known->wait(cancel)) {
    const std::size_t position = positions_[*decision.gate];
    const EarlyVerdict verdict = judge_early(loaded_, loaded_.gates[position], known->outputs, answer->outputs);
    const MutexLock lock(mutex_);
    counts_[position].add(verdict);
  }
  return answer;
}

std::vector<GateCount> SourceGates::counts() const {
  const MutexLock lock(mutex_);
  return counts_;
}

}  // namespace tideline
