// RankedPlans: a list of plans for the controller, which runs the first whose links are up, however slow they are. It needs no
// profile. Thread-safe once all plans are added.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "planning/cost/cost.h"
#include "runtime/adapt/replanner.h"

namespace tideline::adapt {

class RankedPlans final : public Replanner {
 public:
  struct Entry {
    Plan plan;
    std::string name;
    std::optional<Estimate> predicted = {};
    std::vector<std::uint32_t> links = {};  // that it crosses, ascending
  };

  explicit RankedPlans(Cluster cluster) : cluster_(std::move(cluster)) {}

  // Its id is its position.
  void add(Plan plan, std::string name, std::optional<Estimate> predicted);
  const Entry& known(PlanId plan) const { return entries_.at(plan); }

  std::vector<PlanId> propose(const Conditions& conditions) override;
  std::optional<Outlook> outlook(PlanId plan, const Conditions& conditions) override;
  std::string name(PlanId plan) const override { return known(plan).name; }

 private:
  const Cluster cluster_;
  std::vector<Entry> entries_;
};

}  // namespace tideline::adapt
