// ModelReplanner: the plans of one model for the controller. It asks the planner the user's question on the cluster as it is now.
// Accuracy, tolerance, upload, memory and `keep_on_source` are hard limits. Limits on latency, period and energy, and the rate,
// are met where possible; a plan that misses them has a shortfall. Thread-safe.
#pragma once

#include <atomic>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "net/client/report.h"
#include "net/health/link_prober.h"
#include "planning/planner/planner.h"
#include "runtime/adapt/replanner.h"

namespace tideline::adapt {

// A plan with its prediction for the cluster as the file has it.
struct KnownPlan {
  Plan plan;
  Estimate estimate;
  std::string name;
};

// Only the links that the plan crosses, so that a client reaches the plan's nodes by the plan's route.
Cluster route_of(const Cluster& cluster, const Estimate& predicted);
std::vector<std::uint32_t> links_of(const Estimate& predicted);

// Whether a measured computing time says something about a node, and not only about its scheduler.
bool is_measurable(Millis predicted, Millis measured);
std::vector<Sample> samples_of(const Link& link, std::uint32_t index, const LinkReading& reading);
// What TCP has measured on a link that overlapping requests load. Empty where it sees only a proxy, or the link is emulated.
std::vector<Sample> samples_of(const Link& link, std::uint32_t index, const StageReport& sender, const StageReport& receiver);
// What the timings of a result say of the nodes and links on its route. `others`: requests of the same caller that were in flight
// beside it, whose share of the queues is not held against a node or a link.
std::vector<Sample> samples_of(const Cluster& cluster, const Estimate& predicted, const RunAnswer& result, std::uint32_t others);

class ModelReplanner final : public Replanner {
 public:
  // Copies the cluster and the profiles. All plans compute the same output: exits are not traded. `rate_per_s`: of the stream; 0:
  // unknown. `codecs`: as put_codecs() takes them, for each plan that it proposes; they require an add() first.
  ModelReplanner(const PlanRequest& request, double rate_per_s, std::vector<std::string> codecs = {});

  // With its own copies of the cluster and the profiles.
  const PlanRequest& request() const { return request_; }
  // Errors of estimate().
  Result<PlanId> add(const Plan& plan);
  // The reference stays valid.
  const KnownPlan& known(PlanId plan) const;
  // Profiles lack the size of scaled video among `codecs`, which depends on the scene. Outlooks take it from these results.
  void learn(PlanId plan, const RunAnswer& result);

  // The standbys are the best plan without each node of the best one, and the source alone.
  std::vector<PlanId> propose(const Conditions& conditions) override;
  std::optional<Outlook> outlook(PlanId plan, const Conditions& conditions) override;
  std::string name(PlanId plan) const override { return known(plan).name; }

 private:
  // The stated one, or else the demand.
  double rate_under(const Conditions& conditions) const;
  std::optional<PlanId> best(const Conditions& conditions);

  const Cluster cluster_;
  std::deque<Profile> profiles_;
  PlanRequest request_;  // refers to these two; constant after construction
  const double rate_per_s_;
  const std::vector<std::string> codecs_;
  std::vector<std::string> assumed_;     // the codecs whose sizes are guessed
  std::atomic<double> size_factor_ = 1;  // their measured size over the guess
  mutable std::mutex mutex_;
  std::deque<KnownPlan> plans_;  // guarded by mutex_
};

}  // namespace tideline::adapt
