// SiteProbes: measures the links and nodes of a fleet that its requests do not: with echoes, and with sample requests. Nothing
// waits; outcomes are collected with take(). One thread calls it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "core/platform/thread_pool.h"
#include "models/load/load.h"
#include "net/transport/transport.h"
#include "planning/fleet/outage.h"
#include "planning/plan/plan.h"
#include "runtime/adapt/conditions.h"

namespace tideline::fleet {

class SiteProbes {
 public:
  // A plan that computes on the node.
  struct NodeTrial {
    std::size_t node = 0;
    std::size_t source = 0;
    std::shared_ptr<const LoadedModel> loaded;  // a reload may replace the model
    Plan plan;
    Millis compute{0};  // of the node, by the profile
  };
  struct Outcomes {
    std::vector<adapt::Sample> samples = {};
    std::optional<Millis> trial_took = {};  // try_nodes() has ended
    std::set<std::size_t> overdue = {};     // the links whose probe has failed, or takes far longer than it should
  };

  // As CoordinatorSetup::measure.
  using Measure = std::function<double(const SiteResource& lane)>;

  // `transport` must outlive it. `period`: the least time between two probes of a link.
  SiteProbes(Transport& transport, Cluster cluster, Millis period, Measure measure);
  ~SiteProbes();
  SiteProbes(const SiteProbes&) = delete;
  SiteProbes& operator=(const SiteProbes&) = delete;

  // By way of the source's node. Does nothing while the link rests from its last probe, or many probes are running.
  void probe_link(std::size_t source, std::size_t link, double expected_bandwidth);
  // By node. A node that is slow in `basis` and has no new trial keeps its last one, since its tasks may have left it.
  void set_trials(std::map<std::size_t, NodeTrial> trials, const Outage& basis);
  // Runs them one after the other, without reservations. Does nothing while the previous ones are running.
  void try_nodes();
  Outcomes take();

 private:
  void run_probe(std::size_t source, std::size_t link, double expected_bandwidth);
  void run_trial(const NodeTrial& trial);

  Transport& transport_;
  const Cluster cluster_;
  const Millis period_;
  const Measure measure_;
  const CancelToken stop_;
  std::map<std::size_t, NodeTrial> trials_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::size_t, SteadyTime> due_;         // by link
  std::map<std::size_t, SteadyTime> overdue_at_;  // of the running probes, by link
  bool is_trying_ = false;
  Outcomes outcomes_;
  ThreadPool pool_;  // last: its jobs use the members above
};

}  // namespace tideline::fleet
