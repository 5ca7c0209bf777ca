// Coordinator: keeps a fleet up. It plans, deploys, lets every source send at its rate, counts what becomes of the requests, and
// keeps the promises when tasks come and go and nodes die and return.
//
//   - A task runs where a plan of the queueing model holds (plan_as()), or is refused with what it lacks, or is down because a
//     node that it needs does not answer. It is let in, or back, by readmit(), and others are moved or put off for it as the
//     limits say.
//   - A node that does not answer is found within a few seconds. The site is then planned without it (replan.h): its
//     tasks move to another server or gateway where there is room, and the others are down. All return when the node does.
//   - The plan follows what is learnt meanwhile (plan_costs.h): full profiles, and the frames and decoding of cameras.
//   - When tasks stay late because a node or a link is slower than planned, the site is planned with the measured speed
//     (fleet_controller.h). Requests in flight end under their plan, or are retried on the next if their route is down.
//   - Whatever has happened, review() compares what runs with what should run (coordinator_review.cpp): it retries what has
//     failed, and adopts the plan of a fresh start if that is clearly better. Only an invalid configuration is final.
//   - A node that has started anew has lost what was installed: its tasks are installed there again at once.
//   - Nothing here ends for want of threads, memory or descriptors: the task or request that lacks them says so, and is tried
//     again.
//   - What must not be forgotten is in a FleetStore, so that a coordinator that was killed continues where it was: same tasks,
//     same cuts, same counters. What cannot be stored is refused, and has no effect. After an edit of the fleet, its cluster or
//     a model, the stored cuts are discarded and the plan is that of `fleet plan`.
//   - reload() applies an edit while it runs, and restarts only the tasks that the edit changes (coordinator_reload.cpp).
//   - In a trial (trial.h) the plan is given and never changes. All sources start together when every task is deployed, and end
//     after the time limit. A task that cannot be deployed is a failure().
//
// It decides on a thread of its own, which waits for no node: what has to is done by a ThreadPool. So a node that hangs holds up
// its own tasks and nobody else. The public functions only look at what that thread has made known; they are thread-safe.
//
//   TIDELINE_TRY(auto coordinator, Coordinator::start(std::move(setup), *transport, control));
//   while (!coordinator->is_ending()) listener->serve(100ms, [&](auto line) { return coordinator->answer(line); });
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include <nlohmann/json.hpp>

#include "control/coordinator/control.h"
#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/fleet_controller.h"
#include "control/coordinator/fleet_groups.h"
#include "control/coordinator/fleet_view.h"
#include "control/coordinator/held_model.h"
#include "control/coordinator/node_watch.h"
#include "control/coordinator/plan_costs.h"
#include "control/coordinator/shortfall_timer.h"
#include "control/coordinator/site_edit.h"
#include "control/coordinator/site_probes.h"
#include "control/coordinator/site_streams.h"
#include "control/coordinator/task_runner.h"
#include "control/coordinator/task_traffic.h"
#include "control/coordinator/trial.h"
#include "control/tasks/task_feeds.h"
#include "core/base/backoff.h"
#include "core/platform/clock.h"
#include "core/platform/thread_pool.h"
#include "net/trust/credentials.h"
#include "planning/fleet/outage.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/replan.h"

namespace tideline {
class BudgetKeeper;
struct KeptBudget;
}  // namespace tideline

namespace tideline::fleet {

// Nodes that are waited for: each is asked twice before it counts as dead, and connecting takes its time too.
inline constexpr std::chrono::seconds kSettleTime{8};
// Between attempts to deploy the tasks that have failed.
inline constexpr std::chrono::seconds kRedeployDelayMin{2}, kRedeployDelayMax{10};
// Until a task that does not fit with its camera's measured load runs again, to measure it anew. That can disturb other tasks.
inline constexpr std::chrono::seconds kRemeasureDelayMin{15}, kRemeasureDelayMax{300};

struct CoordinatorSetup {
  Fleet fleet;
  std::string file_sha256;  // of the fleet's file
  FleetProfiles profiles;
  // These two must outlive the coordinator, or belong to `owner`.
  std::reference_wrapper<const std::vector<LoadedModel>> models;
  std::reference_wrapper<const FleetGroups> groups;  // of models that several devices answer together
  FleetPlanOptions plan;                             // how the first plan is made
  ReadmitLimits readmit = {};                        // for tasks that come back
  std::string state_file = {};
  std::string spool_prefix = {};                    // of the sinks' files, as Outlet::open() has it
  std::shared_ptr<EventWatcher> watcher = nullptr;  // looks at answers; null: nobody does
  const MonotonicClock* clock = &real_clock();      // by which silence, patience and ages are judged
  std::optional<Trial> trial = {};
  Millis switch_interval = adapt::kSwitchIntervalDefault;
  std::vector<PendingProfiles> pending_profiles = {};  // measured while the fleet runs
  std::shared_ptr<const void> owner = nullptr;
  std::shared_ptr<const SiteFiles> files = nullptr;  // for `fleet status`
  http::Security http_security = {};                 // of the recorder endpoints; a reload keeps it
  std::shared_ptr<StateStore> store = nullptr;       // null: a FleetStore at `state_file`
  // Of one of several coordinators, whose disk does not outlive it: it acknowledges a node's results only when they are
  // delivered. It also starts if no task can run, and reload() does not wait for deployments.
  std::optional<Leadership> leadership = {};
  // Tasks that exist and cannot be part of `fleet` yet. Their results stay on the nodes.
  std::set<std::string> withheld_tasks = {};
  std::shared_ptr<trust::Credentials> credentials = nullptr;  // of the transport, for the view; null without TLS
  // In place of the nodes, for tests of the decisions: who hosts a task, and who answers probes.
  std::function<std::shared_ptr<TaskCameras>(const FleetTask& task)> host_of = nullptr;
  NodeWatch::Probe probe = nullptr;
  std::string input_folder = {};  // of the input spools; empty: input is not stored
  bool is_stepped = false;        // for simulation: it decides, probes and deploys only in step()
  // Of the tasks with `max_loss`; null: there are none.
  std::shared_ptr<const std::vector<KeptBudget>> budgets = nullptr;
  // With budgets: loads the same fleet with the lossy options that are stored by then. It does not read the fleet file again.
  std::function<Result<CoordinatorSetup>(const CancelToken& cancel)> load_again = nullptr;
  std::shared_ptr<const Fleet> revises = nullptr;  // reload() fails unless this is still FleetView::site; null: any
};

class Coordinator {
 public:
  // Opens the state, and begins. kInvalidArgument for a fleet whose promises are not those of the queueing model.
  static Result<std::unique_ptr<Coordinator>> start(CoordinatorSetup setup, Transport& transport, const Control& control);
  ~Coordinator() { (void)stop(); }
  Coordinator(const Coordinator&) = delete;
  Coordinator& operator=(const Coordinator&) = delete;

  // Ends all sources, closes the sinks and writes the state. The first call returns a summary line for each sink. Not
  // thread-safe with itself.
  std::vector<std::string> stop();
  // As if somebody had sent `down`: cameras that nodes read are let go too, and not when this merely ends.
  void take_down() { ending_ = true; }
  // One request of control.h as a line, and its answer: of `status` within a moment, whatever nodes and disks do.
  std::future<std::string> answer(std::string_view line);
  // Applies an edited fleet, waits for the tasks that it starts, and returns what has changed as JSON. After an error other than
  // kCancelled nothing has changed. State file, spools, watcher, clock and limits stay those of start().
  // REQUIRES: next.fleet is with_node_indices_of() view()->site.
  Result<std::string> reload(CoordinatorSetup next, const CancelToken& cancel);
  bool is_ending() const { return ending_; }
  // Every task has run, or has said why it does not.
  bool has_started() const { return has_started_; }
  // Why it cannot go on: there is no plan to begin with, or another coordinator has taken over.
  std::optional<Error> failure() const;
  bool is_superseded() const { return streams_->term()->superseded().has_value(); }
  std::uint64_t refusing_term() const { return streams_->term()->refusing_term(); }
  // What has changed since this was asked last, a line for people each.
  std::vector<std::string> take_news();
  std::shared_ptr<const FleetView> view() const;
  TrialProgress trial_progress() const;
  // One round of probes and decisions. Without `deploys`, deployments stay under way. REQUIRES: setup.is_stepped; one thread.
  void step(bool deploys = true);

 private:
  // Where a task is to run.
  struct Place {
    std::vector<TaskRunner::SourcePlan> ways;
    std::vector<std::size_t> nodes;  // on them
    std::shared_ptr<const Cluster> cluster;
  };
  // What a crew does for one task.
  struct Deployment {
    Place place;
    std::shared_ptr<TaskRunner> runner;        // that is changed, or has been started
    std::shared_ptr<TaskRunner> predecessor;   // taken from the task
    bool is_local = false;                     // until an upload has ended
    std::vector<std::size_t> computing_nodes;  // as in FleetTaskPlan::nodes
    CancelToken cancel;
    std::optional<Status> done;  // guarded by mutex_
  };
  // Brings the segments of a place to its servers, before anything is installed or stopped.
  struct Upload {
    std::vector<Plan> plans;   // of that place
    SteadyTime local_at;       // the task stays as it is until then, since the servers may have the segments
    bool needs_local = false;  // the present routes cannot stay
    bool has_failed_locally = false;
    CancelToken cancel;
    std::future<Status> attempt;
    SteadyTime retry_at;
    bool is_done = false;
  };
  // Only a running task measures its camera, so a measurement that has stopped it must expire.
  struct Remeasuring {
    Backoff backoff{kRemeasureDelayMin, kRemeasureDelayMax};
    std::optional<SteadyTime> at;
    bool is_active = false;  // the task is planned without a measurement
  };
  struct Task {
    FleetTask task;
    std::string spec;      // as in the store
    bool removed = false;  // of the file, and not wanted
    TaskState state = TaskState::kDown;
    std::string why;
    ErrorCode why_code = ErrorCode::kInternal;  // of the last deployment that failed
    std::optional<TaskPlacement> home;          // as in TaskHistory
    std::vector<std::string> tile_nodes;        // the workers of its last tiles; none once it is cut
    FleetTaskPlan plan;                         // of a task that has a place
    std::optional<Place> place;
    double rate_share = 1;                    // of its rate, for which it has that place
    std::string rate_note;                    // why that is less than 1
    std::string variant_note;                 // why its plan has a variant
    bool has_settled_variant = false;         // instead of a home: it last ran a variant while all nodes on its paths worked
    std::vector<std::size_t> nodes;           // of its place, or of the last one that it had
    std::shared_ptr<TaskRunner> runner;       // what sends now
    std::shared_ptr<TaskRunner> predecessor;  // of before a reload; it sends until the new runner is deployed
    std::vector<std::size_t> runner_nodes;    // where
    std::vector<TaskRunner::SourcePlan> runner_ways;  // as it was last deployed
    std::shared_ptr<Deployment> deployment;           // the deployment in progress
    bool lacks_capacity = false;                      // as TaskView has it
    bool is_lost = false;                             // a node has lost what was installed
    std::unique_ptr<Upload> upload;                   // null: the deployment itself uploads
    std::vector<std::size_t> computing_nodes;         // of the runner's plan
    std::optional<Place> interim;                     // its local_place(), while it needs one
    bool runs_locally = false;                        // until its servers have their segments
    SteadyTime installed{};                           // when it was last installed
    std::optional<SteadyTime> failing_since;          // its deployment has failed since then, as for want of shares
    SteadyTime again{};                               // when to try that again
    bool was_admitted = false;                        // at any time; it then gets a lower rate rather than none
    ShortfallTimer shortfall;
    Remeasuring remeasuring;
    std::size_t number = 0;
    std::shared_ptr<TaskTally> tally;
    std::shared_ptr<TaskTraffic> traffic = std::make_shared<TaskTraffic>();
    std::shared_ptr<TaskCameras> cameras;  // that its nodes read; null: its frames come from here
    bool rests = false;                    // those nodes have been told to leave them alone
    std::shared_ptr<FrameFeed> feed;       // a camera only while it has a place; null: it sends its model's input in turn

    bool awaits_upload() const { return upload && !upload->is_done; }
    bool needs_local() const { return awaits_upload() && upload->needs_local; }
    bool runs_at(const Place& where) const { return runner && !deployment && !is_lost && runner->ways() == where.ways; }
    double present_rate_share() const { return interim ? interim->ways.front().rate_share : rate_share; }
    // Whether the plan uses a lossy option that its budget does not allow.
    bool is_withdrawn(const Plan& route) const;
    bool has_second_route() const { return cameras ? cameras->has_standby() : runner_ways.size() > task.sources.size(); }
    bool is_moving() const { return deployment || awaits_upload(); }
  };
  // One that was submitted and that the fleet's file has no model or node for any more. It stays as it was stored.
  struct UnfitTask {
    StoredTask stored;
    std::string why;
  };
  // The part of the fleet that may run now, and which of tasks_ its tasks are.
  struct Reachable {
    Fleet fleet;
    std::vector<std::size_t> tasks;
    std::vector<TaskHistory> history = {};
    Outage outage = {};
  };
  struct FreshPlan;
  // What reload() has loaded.
  struct Edit {
    CoordinatorSetup setup;
    HeldModels models;
  };
  // A task after an edit.
  struct EditedTask {
    ListedTask listed;
    Task* present = nullptr;  // with its name, whether or not it was removed
    bool goes_on = false;     // with its runner, its feed and its cameras
    std::shared_ptr<FrameFeed> feed = nullptr;
  };
  // A request that changes something, until it has its answer.
  struct Asked {
    ControlRequest request;
    std::promise<std::string> promise;
    std::unique_ptr<Edit> edit;  // of a reload, until it is applied
    // Of a submission, once its nodes are watched:
    std::vector<FleetTask> tasks;
    SteadyTime settled_by{};                // they have answered by then, or are taken not to
    std::optional<nlohmann::json> decided;  // what to say when those that were let in run
  };
  // A node reads its camera as soon as the task is deployed, so those tasks come last.
  enum class TrialPhase : std::uint8_t { kDeploying, kStartingCameras, kRunning, kDraining, kDone };
  struct TrialState {
    TrialPhase phase = TrialPhase::kDeploying;
    SteadyTime start{}, end{}, drained_by{};
    std::map<std::string, double> used_before;  // the start
    TrialResult result;                         // as far as it is known
  };

  Coordinator(CoordinatorSetup setup, Transport& transport, const Control& control);
  // Of one run of the policy while others wait for the answer.
  FleetPlanOptions quick_search() const;
  static Status check_options(const CoordinatorSetup& setup);
  Status open();
  // Sets up what observes the nodes and links of setup_.fleet.
  void make_controller();
  void make_watch();
  Status adopt_stored(StoredFleet stored);
  Status adopt(const ListedTask& listed);
  // Starts fetching the results of nodes, also those of streams that no task runs any more.
  void begin_streams();
  bool is_in_file(const std::string& name) const;
  // Where the frames of a task come from.
  Status feed(Task& task);
  // Closes the queues of tasks that are gone, and commits the others.
  void tend_inputs();
  // Counts the task's requests, and what they use of the site. It keeps the task's model alive.
  RequestSink sink_of(const Task& task) const;
  std::optional<Standby> fallback_of(FleetTask task, const std::string& model, const Plan& plan, const Cluster& seen) const;
  void rest(Task& task);
  // Has the nodes of a task watched; kOverloaded when the system gives no threads for that.
  Status watch(const FleetTask& task);
  Status watch_path(std::size_t source, std::size_t gateway, std::size_t server);

  // The thread that decides.
  void work();
  // One round. False: there is no next one.
  bool decide();
  void go_on();
  // Waits for a request, for a deployment that has ended, or a moment.
  void wait_for_news();
  Status first_plan();
  // Whether there are new profiles or camera loads, which the plan has to follow.
  bool update_costs();
  // Lets nodes measure the profiles that a submitted task lacks. Whether a working node has yet to finish.
  bool awaits_profile(const FleetTask& task);
  // The same for all tasks that were submitted earlier.
  bool awaits_profiles();
  // Copies the profiles of submitted tasks into a reloaded fleet, whose file does not ask for them.
  void carry_profiles(CoordinatorSetup& next, const std::vector<std::shared_ptr<HeldModel>>& models) const;
  void observe_cameras();
  void expire_camera_load(Task& task, SteadyTime now);
  // Whether nodes have died or come back.
  bool look();
  // Whether one of these nodes is dead, or cannot be reached from another of them.
  bool crosses_outage(const std::vector<std::size_t>& nodes) const;
  void note_silence(const NodesSeen& before);
  // Whether frames can be left out: not those that a sender waits for, nor those of standard input, of video or of a group.
  static bool can_lower_rate(const FleetTask& task, const Fleet& fleet);
  // Stops the tasks that cannot run there.
  Reachable reachable();
  // The tasks of what runs go on, the others are let in where there is room, by falling priority; then everything is as the plan
  // says.
  void reconcile(const ReadmitLimits& limits);
  void adopt_plan(Reachable& now, Replanned next);
  void apply(const Reachable& now, const FleetPlan& plan);

  // Whether a dispatcher decides on its frames: that of this process, or of the node that reads its camera.
  bool is_dispatched(const Task& task) const;
  bool crosses_power_budget(const TaskRunner::SourcePlan& way) const;
  // `index`: of the task in `now` and `plan`.
  Place routed_place(const Task& task, const Reachable& now, const FleetPlan& plan, std::size_t index,
                     std::shared_ptr<const Cluster> cluster);
  // Adds the task's present routes to servers that `place` leaves, so that it uses their capacity as soon as that returns.
  void keep_routes_as_standbys(const Task& task, Place& place) const;
  void set_contracts(const Task& task, double rate_share, Place& place) const;
  // The task's place without its servers. Nothing: its gateways cannot run it alone.
  std::optional<Place> local_place(const Task& task) const;

  // Steps the controller, and plans again if it says so, or for new costs. Returns whether it did.
  bool follow_site(bool has_new_costs);
  // reconcile(), with a line in the log and an entry in the status if it has moved a task. Returns whether it has.
  bool reconcile_because(const std::string& why, bool counts_stopped_tasks);
  bool switch_because(const std::string& why, bool counts_stopped_tasks, const std::function<void()>& change);
  FleetObservation observe(SteadyTime now);
  bool is_stalled(const Task& task) const;
  void add_stuck_nodes(const std::vector<const Task*>& stalled, FleetObservation& seen) const;
  void probe_links(FleetObservation& seen);
  void hold_unmeasured_links(const std::set<std::size_t>& measured, FleetObservation& seen);
  void expect_traffic(Task& task) const;
  // With the model to which the routes of its plan refer.
  FleetTask as_planned(const Task& task) const;
  void try_slow_nodes(const FleetDecision& decision);
  std::string placement_text(const Task& task) const;

  // Tasks with `max_loss`.
  void keep_budgets();
  Status revise_budgets(const CancelToken& cancel);
  void add_budget_view(const Task& task, TaskView& view) const;
  // Whether a node has refused the task's H.264, which it then does without.
  bool drop_refused_video(Task& task, const Error& refusal);

  // Tasks in tiles.
  Status watch_tile_nodes(const FleetTask& task);
  Place tiled_place(const FleetTask& task, const TiledPlacement& tiled, std::shared_ptr<const Cluster> cluster) const;

  // Begins whatever brings the task to its place, unless that is under way.
  void advance(Task& task);
  // Deploys its place, or its interim place.
  void begin(Task& task);
  void cancel_deployment(Task& task);
  // Of the runner's nodes and links.
  bool is_route_down(const Task& task) const;
  bool is_route_slow(const Task& task) const;
  bool crosses_slowness(const std::vector<std::size_t>& nodes) const;
  // As TaskRunner::Change::working, for a move to `next`.
  std::optional<std::vector<Plan>> working_plans(const Task& task, const Place& next, bool leaves_slow_routes) const;
  // Starts, retries, completes or drops the upload for the task's place.
  void follow_upload(Task& task);
  void drop_upload(Task& task);
  void begin_upload(Task& task, std::vector<Plan> plans);
  // REQUIRES: the task has no deployment.
  bool keeps_routes_during_upload(const Task& task) const;
  // Tasks that await an upload give up what their previous plan has reserved on these nodes.
  void reclaim_shares(const std::vector<std::size_t>& nodes);
  // Whether the task's place has a server that would take long to receive the model.
  bool has_slow_upload(const Task& task) const;
  // With the rate and the tiles of its plan, and only the variants that its host runs.
  FleetTask as_placed(const Task& task) const;
  // `drains`: its requests in flight are completed first.
  void let_go(std::shared_ptr<TaskRunner> runner, bool drains = false);
  // These say whether anything has changed.
  bool take_results();
  bool review();
  bool retry();
  bool compare_with_fresh_plan();
  bool adopt_if_better(Reachable& now, const Replanned& fresh);
  void avoid_old_node(Task& task, const Error& refusal) const;
  // Tasks on nodes that have lost what was installed.
  void mend();

  // In a trial, these take the place of first_plan(), reconcile() and review().
  void begin_trial();
  void advance_trial();
  void deploy_trial(SteadyTime now);
  void start_trial_sources(SteadyTime now);
  void run_trial(SteadyTime now);
  void drain_trial(SteadyTime now);
  void add_trial_figures(const Task& task, TrialTask& result) const;
  bool is_held_back(const Task& task) const;

  // Those that have their answer now.
  std::vector<std::pair<std::promise<std::string>, std::string>> answer_requests();
  // Nothing: it has to wait for nodes.
  std::optional<Result<std::string>> go_on_with(Asked& asked);
  Status begin_submission(Asked& asked);
  // Lets the tasks in that there is room for, and says what to answer when they run.
  Result<nlohmann::json> submit(Asked& asked);
  Result<std::string> remove(const std::string& name);

  // Reloads.
  std::optional<Result<std::string>> go_on_with_reload(Asked& asked);
  Result<nlohmann::json> apply_edit(Edit& edit);
  // Replaces the edit's models with the running ones that are equal.
  Status carry_models(Edit& edit) const;
  bool can_go_on(const Task& task, const FleetTask& next, const Edit& edit) const;
  // Opens the feeds and the sinks; this is the last step that can fail.
  Result<std::vector<EditedTask>> prepare_tasks(const Edit& edit, const StoredFleet& stored);
  SiteChanges changes_of(const Edit& edit, const std::vector<EditedTask>& tasks) const;
  void replace_tasks(std::vector<EditedTask> edited, const HeldModels& models);
  void replace_site(Edit& edit);
  void replan_after_edit(bool has_new_cluster, bool has_new_policy);

  // An error: nothing of it is stored.
  Status save();
  Status write_snapshot();
  // Takes a new snapshot twice a second, and writes it if that cannot wait. Returns whether it did either.
  bool save_if_due(bool is_requested);
  // The view for `fleet status`. Its counters are written first, unless that takes long, so that a crash does not take them back.
  std::shared_ptr<const FleetView> saved_view();
  // Sets told_ and sinks_.
  void take_snapshot();
  TaskView view_of(const Task& task, SteadyTime now) const;
  // For those who ask, and as news.
  void make_known();

  CoordinatorSetup setup_;
  Transport& transport_;
  const Control control_;
  HeldModels models_;
  HeldModels replaced_models_;  // by the last reload; feeds and probes refer to them for a moment
  std::atomic<bool> has_opened_stdin_{false};
  TaskFeeds feeds_;  // of the thread that decides, once it runs
  std::shared_ptr<EventPublisher> publisher_;
  const SteadyTime started_;
  const std::shared_ptr<TilePool> tile_pool_;  // of all tasks with `work_stealing`
  std::string owner_;                          // as in the store
  std::string plan_inputs_;                    // plan_inputs_key()
  std::vector<bool> is_model_unchanged_;       // by model: as SiteStreams::Source has it
  // Of the thread that decides, once it runs:
  std::shared_ptr<StateStore> store_;
  std::shared_ptr<UseTally> use_;
  const std::shared_ptr<ResultTimes> result_times_ = std::make_shared<ResultTimes>();
  std::unique_ptr<NodeWatch> watch_;
  std::unique_ptr<PlanCosts> costs_;            // null in a trial
  std::optional<SteadyTime> watch_settled_by_;  // of a watch that a reload has made
  // Copies of setup_.profiles and setup_.fleet for views. Written with mutex_, under which other threads read them.
  std::shared_ptr<const FleetProfiles> shown_profiles_;
  std::shared_ptr<const Fleet> site_;
  SteadyTime cameras_observed_ = started_;
  double seconds_before_ = 0;
  std::vector<std::unique_ptr<Task>> tasks_;
  std::vector<UnfitTask> unfit_;
  std::size_t next_number_ = 0;
  NodesSeen seen_;
  std::unique_ptr<FleetController> controller_;
  std::unique_ptr<SiteProbes> probes_;
  SteadyTime sampled_{};
  std::map<std::size_t, Millis> nodes_sampled_;  // by a result, since the start
  struct SuspectLink {
    std::size_t source = 0;      // by way of which it is probed
    Millis late_at{0};           // when a task on it last was late
    bool is_unmeasured = false;  // since it was down
  };
  std::map<SiteResource, SuspectLink> suspect_links_;
  std::vector<FleetSwitch> switches_;         // the latest
  std::map<std::size_t, SilentNode> silent_;  // by node
  FleetPlan plan_;                            // of what runs now
  bool has_plan_ = false;
  std::shared_ptr<const StoredFleet> told_;      // the latest snapshot
  std::shared_ptr<const StoredFleet> at_start_;  // `used` and `sinks` of the state that was loaded
  std::uint64_t switch_count_ = 0;
  std::vector<answers::SinkStatus> sinks_;  // of the latest snapshot
  std::string state_error_;
  SteadyTime snapshot_at_{};
  SteadyTime saved_{};
  SteadyTime retried_{};
  SteadyTime retry_at_{};
  Backoff retry_backoff_{kRedeployDelayMin, kRedeployDelayMax};
  bool is_plan_due_ = false;  // planning has failed, or its inputs have changed without it
  SteadyTime compare_at_ = SteadyTime::max();
  std::shared_ptr<FreshPlan> fresh_;
  CancelToken stop_search_;
  std::optional<SteadyTime> first_plan_by_;
  std::shared_ptr<const FleetView> told_tasks_;  // as the news have told of them
  SteadyTime told_tasks_at_{};
  std::list<Asked> asked_;
  TrialState trial_;

  std::atomic<bool> ending_{false};
  std::atomic<bool> has_started_{false};
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  bool has_changed_ = false;
  bool stop_ = false;
  bool is_save_requested_ = false;
  std::shared_ptr<const FleetView> saved_view_;  // the reply to that request
  std::list<Asked> new_requests_;
  std::shared_ptr<const FleetView> view_ = std::make_shared<FleetView>();
  std::vector<std::string> news_;
  std::optional<Error> failure_;
  std::function<Result<CoordinatorSetup>(const CancelToken& cancel)> load_revision_;
  TrialProgress trial_progress_;

  // Last, so that they end first: they use the others.
  std::unique_ptr<ThreadPool> pool_ = std::make_unique<ThreadPool>();
  std::unique_ptr<SiteStreams> streams_;
  std::unique_ptr<ThreadPool> deploying_, uploading_, ending_runners_, searching_;
  std::shared_ptr<BudgetKeeper> budgets_;  // shared only because the type is incomplete here
  std::thread thread_;
};

}  // namespace tideline::fleet
