#include "runtime/sinks/backlog.h"

#include <algorithm>

#include "runtime/sinks/destination.h"
#include "runtime/sinks/spool.h"

namespace tideline::answers {
namespace {

constexpr std::size_t kMovedAtOnce = 4096;

// What one task sends to one destination.
struct Subscription {
  std::string path;
  std::string key;
  AnswerSink::Kind kind;
  std::vector<AnswerFilter> filters = {};
};

// By task, in the order of the configuration.
std::map<std::string, std::vector<Subscription>> subscriptions_of(const Routing& routing, const std::string& store) {
  std::vector<Destination> destinations;
  destinations.reserve(routing.sinks.size());
  for (const AnswerSink& sink : routing.sinks) destinations.push_back(destination_of(sink, store));
  std::map<std::string, std::vector<Subscription>> tasks;
  for (const Route& route : routing.routes) {
    const AnswerSink& sink = routing.sinks.at(route.sink);
    const std::string path = spool_path(store, destinations[route.sink]);
    std::vector<Subscription>& own = tasks[route.task];
    auto found = std::ranges::find(own, path, &Subscription::path);
    if (found == own.end()) found = own.insert(found, {.path = path, .key = destinations[route.sink].key, .kind = sink.kind});
    if (std::ranges::count(found->filters, sink.filter) == 0) found->filters.push_back(sink.filter);
  }
  return tasks;
}

std::vector<Subscription> only_in(std::vector<Subscription> these, const std::vector<Subscription>& others) {
  std::erase_if(these, [&](const Subscription& one) { return std::ranges::count(others, one.path, &Subscription::path) > 0; });
  return these;
}

}  // namespace

Replacements::Replacements(const Routing& before, const Routing& after, const std::string& store) {
  auto present = subscriptions_of(after, store);
  for (const auto& [task, earlier] : subscriptions_of(before, store)) {
    named_tasks_.insert(task);
    const std::vector<Subscription> removed = only_in(earlier, present[task]);
    std::vector<Subscription> added = only_in(present[task], earlier);
    for (const Subscription& gone : removed) {
      // The same key means that only the credentials have changed.
      auto next = std::ranges::find(added, gone.key, &Subscription::key);
      if (next == added.end())
        next = std::ranges::find_if(added, [&](const Subscription& one) {
          return one.kind == gone.kind && std::ranges::is_permutation(one.filters, gone.filters) &&
                 std::ranges::count(removed, one.key, &Subscription::key) == 0;
        });
      if (next == added.end()) continue;
      replaced_[gone.path][task] = next->path;
      added.erase(next);
    }
  }
}

std::string Replacements::target(const std::string& path, const std::string& task) const {
  const auto tasks = replaced_.find(path);
  if (tasks == replaced_.end()) return path;
  const auto found = tasks->second.find(named_tasks_.contains(task) ? task : "");
  return found == tasks->second.end() ? path : found->second;
}

Status Replacements::move_spooled(Backlog::Queue& queue) const {
  if (queue.spooled == 0 || !replaced_.contains(queue.path)) return {};
  TIDELINE_TRY(Spool from, Spool::open(queue.path, ""));
  for (std::int64_t cursor = 0;;) {
    TIDELINE_TRY(const std::vector<SpooledEvent> batch, from.read(cursor, kMovedAtOnce));
    if (batch.empty()) break;
    cursor = batch.back().row;
    std::map<std::string, std::vector<const Event*>> by_target;
    std::vector<std::int64_t> rows;
    for (const SpooledEvent& spooled : batch) {
      const std::string path = target(queue.path, spooled.event.task);
      if (path == queue.path) continue;
      by_target[path].push_back(&spooled.event);
      rows.push_back(spooled.row);
    }
    for (const auto& [path, events] : by_target) {
      TIDELINE_TRY(Spool to, Spool::open(path, ""));
      TIDELINE_CHECK_OK(to.commit({}, events));
    }
    if (!rows.empty()) TIDELINE_CHECK_OK(from.commit(rows, {}));
    queue.spooled = from.size();
  }
  if (from.size() == 0) from.discard();
  return {};
}

}  // namespace tideline::answers
