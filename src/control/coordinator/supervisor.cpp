#include "control/coordinator/supervisor.h"

#include "control/coordinator/fleet_parts.h"
#include "net/client/uploads.h"
#include "planning/fleet/online_arrivals.h"

namespace tideline::fleet {
namespace {

// Returns whether there are new profiles or camera loads, which the plan has to follow.
bool update_costs(FleetParts& parts) {
  // Measurements would slow down the first deployments.
  if (parts.status.has_started()) {
    parts.costs.refine(parts.data_budget.held_server());
    (void)parts.budgets.keeper().start();
  }
  const FleetCosts::Changes changes = parts.costs.update(parts.io.use());
  if (changes.has_expired_load) parts.planner.request_plan();
  return changes.has_new_costs;
}

constexpr std::chrono::milliseconds kServerWait{500};

// A plan may assume such a server to be up: tasks that wait for an upload start on their gateways, and the others fail over.
bool awaits_only_remote_servers(FleetParts& parts) {
  const std::vector<Node>& nodes = parts.wanted.cluster().nodes;
  for (std::size_t node = 0; node < nodes.size(); ++node) {
    const bool is_remote_server =
        nodes[node].tier == Tier::kCloud && std::ranges::count(nodes, nodes[node].host, &Node::host) == 1;
    if (!is_remote_server && !parts.health.probes().status(node, {})) return false;
  }
  return true;
}

}  // namespace

Status Supervisor::check_setup(const CoordinatorSetup& setup) const {
  if (setup.plan.model == FleetModelKind::kQueueing && setup.plan.policy != kAllEdge && setup.plan.policy != kAllCloud)
    return check_online_policy(setup.plan.policy, setup.fleet.cluster, setup.fleet.tasks);
  return Error{ErrorCode::kInvalidArgument,
               "`fleet up` requires `model: queueing` and a policy other than all-edge and all-cloud, which are for "
               "comparisons only"};
}

Status Supervisor::prepare(FleetParts& parts, const StoredFleet& stored) {
  if (stored.owner.empty()) parts.io.streams().search_orphans();
  parts.transport.shared<Uploads>().run_in_background();
  return {};
}

Status Supervisor::start(FleetParts& parts) {
  if (!first_plan_by_) first_plan_by_ = parts.clock.now() + kSettleTime;
  const bool is_measuring = parts.costs.awaits_profiles(parts.health.seen().dead);
  if (is_measuring) (void)update_costs(parts);
  const bool may_skip_servers = parts.clock.now() >= *first_plan_by_ - kSettleTime + kServerWait;
  const bool is_settled = parts.health.probes().is_settled() || (may_skip_servers && awaits_only_remote_servers(parts));
  if ((is_measuring || !is_settled) && parts.clock.now() < *first_plan_by_) return {};
  (void)parts.health.update();
  // The state is stored before any node learns this fleet's identity. On a full disk the fleet starts anyway, and says so.
  TIDELINE_CHECK_OK(parts.planner.make_first_plan([&] { (void)parts.state.save(); }));
  (void)parts.state.save();
  return {};
}

Result<bool> Supervisor::direct(FleetParts& parts) {
  const bool has_new_costs = update_costs(parts);
  const bool has_new_health = parts.health.update();
  parts.deployer.follow_restarts();
  const bool has_new_options = parts.budgets.update(parts);
  if (has_new_options) parts.planner.replan_after_edit(false);
  const bool has_replanned = parts.planner.follow_site(has_new_costs);
  parts.deployer.repair();
  const bool has_reviewed = parts.planner.review();
  for (const std::string& line : rates_.update(parts.wanted, parts.speed, parts.io.use()))
    log(LogLevel::kInfo, printable(line, kLogLineBytesMax));
  return has_new_health || has_new_options || has_replanned || has_reviewed;
}

}  // namespace tideline::fleet
