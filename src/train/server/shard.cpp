#include "train/server/shard.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

namespace tideline::train {

Shard::Shard(const Job& job, const ModelSize& size, std::vector<float> model, Merge merge)
    : aggregation_(job.aggregation), merge_(std::move(merge)), model_(std::move(model)) {
  const Strategy& strategy = *find_strategy(job.strategy.name);
  if (strategy.async_server != nullptr)
    async_rule_ = strategy.async_server(job, size);
  else
    rule_ = strategy.server(job, size);
}

SharedBytes Shard::now() {
  if (now_ == nullptr) {
    const auto bytes = std::as_bytes(std::span(model_));
    now_ = std::make_shared<const std::vector<std::byte>>(bytes.begin(), bytes.end());
  }
  return now_;
}

void Shard::adopt(const SharedBytes& model) {
  if (model == now_) return;
  std::ranges::copy(*model, std::as_writable_bytes(std::span(model_)).begin());
  now_ = model;
}

SharedBytes Shard::hand_out(std::uint32_t worker) {
  SharedBytes model = now();
  seen_[worker] = {version_, async_rule_ != nullptr && async_rule_->needs_seen() ? model : nullptr};
  return model;
}

void Shard::push(std::uint32_t worker, std::uint64_t round, std::vector<float> update, double norm) {
  updates_[worker] = {round, norm, std::move(update)};
}

std::vector<TrainServed::Held> Shard::held() const {
  std::vector<TrainServed::Held> held;
  for (const auto& [worker, update] : updates_) held.push_back({worker, update.round, update.norm});
  return held;
}

Result<Shard::Step> Shard::apply(std::uint64_t round, std::span<const TrainApply::Share> shares) {
  if (async_rule_ != nullptr && shares.size() != 1)
    return Error{ErrorCode::kInvalidArgument, "an asynchronous strategy uses one update at a time"};
  Step step{.round = round, .count = shares.size(), .update = {}, .seen = nullptr};
  for (const TrainApply::Share& share : shares) {
    const auto found = updates_.find(share.worker);
    if (share.part == 0) {
      updates_[share.worker] = {share.round, 0, std::vector<float>(model_.size())};
    } else if (found == updates_.end() || found->second.round != share.round || found->second.numbers.size() != model_.size()) {
      return Error{ErrorCode::kInvalidArgument, fmt::format("no update of worker {} waits here", share.worker)};
    }
    // Who was given the model by a holder that is gone: as if by this one now.
    if (!seen_.contains(share.worker)) hand_out(share.worker);
    const Seen& seen = seen_[share.worker];
    step.age = std::max(step.age, version_ - seen.version);
    step.seen = seen.model;
  }
  std::vector<Contribution> contributions;
  for (const TrainApply::Share& share : shares) {
    std::vector<float>& numbers = updates_[share.worker].numbers;
    if (share.part != 1) shorten(numbers, share.part);
    contributions.push_back({share.worker, share.weight, std::move(numbers)});
  }
  auto merged = async_rule_ != nullptr ? Result<std::vector<float>>(std::move(contributions.front().update))
                : merge_               ? merge_(round, contributions)
                                       : aggregate(aggregation_, contributions);
  for (const TrainApply::Share& share : shares) updates_.erase(share.worker);
  if (!merged) return merged.error();
  step.update = std::move(*merged);
  move(step);
  return step;
}

void Shard::move(const Step& step) {
  if (async_rule_ != nullptr) {
    std::vector<float> seen(step.seen == nullptr ? 0 : model_.size());
    if (step.seen != nullptr) std::memcpy(seen.data(), step.seen->data(), step.seen->size());
    async_rule_->apply(step.round, step.update, seen, model_);
  } else {
    rule_->apply(step.round, step.update, step.count, model_);
  }
  now_ = nullptr;
  ++version_;
}

Status Shard::repeat(const Step& step) {
  const bool needs_seen = async_rule_ != nullptr && async_rule_->needs_seen();
  if (step.update.size() != model_.size() || (step.seen != nullptr) != needs_seen ||
      (needs_seen && step.seen->size() != model_.size() * sizeof(float)))
    return Error{ErrorCode::kCorrupt, "a step does not belong to this range"};
  move(step);
  return {};
}

void Shard::save(StateWriter& to) const {
  to.number(version_);
  to.floats(model_);
  save_rule(to);
}
Status Shard::load(StateReader& from) {
  TIDELINE_TRY(version_, from.number());
  TIDELINE_CHECK_OK(from.floats(model_));
  now_ = nullptr;
  updates_.clear();
  seen_.clear();
  return load_rule(from);
}
void Shard::save_rule(StateWriter& to) const { async_rule_ != nullptr ? async_rule_->save(to) : rule_->save(to); }
Status Shard::load_rule(StateReader& from) { return async_rule_ != nullptr ? async_rule_->load(from) : rule_->load(from); }

void write_step(const Shard::Step& step, StateWriter& to) {
  to.number(step.round);
  to.number(step.count);
  to.floats(step.update);
  to.number(step.seen == nullptr ? 0 : step.seen->size());
  if (step.seen != nullptr) to.raw(*step.seen);
}

Result<Shard::Step> read_step(StateReader& from) {
  Shard::Step step;
  TIDELINE_TRY(step.round, from.number());
  TIDELINE_TRY(step.count, from.number());
  TIDELINE_TRY(step.update, from.floats());
  TIDELINE_TRY(const std::uint64_t seen_bytes, from.number());
  TIDELINE_TRY(const auto seen, from.raw(seen_bytes));
  if (!seen.empty()) step.seen = std::make_shared<const std::vector<std::byte>>(seen.begin(), seen.end());
  TIDELINE_CHECK_OK(from.finish());
  return step;
}

}  // namespace tideline::train
