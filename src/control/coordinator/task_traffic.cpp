#include "control/coordinator/task_traffic.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>

#include "runtime/adapt/model_replanner.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kRecentRequests = 10;
constexpr std::ptrdiff_t kLateRequestsMin = 2;
constexpr std::size_t kRecentResults = 3;
// Between two calls of take_samples().
constexpr std::size_t kTaskSamplesMax = 128;
// A cause of lateness accounts for this share of the largest loss.
constexpr double kCauseShareMin = 0.5;
// A message is timed from its header, with which its first packet has arrived.
constexpr double kFirstPacketBytes = 1500;
// A message that is read faster has waited in a buffer.
constexpr Millis kReceiveTimeMin{5};

}  // namespace

void TaskTraffic::expect(std::map<std::string, Expected> by_node) {
  const std::lock_guard lock(mutex_);
  if (!std::ranges::equal(std::views::keys(expected_), std::views::keys(by_node))) detour_.reset();
  expected_ = std::move(by_node);
  is_changing_ = false;
  since_ = clock_.now();
  if (!expected_.empty()) heard_ = since_;
  recent_.clear();
}

void TaskTraffic::expect_change() {
  const std::scoped_lock lock(mutex_);
  is_changing_ = true;
}

void TaskTraffic::count(std::optional<Millis> overdue) {
  if (recent_.size() == kRecentRequests) recent_.pop_front();
  recent_.push_back({overdue});
}

void TaskTraffic::add_sample(const adapt::Sample& sample) {
  if (samples_.size() < kTaskSamplesMax) samples_.push_back(sample);
}

void TaskTraffic::add_loss(const SiteResource& resource, Millis time) {
  Millis& lost = recent_.back().lost[resource];
  lost = std::max(lost, time);
  auto& [sum, count] = delays_[resource];
  sum += std::max(Millis(0), time);
  ++count;
}

void TaskTraffic::answered(Millis latency, Millis deadline, const RunAnswer& answer) {
  const std::lock_guard lock(mutex_);
  heard_ = clock_.now();
  if (latency <= deadline) on_time_at_.push_back(heard_);
  if (on_time_at_.size() > kRecentResults) on_time_at_.pop_front();
  if (expected_.empty() || answer.stages.empty()) return;
  Millis on_nodes{0};
  for (const StageReport& stage : answer.stages) on_nodes += stage.compute;
  const auto is_end = [&](const StageReport& stage) {
    return expected_.contains(stage.node) && expected_.at(stage.node).is_last;
  };
  const bool has_reached_end = std::ranges::any_of(answer.stages, is_end);
  const bool has_ended_early = answer.ending > 0 || !answer.caches.empty();
  if (has_reached_end) detour_.reset();
  if (!has_reached_end && !has_ended_early && on_nodes > Millis(0)) extend_detour();
  if (detour_ && std::ranges::any_of(answer.overtaken, is_end)) detour_->unanswered = Millis(0);
  // It may have run under the previous plan. A frame that has waited since then still counts, once it cannot have.
  if (heard_ - since_ < std::min(latency, std::max(answer.latency, on_nodes) + deadline)) return;
  count(latency - deadline);
  if (is_changing_) return;
  measure(answer.overtaken);
  // A standby on a server that the plan has left. measure() tells apart only the routes of a divided task.
  const auto is_divided = [](const auto& node) { return node.second.by_route.size() > 1; };
  const StageReport& last = answer.stages.back();
  if (last.compute > Millis(0) && !expected_.contains(last.node) && std::ranges::none_of(expected_, is_divided)) return;
  if (has_ended_early) return;
  if (has_reached_end) return measure(answer.stages, &answer.origin.variant);
  ++from_standby_;
}

void TaskTraffic::extend_detour() {
  const SteadyTime now = clock_.now();
  const Millis more = now - std::exchange(detour_end_, now);
  detour_ = detour_ ? Detour{detour_->length + more, detour_->unanswered + more} : Detour();
}

std::optional<TaskTraffic::Detour> TaskTraffic::detour() const {
  const std::scoped_lock lock(mutex_);
  return detour_;
}

void TaskTraffic::forget_detour() {
  const std::scoped_lock lock(mutex_);
  detour_.reset();
}

void TaskTraffic::measure_uplink(std::uint32_t index, const Link& link, const StageReport& sender, const StageReport& receiver) {
  if (sender.send <= Millis(0)) return;
  using enum adapt::Sample::Kind;
  const auto bytes = static_cast<double>(sender.bytes);
  const Millis planned(1e3 * bytes / link.bytes_per_s);
  const SiteResource lane{static_cast<std::size_t>(link.from), static_cast<std::size_t>(link.to)};
  // The wait for a full socket is in the sender's overhead.
  add_loss(lane, sender.overhead + sender.send - planned - link.rtt);
  carried_[lane] += planned;
  if (bytes > 2 * kFirstPacketBytes && receiver.receive >= kReceiveTimeMin) {
    const Millis took = std::min(sender.send, receiver.receive * bytes / (bytes - kFirstPacketBytes));
    add_sample({.kind = kBandwidth, .index = index, .value = std::min(1.0, planned / took)});
  }
  const Millis round_trip = std::max(link.rtt, sender.send - receiver.receive - sender.back);
  add_sample({.kind = kRoundTrip, .index = index, .value = round_trip.count()});
  for (const adapt::Sample& sample : adapt::samples_of(link, index, sender, receiver)) add_sample(sample);
}

void TaskTraffic::measure(const std::vector<StageReport>& stages, const std::string* variant) {
  for (std::size_t i = 0; i < stages.size(); ++i) {
    const StageReport& stage = stages[i];
    const auto expected = expected_.find(stage.node);
    if (const auto uplink = expected != expected_.end() && i > 0 ? expected->second.uplink : std::nullopt)
      measure_uplink(uplink->first, uplink->second, stages[i - 1], stage);
    if (expected == expected_.end() || stage.compute <= Millis(0)) continue;
    Millis planned = expected->second.compute;
    const bool ends_here =
        std::ranges::none_of(std::span(stages).subspan(i + 1), [](const StageReport& next) { return next.compute > Millis(0); });
    // A standby's result matches no route.
    if (const auto& routes = expected->second.by_route; variant != nullptr && routes.size() > 1)
      planned = routes.contains({*variant, ends_here}) ? routes.at({*variant, ends_here}) : Millis(0);
    planned *= stage.work;
    if (stage.work == 0) continue;
    // A result that a node has stored lacks its waits.
    if (stage.queue + stage.overhead > Millis(0))
      add_loss(SiteResource::engine(expected->second.node),
               stage.queue + stage.overhead + stage.decode + stage.compute + stage.encode - planned);
    // Queues are no part of it: admission models them.
    if (adapt::is_measurable(planned, stage.compute))
      add_sample({adapt::Sample::Kind::kSlowdown, expected->second.node, stage.compute / planned});
  }
}

void TaskTraffic::timed_out() {
  const std::lock_guard lock(mutex_);
  if (expected_.empty()) return;
  extend_detour();
  count(std::nullopt);
}

double TaskTraffic::on_time_hz() const {
  const std::scoped_lock lock(mutex_);
  if (on_time_at_.empty()) return 0;
  return 1e3 * static_cast<double>(on_time_at_.size()) / std::max(1.0, Millis(clock_.now() - on_time_at_.front()).count());
}

bool TaskTraffic::is_late() const {
  const std::lock_guard lock(mutex_);
  const auto was_late = [](const Request& request) { return !request.overdue || *request.overdue > Millis(0); };
  return std::ranges::count_if(recent_, was_late) >= kLateRequestsMin;
}

std::optional<bool> TaskTraffic::is_delayed_by(const SiteResource& link) const {
  const std::scoped_lock lock(mutex_);
  bool has_timeout = false;
  Millis largest{0};
  std::optional<Millis> own;
  for (const Request& request : recent_) {
    has_timeout = has_timeout || !request.overdue;
    for (const auto& [where, lost] : request.lost) {
      largest = std::max(largest, lost);
      if (where == link) own = std::max(lost, own.value_or(lost));
    }
  }
  if (own && *own >= kCauseShareMin * largest) return true;
  return own && !has_timeout ? std::optional(false) : std::nullopt;
}

Millis TaskTraffic::silence() const {
  const std::lock_guard lock(mutex_);
  return clock_.now() - heard_;
}

void TaskTraffic::resume() {
  const std::lock_guard lock(mutex_);
  heard_ = clock_.now();
}

std::vector<adapt::Sample> TaskTraffic::take_samples() {
  const std::lock_guard lock(mutex_);
  return std::exchange(samples_, {});
}

std::map<SiteResource, Millis> TaskTraffic::take_carried() {
  const std::lock_guard lock(mutex_);
  return std::exchange(carried_, {});
}

TaskTraffic::Summary TaskTraffic::take_summary() {
  const std::lock_guard lock(mutex_);
  Summary summary{.from_standby = std::exchange(from_standby_, 0)};
  for (const auto& [resource, delays] : std::exchange(delays_, {}))
    summary.mean_delay[resource] = delays.first / static_cast<double>(delays.second);
  return summary;
}

}  // namespace tideline::fleet
