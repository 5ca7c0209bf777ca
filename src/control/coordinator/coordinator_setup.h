// CoordinatorSetup: a loaded fleet, and how a coordinator is to run it. A value.
#pragma once

#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "control/coordinator/fleet_groups.h"
#include "control/coordinator/fleet_term.h"
#include "control/coordinator/fleet_view.h"
#include "control/coordinator/node_watch.h"
#include "control/coordinator/profile_refiner.h"
#include "control/coordinator/site_files.h"
#include "control/coordinator/store.h"
#include "control/coordinator/task_cameras.h"
#include "control/tasks/task_feeds.h"
#include "control/tasks/task_source.h"
#include "core/platform/clock.h"
#include "net/http/protection.h"
#include "net/trust/credentials.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/replan.h"
#include "runtime/adapt/controller.h"

namespace tideline {
struct KeptBudget;
}  // namespace tideline

namespace tideline::fleet {

class Director;
class LinkMeter;

// How tasks run their plans. `fleet up` uses the defaults.
struct ExecutionOptions {
  bool fails_over = true;       // If false, a task has only its planned routes: no dispatcher, standby or retry.
  bool enforces_shares = true;  // If false, the nodes go by deadlines alone.
  bool starts_sources = true;   // If false, the director starts each runner.
  bool verifies = false;        // Each result is compared with that of the unsplit model.
  // Called for each result, from several threads at once. It may be empty.
  std::function<void(const FleetTask& task, Millis latency, const RunAnswer& answer)> on_result = {};
};

struct CoordinatorSetup {
  Fleet fleet;
  std::string file_sha256;  // of the fleet's file
  FleetProfiles profiles;
  // These two must outlive the coordinator, or belong to `owner`.
  std::reference_wrapper<const std::vector<LoadedModel>> models;
  std::reference_wrapper<const FleetGroups> groups;  // the models that several devices run together
  FleetPlanOptions plan;                             // for the first plan
  ReadmitLimits readmit = {};                        // for later plans
  std::string state_file = {};
  std::string spool_prefix = {};                    // of the sinks' files, as in Outlet::open()
  std::shared_ptr<EventWatcher> watcher = nullptr;  // It sees every event, and may be null.
  const MonotonicClock* clock = &real_clock();      // All decisions use this clock.
  std::shared_ptr<Director> director = nullptr;     // If it is null, a Supervisor chooses the plans.
  ExecutionOptions execution = {};
  Millis switch_interval = adapt::kSwitchIntervalDefault;
  std::vector<PendingProfiles> pending_profiles = {};  // They are measured while the fleet runs.
  std::shared_ptr<const void> owner = nullptr;
  std::shared_ptr<const SiteFiles> files = nullptr;  // for `fleet status`
  http::Protection http = {};                        // of the endpoints for pictures and readings; a reload keeps it
  std::optional<DashboardView> dashboard = {};       // for `fleet status`; a reload keeps it
  std::shared_ptr<StateStore> store = nullptr;       // If it is null, a FleetStore is opened at `state_file`.
  // This is set for an elected coordinator, whose disk does not outlive it. It acknowledges a node's results only when they are
  // delivered. It also starts if no task can run, and its reloads do not wait for deployments.
  std::optional<Leadership> leadership = {};
  // These tasks exist, but cannot be part of `fleet` yet. Their results stay on the nodes.
  std::set<std::string> withheld_tasks = {};
  std::shared_ptr<trust::Credentials> credentials = nullptr;  // of the transport, for the view; null without TLS
  // Tests replace the nodes with these. They host a task, respond to probes, give the slowdown of a node or a link, and do the
  // work of TaskUploads::send().
  std::function<std::shared_ptr<TaskCameras>(const FleetTask& task, const RequestSink& sink)> host_of = nullptr;
  NodeWatch::Probe probe = nullptr;
  std::function<double(const SiteResource& lane)> measure = nullptr;
  std::function<std::future<Status>(const Plan& plan, const std::optional<NodeShares>& reserved)> send = nullptr;
  std::string input_folder = {};  // of the input spools; if it is empty, input is not stored
  bool is_site = false;           // The tasks of a site folder's file get a lower rate rather than a refusal.
  bool is_stepped = false;        // In a simulation, the coordinator decides, probes and deploys only in step().
  // The values of the site's secrets. A reload restarts the tasks whose addresses have one that has changed.
  std::map<std::string, std::string> variables = {};
  // The budgets of the tasks with `max_loss`, or null.
  std::shared_ptr<const std::vector<KeptBudget>> budgets = nullptr;
  std::shared_ptr<LinkMeter> meter = nullptr;  // A cluster with a monthly budget needs it.
  bool is_checked_edit = false;                // Its reload replies soon, even if tasks are still starting.
};

}  // namespace tideline::fleet
