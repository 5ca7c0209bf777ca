// The admission test of the queueing model: a set of running tasks, and whether all of them meet their deadlines
// (docs/internals/admission.md).
//
// A task meets its deadline if the probability of a late request, over random phases, is below the limit on each of its routes.
// The waits come from waiting_time.h. The verdict depends only on what runs, never on names or on the order in which tasks were
// added. Not thread-safe. Refers to the fleet and the demands.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "planning/fleet/batch_arrivals.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/waiting_time.h"

namespace tideline::fleet {

// The part of a task's requests that may be late.
inline constexpr double kLateLimit = 0.01;
// Engines have their margin in their load. On links, headers take the rest.
inline constexpr double kMaxEngineLoad = 0.999;
inline constexpr double kMaxLinkLoad = 0.98;
// Lower latencies may load a server that several gateways share up to this. The rest is left for arrivals and for inexact
// profiles.
inline constexpr double kRelaxedServerLoad = 0.85;

class Schedulability {
 public:
  enum class Check : std::uint8_t {
    kAll,
    // At resources with many kinds of task, only those that were late before. verify() checks the rest.
    kDeferred,
    // The same at all resources.
    kSuspects,
    // The added tasks, and those that they meet before their servers.
    kLocal,
  };
  // For each of some tasks; nothing: it does not run.
  using Cuts = std::vector<std::optional<std::uint32_t>>;
  // A task as it might have been asked for.
  struct Variant {
    double rate_factor = 1;
    double extra_time_s = 0;
  };

  // No task runs at first.
  Schedulability(const Fleet& fleet, const Demands& demands);

  // Runs the tasks with this cut if all tasks then pass; otherwise nothing changes. REQUIRES: they are of one kind and do not
  // run.
  bool try_add(std::span<const std::size_t> tasks, std::uint32_t cut, Check check = Check::kAll);
  bool try_add(std::size_t task, std::uint32_t cut) { return try_add({&task, 1}, cut); }
  // Whether one more task of that kind would pass, and all others with it. Nothing changes.
  bool would_fit(std::size_t task, std::uint32_t cut, const Variant& variant, Check check);
  // Without a test. REQUIRES: it does not run.
  void add(std::size_t task, std::uint32_t cut);
  // REQUIRES: it runs.
  void remove(std::size_t task);
  Cuts cuts_of(std::span<const std::size_t> tasks) const;
  // Without a test.
  void assign(std::span<const std::size_t> tasks, const Cuts& cuts);
  // The same if all tasks then pass; otherwise nothing changes.
  bool try_assign(std::span<const std::size_t> tasks, const Cuts& cuts);
  // Whether it fails the admission test now. REQUIRES: it runs.
  bool is_late(std::size_t task);

  // Whether all running tasks pass. Costs only as much as has changed since it last succeeded.
  bool verify();
  // Whether they stay within kLateLimit, which is a little more than admission allows: for a placement that already runs.
  bool holds();

  bool runs(std::size_t task) const { return group_of_[task] != kNone; }
  // REQUIRES here and for the bound: it runs.
  std::uint32_t cut(std::size_t task) const { return groups_[group_of_[task]].cut; }
  // The latency that all but kLateLimit of its requests stay below. At most its time left, if holds().
  Millis latency_bound(std::size_t task);
  // The busy part of all workers of a place, with the margin.
  double load(std::uint32_t place) const { return resources_[place].queue.load; }
  // Of the busiest server that these running tasks use and that serves several gateways; 0 if there is none.
  double server_load(std::span<const std::size_t> tasks) const;
  // A hash of the load of a place, which is the same for equal places with equal flows.
  std::uint64_t shape_of(std::uint32_t place) const;
  std::vector<std::size_t> tasks_at(std::uint32_t place) const;
  Bytes memory_used(std::size_t node) const { return memory_[node].used; }
  // What a node would have to load for this cut.
  Bytes memory_added(std::size_t node, const Cut& cut) const;
  // Above idle, and as a part of what the node's power budget leaves for tasks. Both are 0 without a budget.
  double watts_used(std::size_t node) const;
  double power_load(std::size_t node) const { return watts_used(node) / demands_.capacity_w(node); }
  // Flows evaluated so far: a measure of time that is the same on every machine.
  std::uint64_t work() const { return work_; }

  // To find out what would help: a place so many times as fast, a node with more memory than it has, no power budgets.
  void set_speed(std::uint32_t place, double times);
  void set_extra_memory(std::size_t node, Bytes bytes) { memory_[node].extra = bytes; }
  void set_ignores_power(bool ignores) { ignores_power_ = ignores; }

 private:
  static constexpr std::uint32_t kNone = 0xffffffff;

  struct Traffic {
    std::uint32_t place = 0;
    std::uint32_t from_link = kNone;    // the place before it, if that is a link
    std::uint32_t from_engine = kNone;  // the last engine before it
    Flow flow = {};
    std::uint32_t feed = 0;
    bool is_exclusive = false;
  };
  struct Hop {
    std::size_t traffic = 0;       // in its group
    std::uint64_t cached_for = 0;  // the state for which `wait` was computed
    WaitCdf wait = {};
  };
  struct Stream {
    double alone_s = 0;
    std::vector<Hop> hops = {};  // in the order of the visits
  };
  // The running tasks of one kind and cut, which all have the same verdict.
  struct Group {
    std::size_t example = 0;  // a task that was of the kind when the group was built
    std::uint32_t kind = 0;
    std::uint64_t id = 0;  // never used twice
    std::uint32_t cut = 0;
    double time_left_s = 0;
    std::vector<Stream> streams = {};
    std::vector<Traffic> traffic = {};               // of one task
    std::vector<std::uint32_t> places = {};          // of that and of `nanowatts`, each once
    std::map<std::uint32_t, double> nanowatts = {};  // of one task, by node
    int count = 0;
    std::vector<std::size_t> tasks = {};
    std::uint64_t passed_for = 0;  // the last state in which it passed
    std::uint64_t bound_for = 0;   // the state of `bound`
    Millis bound{0};
  };
  struct Resource {
    Queue queue = {};
    FeedFlows feeds = {};
    std::map<Flow, int> exclusive = {};                   // the sources whose requests take all workers
    std::uint64_t state = 0;                              // a hash of the traffic
    std::uint64_t shape = 0;                              // the same, wherever it comes from
    std::vector<std::uint32_t> groups = {};               // that run here
    std::vector<std::uint32_t> suspects = {};             // groups that were late, the last first
    std::map<std::uint32_t, std::int64_t> residual = {};  // mean residual work in picoseconds, by the places that it comes from
    std::int64_t residual_total = 0;
    bool is_changed = false;
  };
  struct Memory {
    std::map<std::uint32_t, int> users = {};  // groups, by segment
    Bytes used = 0;
    Bytes extra = 0;
  };

  std::uint32_t group_for(std::size_t task, std::uint32_t cut);
  void build(Group& group, const Variant& variant);
  const Cut& cut_of(const Group& group) const { return demands_.cuts_of_kind(group.kind)[group.cut]; }
  void change(std::uint32_t group, int count);
  void mark_changed(std::uint32_t place);
  bool is_overloaded(std::uint32_t place, double more = 0) const;
  bool is_out_of_memory(std::size_t node, Bytes more = 0) const;
  bool is_over_budget(std::size_t node, double more_nanowatts = 0) const;
  bool has_room(const Group& group, int count) const;
  bool passes_with(std::uint32_t group, Check check);
  bool all_pass_at(std::uint32_t place, std::span<const std::uint32_t> groups);
  bool passes(Group& group, double limit);
  bool is_within(Group& group, double limit);
  std::uint64_t state_of(const Group& group) const;
  double alone_s(const Group& group, const Stream& stream) const;
  double exclusive_wait_s(const Traffic& traffic) const;
  double worst_wait_s(const Group& group, const Stream& stream);
  double wait_for_siblings_s(const Group& group, const Stream& stream) const;
  Dependence dependence_at(const Group& group, const Traffic& traffic) const;
  WaitCdf total_wait(const Group& group, Stream& stream, double slack_s, double limit = 1);

  const Fleet& fleet_;
  const Demands& demands_;
  std::vector<Resource> resources_;                   // by place
  std::vector<Memory> memory_;                        // by node
  std::vector<double> nanowatts_;                     // by node; whole numbers, so that sums do not depend on their order
  std::deque<Group> groups_;                          // the first is for would_fit()
  std::vector<std::vector<std::uint32_t>> group_at_;  // by kind and cut
  std::vector<std::uint32_t> group_of_;               // by task
  std::vector<std::uint32_t> changed_;                // places, since verify()
  // A search returns to the same states again and again. By a hash of all that the value depends on.
  std::vector<std::uint64_t> known_verdicts_;  // direct-mapped; the lowest bit of an entry is the verdict
  std::unordered_map<std::uint64_t, WaitCdf> known_waits_;
  std::uint64_t groups_built_ = 0;
  std::uint64_t work_ = 0;
  bool ignores_power_ = false;
};

}  // namespace tideline::fleet
