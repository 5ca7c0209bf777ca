// ManagedTask: what a coordinator knows about one task. Each section belongs to the part that its comment names, and all parts
// read it. The comments also name the few fields that another part writes. Only the coordinator's thread uses it.
#pragma once

#include <atomic>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/fleet_view.h"
#include "control/coordinator/store.h"
#include "control/coordinator/task_runner.h"
#include "control/coordinator/task_traffic.h"
#include "control/coordinator/tasks/task_lifecycle.h"
#include "core/base/backoff.h"
#include "planning/choose/refused_video.h"

namespace tideline::fleet {

// The routes on which a task is to run.
struct Place {
  std::vector<TaskRunner::SourcePlan> ways;
  std::vector<std::size_t> nodes;  // on the planned routes; once it is deployed, also on the standbys
  std::shared_ptr<const Cluster> cluster;
  // The routes on its gateways alone, for as long as its servers are not ready. It is empty if there are none.
  std::vector<TaskRunner::SourcePlan> local = {};
  bool is_local = false;  // `ways` are those routes.
};

// FleetPlanner's decision about a task. The deployer clears `place` when it stops the task.
struct TaskAssignment {
  FleetTaskPlan plan;
  std::optional<Place> place;
  std::vector<std::size_t> nodes;       // of its place, or of the last one that it had
  std::optional<TaskPlacement> home;    // as in TaskHistory
  std::vector<std::string> tile_nodes;  // the workers of its last tiles; none once it is cut
  double rate_share = 1;                // the guaranteed part of its rate
  std::string rate_note;                // why that is less than 1
  bool is_unreserved = false;           // Its slow or reserved nodes have no room, so it keeps its routes without a guarantee.
  std::string variant_note;             // why its plan has a variant
  bool has_settled_variant = false;     // It has no home, because it last ran a variant while all of its nodes worked.
  bool was_admitted = false;            // A task that has been admitted once gets a lower rate rather than none.
  bool lacks_capacity = false;          // as in TaskView
  PolicyVerdict verdict;                // OnlineAdmission sets it, together with the first `home`.
  RefusedVideo refused_video;           // The task's lossy options lack it. The deployer clears it when a node restarts.

  // Those to which the task returns when the site has recovered.
  const TaskPlacement& usual_routes() const { return home ? *home : plan.routes; }
};

// One attempt to install a place, which runs on a thread of the deployer.
struct DeployAttempt {
  Place place;
  std::shared_ptr<TaskRunner> runner;        // the one that is changed, or has been started
  std::shared_ptr<TaskRunner> predecessor;   // It is drained when the attempt succeeds, or lacks capacity.
  std::vector<std::size_t> computing_nodes;  // as in FleetTaskPlan::nodes
  CancelToken cancel;
  std::future<Status> result;  // The runners belong to the attempt's thread until this is ready.
};

// Sends the segments of a place to its servers, before anything is installed or stopped.
struct SegmentUpload {
  std::vector<Plan> plans;   // of that place
  SteadyTime local_at;       // The task stays where it is until then, since the servers may already have the segments.
  bool needs_local = false;  // The task's present routes cannot stay.
  CancelToken cancel;
  std::future<Status> attempt;
  SteadyTime retry_at;
  std::optional<SteadyTime> failing_since;
  bool is_done = false;
};

// A node has failed to take a task's plan. It is unavailable to that task until a rehearsal of the plan succeeds there.
struct NodeRefusal {
  Error cause;
  Place place;              // the refused routes
  bool is_active = true;    // Otherwise only the back-off remains, until the task runs there.
  bool has_passed = false;  // Its last rehearsal has, so the node has the model.
  Backoff backoff{std::chrono::seconds(2), std::chrono::minutes(2)};
  SteadyTime tried_at;
  SteadyTime retry_at;
  CancelToken cancel;
  std::future<Status> rehearsal;
};

// What TaskDeployer has made of the assignment. The director sets `is_on_hold`.
struct TaskRun {
  lifecycle::State life;
  std::shared_ptr<TaskRunner> runner;
  std::shared_ptr<TaskRunner> predecessor;   // It ran before a reload, and sends until the new runner is deployed.
  Place deployed;                            // the runner's last place
  std::vector<std::size_t> computing_nodes;  // of the runner's plan
  std::shared_ptr<DeployAttempt> attempt;
  std::unique_ptr<SegmentUpload> upload;  // If it is null, the attempt itself uploads.
  // The routes to servers that it has run, and that its place still has. Those servers have its segments.
  std::vector<TaskRunner::SourcePlan> proven;
  std::map<std::size_t, NodeRefusal> refusals;  // by node
  std::optional<NodeRefusal> server_check;      // of a planned server that gives no results
  Error failure = {};                           // of the last deployment, unless that has succeeded
  bool is_on_hold = false;                      // The director has asked not to deploy the task yet.

  bool awaits_upload() const { return upload && !upload->is_done; }
  bool runs_locally() const { return runner && deployed.is_local; }
  bool is_moving() const { return attempt || awaits_upload(); }
  bool runs_at(const Place& place) const { return runner && !attempt && !life.is_lost && runner->ways() == place.ways; }
};

// TaskIo's connections of a task: where its frames come from, and what counts its results. The deployer clears `is_paused`, and a
// reload passes the feed and the tally to the task's successor.
struct TaskEndpoints {
  std::shared_ptr<FrameFeed> feed;       // If both are null, the task sends its model's input.
  std::shared_ptr<TaskCameras> cameras;  // Its nodes read these.
  bool is_paused = false;                // Those nodes have been told to stop reading.
  std::shared_ptr<TaskTally> tally;
  std::shared_ptr<TaskTraffic> traffic = std::make_shared<TaskTraffic>();
  // By which its results count as late. An edit may lengthen it while they arrive.
  std::shared_ptr<std::atomic<Millis>> deadline = std::make_shared<std::atomic<Millis>>();

  std::optional<FrameCounts> frame_counts() const {
    if (cameras) return cameras->counts();
    return feed ? std::optional(feed->counts()) : std::nullopt;
  }
};

// FleetCosts' timer for a task that its camera's measured load has stopped. Only a running task measures its camera, so that
// measurement must expire. Running it again can disturb other tasks, hence the back-off.
struct CameraRemeasurement {
  Backoff backoff{std::chrono::seconds(15), std::chrono::seconds(300)};
  std::optional<SteadyTime> at;
  bool is_active = false;  // The task is planned without a measurement.
};

struct ManagedTask {
  // These four are WantedFleet's. Two fields of `task` hold what is learnt while it runs: FleetCosts sets `camera`, and
  // FleetPlanner sets `avoided` before each plan.
  FleetTask task;
  std::string spec;         // as submitted; empty for a task of the fleet file
  bool is_removed = false;  // It is in the fleet file, but `fleet remove` has removed it.
  std::size_t number = 0;   // of its first source, among those of all tasks

  TaskAssignment assigned;
  TaskRun run;
  TaskEndpoints io;
  CameraRemeasurement remeasurement;

  const std::string& name() const { return task.name; }
  // The life cycle's phase, as the status shows it.
  TaskState state() const {
    if (run.life.has_runner()) return TaskState::kRunning;
    return run.life.phase == lifecycle::Phase::kRefused ? TaskState::kRefused : TaskState::kDown;
  }
  bool is_starting() const { return assigned.place && !run.runner; }
  double present_rate_share() const { return run.runner ? run.deployed.ways.front().rate_share : assigned.rate_share; }
  // The longest time between two results that are on time.
  Millis result_interval() const { return task.deadline + Millis(1e3 / (task.rate_hz * present_rate_share())); }
  bool has_second_route() const {
    return io.cameras ? io.cameras->has_standby() : run.deployed.ways.size() > task.sources.size();
  }
};
using ManagedTasks = std::vector<std::unique_ptr<ManagedTask>>;

}  // namespace tideline::fleet
