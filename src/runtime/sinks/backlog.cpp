#include "runtime/sinks/backlog.h"

#include <algorithm>

#include "runtime/sinks/destination.h"
#include "runtime/sinks/owed_leaves.h"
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

Replacements::Replacements(const Backlog& backlog, const Routing& after, const std::string& store)
    : closing_leaves_(backlog.closing_leaves) {
  auto present = subscriptions_of(after, store);
  for (const auto& [task, earlier] : subscriptions_of(backlog.routing, store)) {
    named_tasks_.insert(task);
    const std::vector<Subscription> removed = only_in(earlier, present[task]);
    const std::vector<Subscription> added = only_in(present[task], earlier);
    for (const Subscription& gone : removed) {
      // The same key means that only the credentials have changed.
      const bool stays = std::ranges::count(added, gone.key, &Subscription::key) > 0;
      for (const Subscription& one : added) {
        const bool is_alike = one.kind == gone.kind && std::ranges::is_permutation(one.filters, gone.filters) &&
                              std::ranges::count(removed, one.key, &Subscription::key) == 0;
        if (stays ? one.key == gone.key : is_alike) replaced_[gone.path][task].push_back(one.path);
      }
    }
  }
}

std::vector<std::string> Replacements::targets(const std::string& path, const std::string& task) const {
  const auto tasks = replaced_.find(path);
  if (tasks == replaced_.end()) return {path};
  const auto found = tasks->second.find(named_tasks_.contains(task) ? task : "");
  return found == tasks->second.end() ? std::vector{path} : found->second;
}

std::vector<std::string> Replacements::targets(const std::string& path, const Event& event) const {
  std::vector<std::string> paths = targets(path, event.task);
  if (paths.front() != path && closing_leaves_.contains(std::string(id_in_line(event.line)))) paths.clear();
  return paths;
}

bool Replacements::involves(const std::string& path) const {
  for (const auto& [from, tasks] : replaced_)
    for (const auto& [task, paths] : tasks)
      if (from == path || std::ranges::count(paths, path) > 0) return true;
  return false;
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
      const std::vector<std::string> paths = targets(queue.path, spooled.event);
      if (paths == std::vector{queue.path}) continue;
      for (const std::string& path : paths) by_target[path].push_back(&spooled.event);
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
