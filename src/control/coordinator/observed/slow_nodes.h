// SlowNodes: what the nodes that are slower than their profiles can still guarantee under the present plan. Their queues serve
// priorities in falling order, and give equal tasks the same part of their rates (docs/internals/node-queue.md). A value.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "control/coordinator/observed/site_facts.h"

namespace tideline::fleet {

// The part of its requests that have given a useful result in the last minute, a backlog included.
// Nothing: it has had none.
std::optional<double> achieved_share(const ManagedTask& task, SteadyTime now);

class SlowNodes {
 public:
  struct Effect {
    double share = 1;                      // of the task's planned guarantee
    std::vector<std::string> causes = {};  // "node 'server' is 2.0 times slower than its profile"
  };

  SlowNodes() = default;
  // `slowdowns`: by node, as measured.
  SlowNodes(const SiteFacts& facts, const ManagedTasks& tasks, const std::map<std::size_t, double>& slowdowns);

  // Whether the node's speed explains why tasks on it are late.
  bool is_overloaded(std::size_t node) const;
  Effect effect_on(const SiteFacts& facts, const ManagedTask& task) const;

 private:
  struct Load {
    double slowdown = 1;
    std::map<std::int64_t, double> by_priority = {};  // of the guarantees, as parts of all workers
    double delay = 0;                                 // the most that it adds to a run, as a part of that task's deadline
    double from(std::int64_t priority) const;
  };
  std::map<std::size_t, Load> nodes_;
};

}  // namespace tideline::fleet
