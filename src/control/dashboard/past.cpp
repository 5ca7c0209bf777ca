#include "control/dashboard/past.h"

#include "control/dashboard/limits.h"

namespace tideline::page {

void Past::look(const fleet::FleetView& view, SteadyTime now) {
  newest_ = {now, view.stored};
  if (!view.stored) return;
  if (!begin_.stored) begin_ = before_ = newest_;
  if (now - begin_.when < kPart) return;
  end_part(view);
  before_ = begin_;
  begin_ = newest_;
}

void Past::end_part(const fleet::FleetView& view) {
  ++number_;
  // Tasks may have come and gone, so that places differ.
  std::map<std::string, const fleet::TaskCounters*> known;
  for (const fleet::StoredTask& task : begin_.stored->tasks) known[task.name] = &task.counters;
  std::map<std::string, TaskPast> kept;
  for (const fleet::TaskView& task : view.tasks) {
    const std::string& name = task.task.name;
    if (task.stored >= view.stored->tasks.size()) continue;
    TaskPast& own = kept[name] = std::move(tasks_[name]);
    Parts& parts = own.parts;
    const fleet::TaskCounters& after = view.stored->tasks[task.stored].counters;
    const auto found = known.find(name);
    static const fleet::TaskCounters kNone;
    // One that has the name of another began from nothing.
    const bool is_same = found != known.end() && found->second->requests <= after.requests;
    const fleet::TaskCounters& before = is_same ? *found->second : kNone;
    const fleet::Latencies latencies = after.latencies.since(before.latencies);
    parts[number_] = {.requests = after.requests - before.requests,
                      .missed = after.late + after.dropped - before.late - before.dropped,
                      .median_ms = latencies.quantile(0.5),
                      .p99_ms = latencies.quantile(0.99)};
    if (parts.size() > kPartsMax) parts.erase(parts.begin());
    add_to_minutes(own, latencies, task.totals ? task.totals->runs : fleet::RunsByNode());
  }
  tasks_ = std::move(kept);
}

const Past::Parts& Past::of(const std::string& task) const {
  static const Parts kNone;
  const auto found = tasks_.find(task);
  return found == tasks_.end() ? kNone : found->second.parts;
}

RecentFigures Past::recent(const std::string& task) const {
  const auto found = tasks_.find(task);
  return found == tasks_.end() ? RecentFigures() : found->second.recent;
}

void Past::add_to_minutes(TaskPast& task, const fleet::Latencies& latencies, const fleet::RunsByNode& totals) const {
  Minute& minute = task.minutes[number_ * kPart / std::chrono::minutes(1)];
  minute.latencies.add(latencies);
  for (const auto& [node, now] : totals)
    if (const fleet::RunTotals& was = task.counted[node]; now.count > was.count)
      minute.runs[node].add({now.count - was.count, now.compute - was.compute, now.transfer - was.transfer});
  task.counted = totals;
  if (std::ssize(task.minutes) > fleet::TaskTally::kRecent.count()) task.minutes.erase(task.minutes.begin());
  Minute all;
  for (const auto& [number, each] : task.minutes) {
    all.latencies.add(each.latencies);
    for (const auto& [node, runs] : each.runs) all.runs[node].add(runs);
  }
  task.recent = {all.latencies.quantile(0.5), all.latencies.quantile(0.99), std::move(all.runs)};
}

double Past::use_of(const std::string& name) const {
  const double seconds = std::chrono::duration<double>(newest_.when - before_.when).count();
  if (!before_.stored || !newest_.stored || seconds <= 0) return 0;
  const auto amount = [&](const Moment& moment) {
    const auto found = moment.stored->used.find(name);
    return found == moment.stored->used.end() ? 0 : found->second;
  };
  return (amount(newest_) - amount(before_)) / seconds;
}

}  // namespace tideline::page
