// Which tasks of a site's instance run, and with what: the policies of schedule/ in the paper's and the extended model, by
// priority. Pure; thread-safe. Refers to the fleet and the options.
#pragma once

#include <cstdint>
#include <vector>

#include "planning/fleet/demand.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {

// The options' policy on the tasks of each priority, the highest first, in what those before have left: layers by task, 0 for
// those that are refused.
Result<std::vector<std::uint32_t>> run_by_priority(const schedule::Instance& instance,
                                                   const std::vector<std::int64_t>& priorities, const FleetPlanOptions& options);

class SitePolicies {
 public:
  SitePolicies(const Fleet& fleet, const FleetPlanOptions& options) : fleet_(fleet), options_(options) {}

  // REQUIRES: is_everywhere(), or a model other than kQueueing.
  Result<SiteSchedule> decide(const SiteInstance& site, const Demands& demands) const;
  bool is_everywhere() const;

 private:
  std::vector<std::int64_t> priorities() const;
  // Every task is let in, whether it fits or not; what it takes on average is what it is said to have.
  SiteSchedule decide_everywhere(const SiteInstance& site) const;
  schedule::Multipliers prices(const schedule::Instance& instance) const;
  Result<SiteSchedule> decide_paper(const SiteInstance& site) const;
  Result<SiteSchedule> decide_extended(const SiteInstance& site, const Demands& demands) const;

  const Fleet& fleet_;
  const FleetPlanOptions& options_;
};

}  // namespace tideline::fleet
