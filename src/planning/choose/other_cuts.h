// The cuts that a route may take besides its planned one (docs/internals/cut-ladder.md). Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "models/model/blocks.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"
#include "planning/profile/profile.h"

namespace tideline {

// The cut in front of a plan's last node.
struct LastCut {
  std::string gateway;
  std::string server;
  std::uint32_t at = 0;      // the gateway's position in the route
  std::uint32_t blocks = 0;  // before the cut
  std::string codec = "raw";
};
// Nothing unless the plan leads out to one last node that computes, and returns the same way.
std::optional<LastCut> last_cut_of(const Plan& plan);

// As numbers of blocks, ascending: one cut before the plan's last cut, and those of the model's three common cuts that are behind
// it. With `allowed`, only those are considered. Empty if the model, the plan's kind, a metered link or a node's memory rules
// them out. Times and limits are not checked. `profile` is the last node's.
std::vector<std::uint32_t> other_cuts(const Chain& chain, const Profile& profile, const Plan& plan, const Cluster& cluster,
                                      std::uint32_t kept_blocks, const std::vector<std::uint32_t>& allowed = {});

// REQUIRES: `blocks` is one of other_cuts().
Plan with_last_cut(Plan plan, std::uint32_t blocks, const std::string& codec);

}  // namespace tideline
