// Changes the sinks of an EventPublisher that is in use.
#include <algorithm>
#include <iterator>
#include <utility>

#include "runtime/events/event_publisher.h"
#include "runtime/sinks/backlog.h"

namespace tideline {
namespace {

// Only Home Assistant's discovery depends on routes once the sinks are open.
auto announced_routes(const std::vector<answers::AnswerSink>& sinks, const std::vector<answers::Route>& routes) {
  std::set<std::tuple<std::size_t, std::string, std::string, std::int64_t>> announced;
  for (const answers::Route& route : routes)
    if (sinks[route.sink].home_assistant) announced.emplace(route.sink, route.task, route.source, route.period_ms);
  return announced;
}

// Whether a task that stays loses one of its sinks, where its events may be queued.
bool changes_destinations(const std::vector<answers::Route>& before, const std::vector<answers::Route>& after) {
  std::map<std::string, std::set<std::size_t>> sinks;
  for (const answers::Route& route : after) sinks[route.task].insert(route.sink);
  return std::ranges::any_of(before, [&](const answers::Route& route) {
    return sinks.contains(route.task) && !sinks.at(route.task).contains(route.sink);
  });
}

// The last results of a removed task still need its sinks, so only those of earlier edits are forgotten, once there are many.
void forget_removed(EventPublisher::SinksByTask& known, const EventPublisher::SinksByTask& next,
                    const std::vector<answers::Route>& present) {
  constexpr std::size_t kRemovedKept = 64;
  if (known.size() <= next.size() + kRemovedKept) return;
  std::set<std::string> routed;
  for (const answers::Route& route : present) routed.insert(route.task);
  std::erase_if(known, [&](const auto& entry) { return !next.contains(entry.first) && !routed.contains(entry.first); });
}

}  // namespace

Status EventPublisher::reconfigure(std::vector<answers::AnswerSink> sinks, answers::OutletOptions options,
                                   const SinksByTask& tasks) {
  options.may_send = options_.may_send;
  options.accounts = options_.accounts;
  options.owed_leaves = options_.owed_leaves;
  {
    const std::lock_guard writing(outlet_mutex_);
    forget_removed(task_sinks_, tasks, options_.routes);
  }
  answers::Backlog backlog;
  // This thread alone writes outlet_ and sinks_.
  if (outlet_) {
    TIDELINE_CHECK_OK(answers::Outlet::check(sinks, store_, options, sinks_));
    if (sinks == sinks_ && announced_routes(sinks, options.routes) == announced_routes(sinks_, options_.routes) &&
        !changes_destinations(options_.routes, options.routes)) {
      std::unique_lock writing(outlet_mutex_);
      for (const auto& [task, wanted] : tasks) task_sinks_[task] = wanted;
      writing.unlock();
      tracking_->set_sinks(tasks, sinks_);
      options_.routes = std::move(options.routes);
      return {};
    }
    std::set<std::string> leaves = tracking_->announce_closing(tasks, sinks);
    // A spool has one owner at a time.
    backlog = close_outlet({sinks, options.routes});
    backlog.closing_leaves = std::move(leaves);
  }
  auto opened = answers::Outlet::open(sinks, store_, options, &backlog);
  if (!opened) {
    if (auto previous = answers::Outlet::open(sinks_, store_, options_, &backlog)) use_outlet(std::move(*previous), sinks_, {});
    return opened.error();
  }
  options_ = std::move(options);
  use_outlet(std::move(*opened), std::move(sinks), tasks);
  tracking_->set_sinks(tasks, sinks_);
  return {};
}

void EventPublisher::forget_task(const std::string& task) {
  const std::lock_guard writing(outlet_mutex_);
  task_sinks_.erase(task);
  task_zones_.erase(task);
  const std::lock_guard lock(mutex_);
  notice_routes_.erase(task);
}

void EventPublisher::set_zones(std::map<std::string, std::vector<Zone>> tasks) {
  const std::lock_guard writing(outlet_mutex_);
  task_zones_ = std::move(tasks);
}

answers::Backlog EventPublisher::close_outlet(const answers::Routing& next) {
  const std::uint64_t mark = secured();
  std::unique_lock writing(outlet_mutex_);
  const std::unique_ptr<answers::Outlet> outlet = std::move(outlet_);
  secured_before_ = mark;
  base_ += outlet->published() + 1;
  writing.unlock();
  answers::Backlog backlog = outlet->hand_over(next);
  writing.lock();
  if (backlog.open_lanes.empty() &&
      std::ranges::all_of(backlog.queues, [](const auto& queue) { return queue.unspooled.empty(); }))
    secured_before_ = base_ - 1;
  for (const answers::SinkStatus& sink : with_earlier_counts(outlet->sink_statuses()))
    if (!sink.id.empty()) earlier_[sink.id] = sink;
  writing.unlock();
  const std::lock_guard lock(mutex_);
  std::ranges::move(outlet->take_news(), std::back_inserter(notes_));
  return backlog;
}

void EventPublisher::use_outlet(std::unique_ptr<answers::Outlet> outlet, std::vector<answers::AnswerSink> sinks,
                                const SinksByTask& tasks) {
  const std::lock_guard writing(outlet_mutex_);
  outlet_ = std::move(outlet);
  sinks_ = std::move(sinks);
  for (const auto& [task, wanted] : tasks) task_sinks_[task] = wanted;
  const std::lock_guard lock(mutex_);
  checked_.clear();
  for (const HeldEvent& held : std::exchange(held_, {})) {
    const std::vector<answers::AnswerSink>& wanted = sinks_of(held.event.task, held.sinks);
    for (std::size_t i = 0; i < sinks_.size(); ++i)
      if (std::ranges::find(wanted, sinks_[i]) != wanted.end() && (!held.event.visit || sinks_[i].wants_visits()))
        outlet_->publish(i, held.event);
  }
  held_end_ = outlet_->published();
}

}  // namespace tideline
