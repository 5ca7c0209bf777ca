// Backlog: what an edit of the sinks carries from one Outlet to the next. Not thread-safe.
//
// A destination that stays keeps its connection and its queue. If the edit removes a task's sink, as when a URL is corrected, the
// task's events move to each sink of the same kind and filter that it adds. Other sinks have had their own copy, or did not want
// it.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/event_filter.h"
#include "runtime/sinks/route.h"

namespace tideline::answers {

class FilterState;
struct OutletLane;

struct Routing {
  std::vector<AnswerSink> sinks = {};
  std::vector<Route> routes = {};
};

struct Backlog {
  struct Queue {
    std::string path;  // spool_path() of its destination; the file may not exist
    std::string key;   // as Destination has it
    std::string name;
    std::set<std::string> tasks;
    std::uint64_t spooled = 0;
    std::vector<Event> unspooled = {};      // newer than those in the spool
    std::vector<Event> with_pictures = {};  // those in the spool whose pictures were still in memory
  };
  // An entry of the configuration that stays as it is keeps what it has reported, and its running cooldowns.
  struct Filter {
    AnswerSink entry;
    EventFilter filter;
  };
  Routing routing = {};            // before the edit
  std::vector<Queue> queues = {};  // that are closed and not empty
  std::uint64_t lost = 0;          // with sinks that earlier edits have removed
  // Ids of the leaves that were sent only because a sink closes. Their visits go on at its replacement.
  std::set<std::string> closing_leaves = {};
  std::shared_ptr<FilterState> filter_state = nullptr;
  std::list<Filter> filters = {};
  std::vector<std::shared_ptr<OutletLane>> open_lanes = {};  // They go on delivering.
  std::uint64_t published = 0;                               // the last sequence number that these may hold
};

// The destinations that an edit replaces, each named by its spool_path().
class Replacements {
 public:
  Replacements(const Backlog& backlog, const Routing& after, const std::string& store);

  // Where the task's events that wait at `path` belong now; `path` itself if nothing replaces it.
  std::vector<std::string> targets(const std::string& path, const std::string& task) const;
  // The same, but none for a closing leave that would move.
  std::vector<std::string> targets(const std::string& path, const Event& event) const;
  // Whether events may move from or to this destination.
  bool involves(const std::string& path) const;
  // Moves them between the spools, and updates queue.spooled. A crash may leave some in both. REQUIRES: the spools are closed.
  Status move_spooled(Backlog::Queue& queue) const;

 private:
  std::set<std::string> closing_leaves_;
  std::set<std::string> named_tasks_;
  std::map<std::string, std::map<std::string, std::vector<std::string>>> replaced_;  // by path, then by task
};

}  // namespace tideline::answers
