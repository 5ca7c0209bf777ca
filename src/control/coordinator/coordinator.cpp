// The coordinator's life: its thread, its tasks' inputs and its stored state.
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
#include "core/base/guard.h"
#include "core/base/log.h"
#include "models/tiles/tile_crew.h"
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
// Tasks that are deployed at the same time; each holds one segment in memory meanwhile.
constexpr std::size_t kDeploymentsAtOnce = 8;
// Runners that are ended at the same time: each may wait for a node that hangs, and nobody waits for them.
constexpr std::size_t kEndingsAtOnce = 16;
// For nodes to hear that their cameras are wanted no more.
constexpr std::chrono::seconds kLetGoTime{5};

constexpr double kLinkProbesPerInterval = 5;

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
  watch_ =
      std::make_unique<NodeWatch>(transport_, setup_.fleet.cluster, renew_term, setup_.probe, setup_.is_stepped, result_times_);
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
  TIDELINE_CHECK_OK(check_leakage_file(setup_.fleet, task.task, *inputs.loaded));
  TIDELINE_CHECK_OK(check_task_inputs(setup_.fleet, task.task, *inputs.loaded));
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
              [own = task.task, tally = task.tally, traffic = task.traffic, use = use_, times = result_times_,
               model = models_[task.task.model], observer](Millis latency, const RunAnswer& answer, bool is_right) {
                tally->answered(latency, own.deadline, is_right);
                traffic->answered(latency, own.deadline, answer);
                times->note(answer.stages);
                times->note(answer.overtaken);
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
          .retried = setup_.trial ? nullptr : retried,
          .fell_short = [traffic = task.traffic] { traffic->timed_out(); }};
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
      const bool is_measuring = awaits_profiles();
      if (is_measuring) (void)update_costs();
      if ((is_measuring || !watch_->is_settled()) && setup_.clock->now() < *first_plan_by_) return true;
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
