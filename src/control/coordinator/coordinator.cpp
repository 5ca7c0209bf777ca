// The coordinator's life: its thread, and what becomes of its tasks.
#include "control/coordinator/coordinator.h"

#include <algorithm>
#include <system_error>

#include <fmt/format.h>

#include "control/api/budget_keeper.h"
#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/group_cameras.h"
#include "control/coordinator/node_cameras.h"
#include "control/coordinator/retired_results.h"
#include "control/coordinator/state_keys.h"
#include "control/coordinator/stored_routes.h"
#include "control/tasks/fleet_models.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/platform/open_files.h"
#include "models/tiles/tile_crew.h"
#include "net/client/old_nodes.h"
#include "net/client/uploads.h"
#include "planning/fleet/site_schedule.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// Nodes that deny access do so within two round trips.
constexpr std::chrono::seconds kAccessCheckTime{1};

// What the thread that decides looks at by itself.
constexpr std::chrono::milliseconds kLookPeriod{100};
constexpr std::chrono::milliseconds kSnapshotPeriod{500};
// Between writes of request statistics alone. Each write is several pages and a sync, which wears out a memory card.
constexpr std::chrono::seconds kStatisticsPeriod{60};
// How long a status request waits for its counters to be written.
constexpr std::chrono::milliseconds kStatusSaveTimeout{250};
// Between installations of a camera's plan that its node keeps losing.
constexpr std::chrono::seconds kRetryPeriod{2};
// Tasks that are deployed at the same time; each holds one segment in memory meanwhile.
constexpr std::size_t kDeploymentsAtOnce = 8;
// Runners that are ended at the same time: each may wait for a node that hangs, and nobody waits for them.
constexpr std::size_t kEndingsAtOnce = 16;
// Shares that others give back may be free a little later than they are needed.
constexpr std::chrono::milliseconds kRoomRetry{250};
constexpr std::chrono::seconds kRoomPatience{4};
// For nodes to hear that their cameras are wanted no more.
constexpr std::chrono::seconds kLetGoTime{5};

constexpr double kLinkProbesPerInterval = 5;

const Error kShort{ErrorCode::kOverloaded, "[fleet] out of memory or threads; retrying"};

// Those of a plan's nodes without which it gives no results. Thieves are not among them: others compute their tiles.
std::vector<std::size_t> indispensable_nodes(const Cluster& cluster, const FleetTask& task, std::vector<std::size_t> nodes) {
  if (!task.stealing) return nodes;
  const std::size_t source = task.sources.front().node;
  const std::size_t gateway = task.stealing->gateway.empty() ? source : node_index(cluster, task.stealing->gateway);
  const auto is_linked = [&](std::size_t from, std::size_t to) { return link_between(cluster, from, to) != SitePath::kNoLink; };
  const bool needs_relay = gateway != source && !is_linked(source, gateway);
  std::erase_if(nodes, [&](std::size_t node) {
    return node != source && node != gateway && !(needs_relay && is_linked(source, node) && is_linked(node, gateway));
  });
  return nodes;
}

}  // namespace

Coordinator::Coordinator(CoordinatorSetup setup, Transport& transport, const Control& control)
    : setup_(std::move(setup)),
      transport_(transport),
      control_(control),
      feeds_(setup_.fleet.tasks, setup_.http_security, setup_.fleet.folder, setup_.input_folder),
      started_(setup_.clock->now()),
      tile_pool_(std::make_shared<TilePool>()),
      deploying_(std::make_unique<ThreadPool>(setup_.is_stepped ? 0 : kDeploymentsAtOnce)),
      uploading_(std::make_unique<ThreadPool>(kDeploymentsAtOnce)),
      ending_runners_(std::make_unique<ThreadPool>(setup_.is_stepped ? 0 : kEndingsAtOnce)),
      searching_(std::make_unique<ThreadPool>(setup_.is_stepped ? 0 : 1)) {}

Status Coordinator::check_options(const CoordinatorSetup& setup) {
  const bool is_for_comparison =
      setup.plan.model != FleetModelKind::kQueueing || setup.plan.policy == kAllEdge || setup.plan.policy == kAllCloud;
  if (is_for_comparison && !setup.trial)
    return Error{ErrorCode::kInvalidArgument,
                 "[fleet] `fleet up` requires `model: queueing` and a policy other than all-edge and all-cloud, which are for "
                 "comparisons only"};
  if (setup.trial && std::ranges::any_of(setup.fleet.tasks, [](const FleetTask& task) { return task.max_loss.has_value(); }))
    return Error{ErrorCode::kUnsupported,
                 "[fleet] `max_loss` changes the plan while it runs, and a trial keeps one: use `fleet up`"};
  return {};
}

Result<std::unique_ptr<Coordinator>> Coordinator::start(CoordinatorSetup setup, Transport& transport, const Control& control) {
  TIDELINE_CHECK_OK(check_options(setup));
  std::unique_ptr<Coordinator> coordinator(new Coordinator(std::move(setup), transport, control));
  TIDELINE_CHECK_OK(coordinator->open());
  TIDELINE_CHECK_OK(control.check());
  if (coordinator->setup_.is_stepped) return coordinator;
  try {
    coordinator->thread_ = std::thread([raw = coordinator.get()] { raw->work(); });
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "[fleet] cannot start a thread for the coordinator"};
  }
  return coordinator;
}

std::vector<std::string> Coordinator::stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stop_, true)) return {};
    changed_.notify_all();
  }
  if (thread_.joinable()) thread_.join();
  if (budgets_) budgets_->stop();
  stop_search_.cancel();
  searching_.reset();
  costs_.reset();
  // Everything at once, and then it is waited for.
  for (const auto& task : tasks_) {
    // Nodes go on with their cameras without us, unless somebody has taken the fleet down.
    task->rests = task->rests || !ending_;
    // The last frames of a video do not come again.
    if (task->feed && task->feed->counts().ended) let_go(std::move(task->runner), true);
    task->place.reset();
    advance(*task);
  }
  deploying_.reset();
  uploading_.reset();
  ending_runners_.reset();
  pool_.reset();
  probes_.reset();
  if (streams_ && ending_) {
    streams_->wait_until_heard(deadline_in(kLetGoTime));
    for (const std::string& warning : streams_->unstopped()) log(LogLevel::kWarning, warning);
  }
  if (streams_) streams_->stop();
  // So that the counters of the sinks are final.
  std::vector<std::string> summary;
  if (publisher_) summary = publisher_->finish();
  feeds_.kept().pause(publisher_ ? publisher_->secured() : 0);
  // What was not read in whole must not be written back, nor what has never run.
  if (!has_plan_) return summary;
  (void)save();
  // view() keeps the last states, with the final counters.
  const auto last = std::make_shared<FleetView>(*view());
  last->sinks = sinks_;
  for (TaskView& shown : last->tasks)
    if (shown.totals && shown.stored < tasks_.size()) shown.totals = tasks_[shown.stored]->tally->totals();
  const std::lock_guard lock(mutex_);
  view_ = last;
  return summary;
}

Status Coordinator::open() {
  // The state's lock comes first: a second coordinator must end before it touches a broker or a spool of the first.
  store_ = setup_.store;
  if (!store_) {
    TIDELINE_TRY(store_, FleetStore::open(setup_.state_file));
  }
  TIDELINE_TRY(StoredFleet stored, store_->load());
  TIDELINE_TRY(models_, hold_models(setup_.fleet, setup_.models, setup_.groups, setup_.owner,
                                    {.verify = setup_.trial && setup_.trial->settings.verify}, control_));
  has_opened_stdin_ = std::ranges::any_of(setup_.fleet.models, &FleetModel::is_live);
  plan_inputs_ = plan_inputs_key(setup_.file_sha256, setup_.fleet.cluster, keys_of(models_), setup_.profiles, setup_.plan);
  if (stored.plan_inputs_sha256 != plan_inputs_)
    for (StoredTask& task : stored.tasks) {
      task.blocks.reset();
      task.routes.clear();
      task.tile_nodes.clear();
    }
  owner_ = stored.owner;
  if (owner_.empty()) owner_ = setup_.leadership ? setup_.leadership->owner : new_owner(setup_.state_file);
  const auto term = std::make_shared<FleetTerm>(owner_, setup_.leadership);
  const answers::OutletOptions outlet{.is_same_config = stored.file_sha256 == setup_.file_sha256,
                                      .may_send = [term] { return term->may_publish(); },
                                      .accounts = [this] { return view()->accounts(); },
                                      .owed_leaves = setup_.leadership ? setup_.leadership->owed_leaves : nullptr};
  TIDELINE_TRY(publisher_, open_publisher(setup_.fleet, setup_.spool_prefix, setup_.watcher, outlet));
  for (const auto& model : models_) {
    model->inputs.publisher = publisher_;
    if (!model->inputs.left_out.empty()) news_.push_back(model->inputs.left_out);
  }
  seconds_before_ = stored.seconds;
  const auto at_start = std::make_shared<StoredFleet>();
  at_start->used = stored.used;
  at_start->sinks = stored.sinks;
  at_start_ = at_start;
  use_ = std::make_shared<UseTally>(stored.used);
  use_->set_cluster(setup_.fleet.cluster);
  SiteStreams::Watermarks watermarks{.published = [publisher = publisher_] { return publisher->published(); },
                                     .secured = [publisher = publisher_] { return publisher->secured(); }};
  if (setup_.leadership)
    watermarks.progress_of = [publisher = publisher_](const std::string& task) { return publisher->progress_of(task); };
  streams_ = std::make_unique<SiteStreams>(transport_, setup_.fleet.cluster, owner_, stored, std::move(watermarks), term);
  for (const FleetModel& model : setup_.fleet.models)
    is_model_unchanged_.push_back(stored.file_sha256 == setup_.file_sha256 && is_older_than_state(model, setup_.state_file));
  const bool has_new_state = stored.owner.empty() && !setup_.trial;
  TIDELINE_CHECK_OK(adopt_stored(std::move(stored)));
  if (has_new_state) streams_->search_orphans();
  begin_streams();
  TIDELINE_CHECK_OK(adapt::check_switch_interval(setup_.switch_interval));
  if (!setup_.trial) transport_.shared<Uploads>().run_in_background();
  make_controller();
  make_watch();
  for (const auto& task : tasks_) {
    TIDELINE_CHECK_OK(watch(task->task));
    if (!task->tile_nodes.empty()) TIDELINE_CHECK_OK(watch_tile_nodes(task->task));
  }
  if (setup_.is_stepped) watch_->probe_all();
  TIDELINE_CHECK_OK(watch_->check_access(deadline_in(kAccessCheckTime)));
  shown_profiles_ = std::make_shared<const FleetProfiles>(setup_.profiles);
  site_ = without_tasks(setup_.fleet);
  keep_budgets();
  if (!setup_.trial)
    costs_ = std::make_unique<PlanCosts>(setup_.fleet, setup_.models, setup_.profiles, setup_.pending_profiles, transport_);
  take_snapshot();
  make_known();
  return {};
}

void Coordinator::make_controller() {
  controller_ = std::make_unique<FleetController>(setup_.fleet.cluster, setup_.switch_interval);
  probes_ = std::make_unique<SiteProbes>(transport_, setup_.fleet.cluster, setup_.switch_interval / kLinkProbesPerInterval);
}

void Coordinator::make_watch() {
  // A connection that fails here fails the next probe too; a refusal shows in failure().
  const auto renew_term = [term = streams_->term()](const std::string& node, Peer& peer, SteadyTime deadline) {
    (void)term->renew(node, peer, deadline);
  };
  watch_ = std::make_unique<NodeWatch>(transport_, setup_.fleet.cluster, renew_term, setup_.probe, setup_.is_stepped);
}

void Coordinator::begin_streams() {
  std::vector<std::string> names;
  std::map<std::string, std::pair<FleetTask, RequestSink>> by_name;
  const auto cluster = std::make_shared<const Cluster>(setup_.fleet.cluster);
  for (const auto& task : tasks_) {
    names.push_back(task->task.name);
    by_name[task->task.name] = {task->task, sink_of(*task)};
  }
  auto listener_for = [by_name = std::move(by_name), cluster, publisher = publisher_](const SiteStreams::Retired& stream) {
    const auto& [task, sink] = by_name.at(stream.task);
    return retired_results(stream, task, cluster->nodes[stream.node].name, publisher, sink);
  };
  streams_->begin(names, std::move(listener_for), setup_.withheld_tasks);
}

bool Coordinator::is_in_file(const std::string& name) const {
  return std::any_of(setup_.fleet.tasks.begin(), setup_.fleet.tasks.end(), [&](const FleetTask& t) { return t.name == name; });
}

Status Coordinator::adopt(const ListedTask& listed) {
  const FleetTask& task = listed.task;
  const StoredTask* const before = listed.stored;
  auto added = std::make_unique<Task>();
  added->task = task;
  // A camera must be opened at the rate at which it is read.
  if (setup_.trial && task.frames.kind != FrameOrigin::Kind::kModel)
    added->task.rate_hz *= setup_.trial->settings.times_rate(task);
  added->spec = listed.spec;
  added->number = next_number_;
  next_number_ += task.sources.size();
  TaskCounters counters;
  if (before != nullptr) {
    counters = before->counters;
    if (!before->model_sha256.empty() && before->model_sha256 != models_[task.model]->key) counters.latencies = {};
    added->home = stored_placement(setup_.fleet, setup_.profiles, task, *before);
    added->tile_nodes = before->tile_nodes;
    added->removed = listed.is_removed;
  }
  added->tally = std::make_shared<TaskTally>(std::move(counters), *setup_.clock);
  // Opened at once, so that a wrong address ends the start and not only its task. A busy port is retried by begin().
  if (Status fed = added->removed ? Status() : feed(*added); !fed && (setup_.trial || fed.error().code != ErrorCode::kOverloaded))
    return fed;
  tasks_.push_back(std::move(added));
  return {};
}

Status Coordinator::feed(Task& task) {
  if (setup_.host_of) {
    task.cameras = setup_.host_of(task.task);
    return {};
  }
  const HeldModel& model = *models_[task.task.model];
  if (task.task.devices.empty() && model.group != nullptr) return lacks_devices(setup_.fleet, task.task);
  const ModelInputs& inputs = model.inputs;
  TIDELINE_CHECK_OK(check_kept_inputs(setup_.fleet, task.task, *inputs.loaded));
  if (!task.task.frames.is_on_node()) {
    TIDELINE_TRY(auto opened, feeds_.feed_of(task.task, inputs));
    task.feed = feeds_.adopt(task.task.name, std::move(opened));
    return {};
  }
  const auto cluster = std::make_shared<const Cluster>(setup_.fleet.cluster);
  if (!task.task.devices.empty()) {
    if (model.group == nullptr || model.group->model->devices.size() != task.task.devices.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("[fleet] no task in the fleet file uses model '{}' with {} devices",
                                                            setup_.fleet.models[task.task.model].name, task.task.devices.size())};
    TIDELINE_TRY(task.cameras, GroupCameras::make({.task = task.task,
                                                   .is_model_unchanged = is_model_unchanged_[task.task.model],
                                                   .group = *model.group,
                                                   .behind = *inputs.loaded,
                                                   .inputs = inputs,
                                                   .transport = transport_,
                                                   .cluster = cluster,
                                                   .streams = *streams_,
                                                   .sink = sink_of(task)}));
    return {};
  }
  const auto fallback = [this, own = task.task, name = model.name](const Plan& plan, const Cluster& seen, bool may_use_variants) {
    FleetTask asked = own;
    if (!may_use_variants) asked.min_accuracy.reset();
    return fallback_of(std::move(asked), name, plan, seen);
  };
  TIDELINE_TRY(task.cameras, NodeCameras::make({.task = task.task,
                                                .is_model_unchanged = is_model_unchanged_[task.task.model],
                                                .loaded = *inputs.loaded,
                                                .inputs = inputs,
                                                .transport = transport_,
                                                .cluster = cluster,
                                                .fallback = fallback,
                                                .streams = *streams_,
                                                .sink = sink_of(task),
                                                .in_flight_max = in_flight_max_of(setup_.fleet, setup_.profiles),
                                                .owner = owner_}));
  return {};
}

void Coordinator::tend_inputs() {
  std::set<std::string> fed;
  for (const auto& task : tasks_)
    if (task->feed) fed.insert(task->task.name);
  feeds_.keep_only(fed);
  feeds_.kept().tick(publisher_->secured());
}

std::optional<Standby> Coordinator::fallback_of(FleetTask task, const std::string& model, const Plan& plan,
                                                const Cluster& seen) const {
  std::unique_lock lock(mutex_);
  const auto site = site_;
  const auto profiles = shown_profiles_;
  lock.unlock();
  // A reload may have renumbered the models, or overtaken this deployment.
  task.model = model_index(*site, model);
  if (task.model == site->models.size() || seen.nodes.size() != site->cluster.nodes.size()) return std::nullopt;
  return fallback_plan(plan, *site, std::move(task), seen, *profiles);
}

RequestSink Coordinator::sink_of(const Task& task) const {
  const auto observer = setup_.trial ? setup_.trial->on_result : nullptr;
  const std::function retried = [tally = task.tally, traffic = task.traffic](const Error& error) {
    tally->retried(error);
    if (error.code == ErrorCode::kDeadlineExceeded) traffic->timed_out();
  };
  return {.answered =
              [own = task.task, tally = task.tally, traffic = task.traffic, use = use_, model = models_[task.task.model],
               observer](Millis latency, const RunAnswer& answer, bool is_right) {
                tally->answered(latency, own.deadline, is_right);
                traffic->answered(latency, own.deadline, answer);
                const auto present = use->cluster();
                add_use(*present, answer, [&](bool is_link, std::size_t index, double amount) {
                  use->add(is_link ? link_name(*present, index) : present->nodes[index].name, amount);
                });
                if (observer) observer(own, latency, answer);
              },
          .failed =
              [tally = task.tally, traffic = task.traffic](const Error& error) {
                tally->failed(error);
                if (error.code == ErrorCode::kDeadlineExceeded) traffic->timed_out();
              },
          .dropped = [tally = task.tally](std::uint64_t count) { tally->dropped(count); },
          .sent_tiles =
              [use = use_](const TilingDetails& tiling) {
                const auto present = use->cluster();
                for (const TilingDetails::Transfer& sent : tiling.transfers) {
                  // A stored result may be older than the cluster file.
                  const std::size_t link = link_between(*present, node_index(*present, sent.from), node_index(*present, sent.to));
                  if (link != SitePath::kNoLink) use->add(link_name(*present, link), static_cast<double>(sent.sent_bytes));
                }
              },
          .retried = setup_.trial ? nullptr : retried};
}

void Coordinator::rest(Task& task) {
  const auto is_dead = [&](const FleetSource& source) { return seen_.dead.contains(source.node); };
  if (!task.cameras || task.rests) return;
  // A node that is silent here goes on by itself, and keeps its answers.
  if (task.cameras->go_on_alone() && std::any_of(task.task.sources.begin(), task.task.sources.end(), is_dead)) return;
  task.cameras->rest();
  task.rests = true;
}

Status Coordinator::adopt_stored(StoredFleet stored) {
  const std::vector<ListedTask> listed = list_tasks(setup_.fleet, setup_.file_sha256, stored);
  if (!setup_.trial) TIDELINE_CHECK_OK(check_task_count(listed));
  for (const ListedTask& task : listed) {
    const Status adopted = task.unfit.empty() ? adopt(task) : Error{ErrorCode::kInvalidArgument, task.unfit};
    if (adopted) continue;
    if (task.spec.empty()) return adopted;
    unfit_.push_back({*task.stored, adopted.error().message});
  }
  return {};
}

Status Coordinator::watch_path(std::size_t source, std::size_t gateway, std::size_t server) {
  TIDELINE_CHECK_OK(watch_->add({.source = source, .node = source}));
  TIDELINE_CHECK_OK(watch_->add({.source = source, .node = gateway}));
  return server == gateway ? Status() : watch_->add({.source = source, .node = server, .gateway = gateway});
}

Status Coordinator::watch(const FleetTask& task) {
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    for (const SitePath& path : paths_of(setup_.fleet, task, i))
      TIDELINE_CHECK_OK(watch_path(task.sources[i].node, path.gateway, path.cloud));
  // Those of other tasks are watched once they are in tiles.
  return task.may_cut() ? Status() : watch_tile_nodes(task);
}

void Coordinator::work() {
  do {
    wait_for_news();
  } while (decide());
}

void Coordinator::step(bool deploys) {
  const auto run_jobs = [](ThreadPool& pool) {
    bool is_done = false;
    if (pool.post([&] { is_done = true; })) pool.serve([&] { return is_done; });
  };
  run_jobs(*ending_runners_);
  if (deploys) run_jobs(*deploying_);
  run_jobs(*searching_);
  if (costs_) costs_->await_update();
  watch_->probe_all();
  (void)decide();
}

bool Coordinator::decide() {
  {
    const std::lock_guard lock(mutex_);
    if (stop_) return false;
    asked_.splice(asked_.end(), new_requests_);
  }
  try {
    if (!has_plan_ && setup_.trial) begin_trial();
    if (!has_plan_) {
      if (!first_plan_by_) first_plan_by_ = setup_.clock->now() + kSettleTime;
      if (!watch_->is_settled() && setup_.clock->now() < *first_plan_by_) return true;
      if (const Status planned = first_plan(); !planned) {
        const std::lock_guard lock(mutex_);
        failure_ = planned.error();
        return false;
      }
    }
    go_on();
  } catch (const std::exception&) {
    // Whatever lacked memory is done when there is some.
    report_exception("supervising the fleet");
    is_plan_due_ = true;
  }
  return true;
}

void Coordinator::wait_for_news() {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, kLookPeriod, [&] { return stop_ || has_changed_; });
  has_changed_ = false;
}

void Coordinator::go_on() {
  bool has_news = take_results();
  const bool have_costs_changed = update_costs();
  const bool have_nodes_changed = look();
  if (setup_.trial) {
    advance_trial();
  } else {
    has_news = follow_site(have_costs_changed) || has_news;
    mend();
    has_news = review() || has_news;
  }
  has_news = has_news || have_nodes_changed || have_costs_changed;
  std::vector<std::pair<std::promise<std::string>, std::string>> answers = answer_requests();
  std::unique_lock lock(mutex_);
  const bool is_save_requested = std::exchange(is_save_requested_, false);
  lock.unlock();
  has_news = save_if_due(is_save_requested) || has_news;
  if (has_news || !answers.empty()) make_known();
  if (is_save_requested) {
    lock.lock();
    saved_view_ = view_;
    changed_.notify_all();
    lock.unlock();
  }
  // Whoever asks again sees it.
  for (auto& [promise, answer] : answers) promise.set_value(std::move(answer));
}

std::optional<Error> Coordinator::failure() const {
  const std::lock_guard lock(mutex_);
  return failure_ ? failure_ : streams_->term()->superseded();
}

void Coordinator::let_go(std::shared_ptr<TaskRunner> runner, bool drains) {
  if (!runner) return;
  runner->stop();
  // Its end waits for nodes. Without a thread for that it is here that it ends, after a second or so.
  const auto held = std::make_shared<std::shared_ptr<TaskRunner>>(std::move(runner));
  (void)ending_runners_->post([held, drains] {
    if (drains) (*held)->drain();
    held->reset();
  });
}

void Coordinator::advance(Task& task) {
  if (task.deployment) {
    if (task.place && task.deployment->is_local_start) return;
    if (task.place && task.place->nodes == task.deployment->place.nodes) return;  // what has changed besides follows it
    (void)ending_runners_->post([unwanted = task.deployment] { unwanted->cancel.cancel(); });
    // A runner has one change at a time.
    if (task.runner && task.place) return;
    task.deployment.reset();
  }
  if (!task.place) {
    let_go(std::move(task.runner));
    let_go(std::move(task.predecessor), true);
    rest(task);
    // Nobody looks at what its camera sees. Standard input comes once, and who asks by HTTP is to hear why there is no answer.
    // A queue goes on filling, and a video continues where it was.
    const FrameOrigin::Kind kind = task.task.frames.kind;
    auto* const queue = dynamic_cast<QueueFeed*>(task.feed.get());
    if (queue != nullptr && (!queue->is_paced() || kind == FrameOrigin::Kind::kCommand)) queue->set_unread();
    const bool is_kept = !task.removed && (queue != nullptr || reads_whole_video(task.task));
    if (kind != FrameOrigin::Kind::kModel && kind != FrameOrigin::Kind::kListen && !is_kept) task.feed.reset();
    return;
  }
  if (task.runner && !task.is_lost && task.runner->ways() == task.place->ways) {
    task.failing_since.reset();
    return;
  }
  if (setup_.clock->now() >= task.again && !is_held_back(task)) begin(task);
}

void Coordinator::begin(Task& task) {
  if (!task.feed && !task.cameras) {
    if (const Status fed = feed(task); !fed) {
      task.state = TaskState::kDown;
      task.why = fed.error().message;
      task.why_code = fed.error().code;
      task.place.reset();
      let_go(std::move(task.predecessor), true);
      return;
    }
  }
  task.rests = false;
  task.traffic->expect({});
  const auto deployment = std::make_shared<Deployment>();
  const bool uploads_slowly = has_slow_upload(task);
  // A node that reads the camera may still be running the plan of an earlier coordinator.
  // The predecessor of a task with a budget holds the shares that it needs, and may run a withdrawn option.
  const bool is_first =
      !task.runner && (!task.predecessor || task.task.max_loss) && !(task.cameras && task.tally->counters().requests > 0);
  // After a failed move it may have no route, and its next plan may need other segments.
  const bool needs_route = is_first || (task.task.max_loss && task.failing_since);
  const auto local =
      uploads_slowly && needs_route && !std::exchange(task.has_tried_local_start, true) ? local_place(task) : std::nullopt;
  deployment->is_local_start = local.has_value();
  deployment->place = local.value_or(*task.place);
  deployment->runner = task.runner;
  deployment->predecessor = std::move(task.predecessor);
  const TaskRunner::Setup setup{.task = task.task,
                                .with_shares = !setup_.trial || setup_.trial->settings.shares,
                                .fails_over = !setup_.trial,
                                .loaded = *models_[task.task.model]->inputs.loaded,
                                .inputs = models_[task.task.model]->inputs,
                                .feed = task.feed,
                                .cameras = task.cameras,
                                .transport = transport_,
                                .pool = *pool_,
                                .cluster = task.place->cluster,
                                .sink = sink_of(task),
                                .crops = feeds_.crops_of(task.task),
                                .tile_pool = tile_pool_,
                                .loss_check = budgets_->check_of(task.task.lossy.folder)};
  const SourceTiming timing{
      .number = task.number, .periodic = setup_.fleet.periodic, .in_flight_max = in_flight_max_of(setup_.fleet, setup_.profiles)};
  if (!task.runner) {
    // A task that is down keeps its reason until a retry has succeeded.
    if (task.state != TaskState::kDown || task.why.empty()) task.why = "starting";
    task.state = TaskState::kDown;
  }
  // Requests are done sooner on the new nodes than behind the queue of a slow one, unless they would wait for an upload.
  const auto is_slow = [&](const std::vector<std::size_t>& nodes) {
    return std::ranges::any_of(controller_->basis().slow, [&](const auto& slow) {
      return std::ranges::count(nodes, slow.first.from) > 0 && std::ranges::count(nodes, slow.first.to) > 0;
    });
  };
  // Unless one of these is lost, the present plan serves frames until the next is deployed.
  const std::vector<std::size_t> needed = indispensable_nodes(setup_.fleet.cluster, task.task, task.runner_nodes);
  const TaskRunner::Change change{
      .ways = deployment->place.ways,
      .cluster = task.place->cluster,
      .is_lost = std::exchange(task.is_lost, false),
      .is_down = crosses_outage(needed) || (!uploads_slowly && task.runner_nodes != task.place->nodes && is_slow(needed))};
  // Tasks that wait for an upload must not hold up the start or the fail-over of others.
  ThreadPool& pool = uploads_slowly && !local && !change.is_down ? *uploading_ : *deploying_;
  const bool is_taken = pool.post([this, deployment, setup, timing, tally = task.tally, change] {
    Status done;
    // Also after a failure: the next attempt may need its shares.
    const auto end_predecessor = [&] {
      const auto predecessor = std::move(deployment->predecessor);
      if (predecessor) predecessor->drain();
      return predecessor != nullptr;
    };
    try {
      if (deployment->cancel.cancelled()) {
        done = Error{ErrorCode::kCancelled, "[fleet] interrupted"};
      } else if (deployment->runner) {
        done = deployment->runner->change(change, deployment->cancel);
      } else if (auto runner = TaskRunner::deploy(setup, deployment->place.ways, deployment->cancel)) {
        deployment->runner = std::move(*runner);
        if (end_predecessor()) deployment->runner->skip_frame();
        // What failed elsewhere says nothing of how it is here.
        tally->begins();
        if (!setup_.trial) done = deployment->runner->start(std::chrono::steady_clock::now(), timing);
      } else {
        done = runner.error();
      }
      (void)end_predecessor();
    } catch (const std::exception&) {
      report_exception("deploying a task");
      done = kShort;
    }
    const std::lock_guard lock(mutex_);
    deployment->done = std::move(done);
    has_changed_ = true;
    changed_.notify_all();
  });
  if (!is_taken) deployment->done = kShort;
  task.deployment = deployment;
}

bool Coordinator::take_results() {
  const SteadyTime now = setup_.clock->now();
  bool has_ended = false;
  for (const auto& task : tasks_) {
    if (!task->deployment) continue;
    {
      const std::lock_guard lock(mutex_);
      if (!task->deployment->done) continue;
    }
    has_ended = true;
    const auto deployment = std::exchange(task->deployment, nullptr);
    const Status& done = *deployment->done;
    if (done) {
      task->runner = deployment->runner;
      task->runner_nodes = deployment->place.nodes;
      task->installed = now;
      task->runs_locally = deployment->is_local_start;
      if (task->task.max_loss && !task->runs_locally) task->has_tried_local_start = false;
      if (!setup_.trial) expect_traffic(*task);
      task->state = TaskState::kRunning;
      task->why.clear();
      task->failing_since.reset();
    } else if (deployment->is_local_start && !task->runner) {
      log(LogLevel::kInfo, fmt::format("task '{}' cannot start on its gateway: {}", task->task.name, done.error().message));
      let_go(std::move(deployment->runner));
    } else if (task->runner && task->runs_locally && is_offline(done.error())) {
      // The next attempt resumes the upload.
      task->failing_since = now;
      task->again = now + kRetryPeriod;
    } else if (task->runner && now - task->failing_since.value_or(now) < kRoomPatience) {
      // Its requests wait meanwhile. Shares may become free, or a probe finds the node dead and the task moves.
      task->failing_since = task->failing_since.value_or(now);
      task->again = deployment->cancel.cancelled() ? now : now + kRoomRetry;
    } else if (task->runner && done.error().code == ErrorCode::kDisconnected &&
               task->traffic->silence() < task->task.deadline + Millis(1e3 / (task->task.rate_hz * task->rate_share))) {
      // The previous plan or its standby still gives results. Not after a timeout: those results would hide a stuck node.
      task->again = now + kRetryPeriod;
    } else {
      if (task->task.max_loss && task->runner) task->has_tried_local_start = false;
      task->runner.reset();
      let_go(std::move(deployment->runner));
      // Such tasks are retried at once and count as starting, so the news never name them.
      const std::string limit = open_file_limit_text();
      const auto is_at_limit = [&](const auto& other) { return other->why.find(limit) != std::string::npos; };
      if (done.error().message.find(limit) != std::string::npos && std::ranges::none_of(tasks_, is_at_limit))
        log(LogLevel::kWarning, "further tasks cannot start: " + limit);
      task->state = TaskState::kDown;
      task->why = done.error().message;
      task->why_code = done.error().code;
      if (!drop_refused_video(*task, done.error())) avoid_old_node(*task, done.error());
      if (done.error().code == ErrorCode::kOverloaded && now - task->failing_since.value_or(now) < kRoomPatience) {
        task->failing_since = task->failing_since.value_or(now);
        task->again = now + kRoomRetry;
      } else {
        task->failing_since.reset();
        task->place.reset();
      }
    }
    advance(*task);
  }
  return has_ended;
}

void Coordinator::avoid_old_node(Task& task, const Error& refusal) const {
  const std::optional<std::size_t> node = too_old_node(refusal, setup_.fleet.cluster);
  if (!node ||
      std::ranges::count(task.task.avoided, *node) + std::ranges::count(task.task.sources, *node, &FleetSource::node) > 0)
    return;
  task.task.avoided.push_back(*node);
  task.home.reset();
  log(LogLevel::kWarning, fmt::format("task '{}' avoids a node where it can: {}", task.task.name, refusal.message));
}

void Coordinator::mend() {
  const std::set<std::size_t> restarted = watch_->take_restarted();
  const SteadyTime now = setup_.clock->now();
  for (const auto& task : tasks_) {
    // It may have been updated. One that could not profile the model is used once it has.
    std::erase_if(task->task.avoided, [&](std::size_t node) {
      return restarted.contains(node) && setup_.profiles.of[task->task.model][node] != nullptr;
    });
    if (task->runner && !task->deployment) {
      const bool was_on =
          std::any_of(task->runner_nodes.begin(), task->runner_nodes.end(), [&](auto node) { return restarted.contains(node); });
      task->is_lost = task->is_lost || was_on ||
                      (now - task->installed > (task->cameras ? kRetryPeriod : kRoomRetry) && task->runner->take_lost());
    }
    // Also those that wait for room.
    if (task->is_lost || task->failing_since) advance(*task);
  }
}

void Coordinator::take_snapshot() {
  snapshot_at_ = setup_.clock->now();
  StoredFleet stored{.owner = owner_,
                     .streams = {},
                     .file_sha256 = setup_.file_sha256,
                     .used = use_->used(),
                     .tasks = {},
                     .plan_inputs_sha256 = plan_inputs_};
  streams_->save_to(stored);
  stored.seconds = seconds_before_ + std::chrono::duration<double>(setup_.clock->now() - started_).count();
  for (const auto& task : tasks_) {
    stored.tasks.push_back({.name = task->task.name,
                            .spec = task->spec,
                            .blocks = {},
                            .removed = task->removed,
                            .counters = task->tally->counters(),
                            .model_sha256 = models_[task->task.model]->key,
                            .tile_nodes = task->tile_nodes});
    if (task->home) store_placement(setup_.fleet, setup_.profiles, task->task, *task->home, stored.tasks.back());
  }
  for (const UnfitTask& task : unfit_) stored.tasks.push_back(task.stored);
  sinks_ = publisher_->sink_statuses();
  for (answers::SinkStatus& sink : sinks_) {
    if (sink.id.empty()) continue;
    if (const auto before = at_start_->sinks.find(sink.id); before != at_start_->sinks.end()) {
      sink.delivered += before->second.delivered;
      sink.lost += before->second.lost;
      if (sink.last_error.empty()) sink.last_error = before->second.last_error;
    }
    stored.sinks[sink.id] = {.delivered = sink.delivered, .lost = sink.lost, .last_error = sink.last_error};
  }
  // Nodes store the counters of their own sinks.
  for (answers::SinkStatus& sink : streams_->sink_statuses()) sinks_.push_back(std::move(sink));
  told_ = std::make_shared<const StoredFleet>(std::move(stored));
}

Status Coordinator::save() {
  take_snapshot();
  return write_snapshot();
}

Status Coordinator::write_snapshot() {
  saved_ = setup_.clock->now();
  const Status saved = store_->save(*told_);
  state_error_ = saved ? "" : saved.error().message;
  return saved;
}

bool Coordinator::save_if_due(bool is_requested) {
  const SteadyTime now = setup_.clock->now();
  // A client that polls causes two writes a second at most.
  const bool is_new = now - snapshot_at_ > kSnapshotPeriod || (is_requested && now - saved_ > kSnapshotPeriod);
  if (!is_new && !is_requested) return false;
  tend_inputs();
  if (is_new) take_snapshot();
  if (is_requested || !state_error_.empty() || now - saved_ > kStatisticsPeriod || store_->differs_beyond_statistics(*told_))
    (void)write_snapshot();
  return true;
}

std::shared_ptr<const FleetView> Coordinator::saved_view() {
  std::unique_lock lock(mutex_);
  if (!has_started_) return view_;
  saved_view_.reset();
  is_save_requested_ = has_changed_ = true;
  changed_.notify_all();
  changed_.wait_for(lock, kStatusSaveTimeout, [&] { return saved_view_ != nullptr; });
  return saved_view_ ? std::exchange(saved_view_, nullptr) : view_;
}

}  // namespace tideline::fleet
