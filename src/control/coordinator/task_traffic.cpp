#include "control/coordinator/task_traffic.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "runtime/adapt/model_replanner.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kRecentRequests = 10;
constexpr std::ptrdiff_t kLateRequestsMin = 2;
// Between two calls of take_samples().
constexpr std::size_t kTaskSamplesMax = 64;

}  // namespace

void TaskTraffic::expect(std::map<std::string, Expected> by_node) {
  const std::lock_guard lock(mutex_);
  expected_ = std::move(by_node);
  since_ = std::chrono::steady_clock::now();
  if (!expected_.empty()) heard_ = since_;
  late_.clear();
  on_standby_since_.reset();
}

void TaskTraffic::count(bool is_late) {
  if (late_.size() == kRecentRequests) late_.pop_front();
  late_.push_back(is_late);
}

void TaskTraffic::answered(Millis latency, Millis deadline, const RunAnswer& answer) {
  const std::lock_guard lock(mutex_);
  heard_ = std::chrono::steady_clock::now();
  Millis on_nodes{0};
  for (const StageReport& stage : answer.stages) on_nodes += stage.compute;
  // It may have run under the previous plan. A frame that has waited since then still counts, once it cannot have.
  const Millis age = std::chrono::steady_clock::now() - since_;
  if (expected_.empty() || answer.stages.empty() || age < std::min(latency, std::max(answer.latency, on_nodes) + deadline))
    return;
  count(latency > deadline);
  measure(answer.overtaken);
  const bool has_reached_end = std::ranges::any_of(answer.stages, [&](const StageReport& stage) {
    return expected_.contains(stage.node) && expected_.at(stage.node).is_last;
  });
  if (has_reached_end) on_standby_since_.reset();
  if (answer.ending > 0 || !answer.caches.empty()) return;
  if (has_reached_end)
    measure(answer.stages, &answer.origin.variant);
  else if (!on_standby_since_)
    on_standby_since_ = heard_;
}

std::optional<Millis> TaskTraffic::time_on_standby() const {
  const std::scoped_lock lock(mutex_);
  return on_standby_since_ ? std::optional(Millis(heard_ - *on_standby_since_)) : std::nullopt;
}

void TaskTraffic::measure(const std::vector<StageReport>& stages, const std::string* variant) {
  for (std::size_t i = 0; i < stages.size() && samples_.size() < kTaskSamplesMax; ++i) {
    const StageReport& stage = stages[i];
    const auto expected = expected_.find(stage.node);
    if (const auto uplink = expected != expected_.end() && i > 0 ? expected->second.uplink : std::nullopt)
      std::ranges::copy(adapt::samples_of(uplink->second, uplink->first, stages[i - 1], stage), std::back_inserter(samples_));
    if (expected == expected_.end() || stage.compute <= Millis(0)) continue;
    Millis planned = expected->second.compute;
    const bool ends_here =
        std::ranges::none_of(std::span(stages).subspan(i + 1), [](const StageReport& next) { return next.compute > Millis(0); });
    // A standby's result matches no route.
    if (const auto& routes = expected->second.by_route; variant != nullptr && routes.size() > 1)
      planned = routes.contains({*variant, ends_here}) ? routes.at({*variant, ends_here}) : Millis(0);
    // Queues are no part of it: admission models them.
    if (adapt::is_measurable(planned, stage.compute))
      samples_.push_back({adapt::Sample::Kind::kSlowdown, expected->second.node, stage.compute / planned});
  }
}

void TaskTraffic::timed_out() {
  const std::lock_guard lock(mutex_);
  if (!expected_.empty()) count(true);
}

bool TaskTraffic::is_late() const {
  const std::lock_guard lock(mutex_);
  return std::ranges::count(late_, true) >= kLateRequestsMin;
}

Millis TaskTraffic::silence() const {
  const std::lock_guard lock(mutex_);
  return std::chrono::steady_clock::now() - heard_;
}

void TaskTraffic::resume() {
  const std::lock_guard lock(mutex_);
  heard_ = std::chrono::steady_clock::now();
}

std::vector<adapt::Sample> TaskTraffic::take_samples() {
  const std::lock_guard lock(mutex_);
  return std::exchange(samples_, {});
}

}  // namespace tideline::fleet
