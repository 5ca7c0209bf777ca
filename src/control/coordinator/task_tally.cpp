#include "control/coordinator/task_tally.h"

#include <algorithm>

namespace tideline::fleet {
namespace {

// A task whose requests have failed for so many deadlines, and for at least so long, is failing.
constexpr double kFailingDeadlines = 3;
constexpr Millis kFailingLeast{1'000};

}  // namespace

void UseTally::set_cluster(const Cluster& cluster) {
  const std::lock_guard lock(mutex_);
  cluster_ = std::make_shared<const Cluster>(cluster);
}

std::shared_ptr<const Cluster> UseTally::cluster() const {
  const std::lock_guard lock(mutex_);
  return cluster_;
}

void UseTally::add(const std::string& name, double amount) {
  const std::lock_guard lock(mutex_);
  used_[name] += amount;
}

std::map<std::string, double> UseTally::used() const {
  const std::lock_guard lock(mutex_);
  return used_;
}

RequestCounts& TaskTally::part_of(SteadyTime now) {
  const std::int64_t number = now.time_since_epoch() / kPart;
  if (!first_request_) first_request_ = now;
  Part& part = parts_[static_cast<std::size_t>(number) % parts_.size()];
  if (part.number != number) part = {.number = number, .counts = {}};
  return part.counts;
}

void TaskTally::begins() {
  const std::lock_guard lock(mutex_);
  fails_since_.reset();
}

void TaskTally::answered(Millis latency, Millis deadline, bool is_right) {
  const std::lock_guard lock(mutex_);
  RequestCounts& recent = part_of(clock_.now());
  ++counters_.requests;
  ++recent.requests;
  if (latency > deadline) {
    ++counters_.late;
    ++recent.late;
  } else {
    const std::int64_t number = clock_.now().time_since_epoch() / std::chrono::seconds(1);
    Second& second = seconds_[static_cast<std::size_t>(number) % seconds_.size()];
    second = {number, second.number == number ? second.on_time + 1 : 1};
    if (!first_second_) first_second_ = number;
  }
  if (!is_right) ++wrong_;
  counters_.latencies.add(latency.count());
  histogram_.observe(latency);
  last_result_ = clock_.now();
  fails_since_.reset();
}

void TaskTally::ran(const std::string& node, const RunTotals& run) {
  const std::lock_guard lock(mutex_);
  runs_[node].add(run);
}

double TaskTally::achieved_hz(SteadyTime now) const {
  const std::lock_guard lock(mutex_);
  // The present second and the task's first one are incomplete.
  const std::int64_t end = now.time_since_epoch() / std::chrono::seconds(1);
  const std::int64_t begin = std::max(end - kAchievedSeconds, first_second_.value_or(end) + 1);
  std::uint64_t on_time = 0;
  for (const Second& second : seconds_)
    if (second.number >= begin && second.number < end) on_time += second.on_time;
  return begin < end ? static_cast<double>(on_time) / static_cast<double>(end - begin) : 0;
}

void TaskTally::failed(const Error& error) {
  const std::lock_guard lock(mutex_);
  const SteadyTime now = clock_.now();
  RequestCounts& recent = part_of(now);
  ++counters_.requests;
  ++counters_.late;
  ++counters_.failed;
  ++recent.requests;
  ++recent.late;
  ++recent.failed;
  if (!first_failure_) first_failure_ = error;
  last_failure_ = error.message;
  if (!fails_since_) fails_since_ = now;
}

void TaskTally::retried(const Error& error) {
  const std::lock_guard lock(mutex_);
  last_failure_ = error.message;
  if (!fails_since_) fails_since_ = clock_.now();
}

Nanos TaskTally::note_outage(bool is_out, SteadyTime now) {
  const std::lock_guard lock(mutex_);
  outage_ += now - outage_noted_.value_or(now);
  outage_noted_ = is_out ? std::optional(now) : std::nullopt;
  return outage_;
}

std::optional<SteadyTime> TaskTally::last_result() const {
  const std::lock_guard lock(mutex_);
  return last_result_;
}

void TaskTally::dropped(std::uint64_t count) {
  const std::lock_guard lock(mutex_);
  RequestCounts& recent = part_of(clock_.now());
  counters_.requests += count;
  counters_.dropped += count;
  recent.requests += count;
  recent.dropped += count;
}

void TaskTally::forget_latencies() {
  const std::lock_guard lock(mutex_);
  counters_.latencies = {};
}

TaskCounters TaskTally::counters() const {
  const std::lock_guard lock(mutex_);
  return counters_;
}

TaskTotals TaskTally::totals() const {
  const std::lock_guard lock(mutex_);
  return {.late = counters_.late - at_start_.late,
          .dropped = counters_.dropped - at_start_.dropped,
          .failed = counters_.failed - at_start_.failed,
          .latency = histogram_.counts(),
          .runs = runs_,
          .routes = routes_.counts()};
}

std::uint64_t TaskTally::wrong() const {
  const std::lock_guard lock(mutex_);
  return wrong_;
}

std::optional<Error> TaskTally::first_failure() const {
  const std::lock_guard lock(mutex_);
  return first_failure_;
}

std::string TaskTally::last_failure() const {
  const std::lock_guard lock(mutex_);
  return last_failure_;
}

RequestCounts TaskTally::recent(SteadyTime now, std::chrono::minutes time) const {
  const std::int64_t number = now.time_since_epoch() / kPart;
  RequestCounts sum;
  const std::lock_guard lock(mutex_);
  for (const Part& part : parts_) {
    if (part.number <= number - time / kPart) continue;
    sum.requests += part.counts.requests;
    sum.late += part.counts.late;
    sum.dropped += part.counts.dropped;
    sum.failed += part.counts.failed;
  }
  return sum;
}

Millis TaskTally::recent_length(SteadyTime now, std::chrono::minutes time) const {
  const std::scoped_lock lock(mutex_);
  return std::min<Millis>(time - kPart + now.time_since_epoch() % kPart, now - first_request_.value_or(now));
}

std::optional<std::string> TaskTally::failing(Millis deadline, SteadyTime now) const {
  const std::lock_guard lock(mutex_);
  if (!fails_since_ || Millis(now - *fails_since_) < std::max(kFailingLeast, kFailingDeadlines * deadline)) return std::nullopt;
  return last_failure_;
}

}  // namespace tideline::fleet
