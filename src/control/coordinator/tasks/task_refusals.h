// TaskRefusals: the nodes that have failed to take a task's plan (docs/internals/supervision.md#refusals). Such a node is
// unavailable to that task until a rehearsal of the plan succeeds there. Rehearsals follow a back-off and touch no running route,
// so a node that stays sick costs no result. Only the coordinator's thread uses it.
#pragma once

#include <optional>
#include <vector>

#include "control/coordinator/tasks/task_uploads.h"

namespace tideline::fleet {

// The node that the error names as its origin.
std::optional<std::size_t> failed_node(const Error& error, const Cluster& cluster);

class TaskRefusals {
 public:
  TaskRefusals(const WantedFleet& wanted, const SiteSpeed& speed, TaskUploads& uploads)
      : wanted_(wanted), speed_(speed), uploads_(uploads) {}

  // The nodes that may have caused this failure of the place, and that the task can be planned without.
  std::vector<std::size_t> suspects(const ManagedTask& task, const Place& place, const Error& error) const;
  void add(ManagedTask& task, const Place& place, std::size_t node, const Error& cause);
  // Starts the rehearsals that are due, and takes their outcomes. Returns whether a node has become available.
  bool follow(ManagedTask& task);
  // A planned server that gives no results must pass a rehearsal, sooner if the task starves. Returns a cause to plan without it.
  std::optional<Error> check_server(ManagedTask& task);
  // The task runs there, so the back-off of its nodes ends.
  static void note_success(ManagedTask& task, const Place& place);
  void clear(ManagedTask& task);

 private:
  // The server that should give all results of the task now.
  std::optional<std::size_t> sole_server(const ManagedTask& task) const;
  void take_rehearsal(const ManagedTask& task, std::size_t node, NodeRefusal& refusal) const;
  void schedule(NodeRefusal& refusal) const;
  void cancel_rehearsal(NodeRefusal& refusal);
  SteadyTime now() const { return wanted_.setup().clock->now(); }

  const WantedFleet& wanted_;
  const SiteSpeed& speed_;
  TaskUploads& uploads_;
};

}  // namespace tideline::fleet
