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
  std::map<std::string, Parts> kept;
  for (const fleet::TaskView& task : view.tasks) {
    const std::string& name = task.task.name;
    if (task.stored >= view.stored->tasks.size()) continue;
    Parts& parts = kept[name] = std::move(parts_[name]);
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
  }
  parts_ = std::move(kept);
}

const Past::Parts& Past::of(const std::string& task) const {
  static const Parts kNone;
  const auto found = parts_.find(task);
  return found == parts_.end() ? kNone : found->second;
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
