#include "control/coordinator/tasks/task_io.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/group_cameras.h"
#include "control/coordinator/node_cameras.h"
#include "control/coordinator/retired_results.h"
#include "control/coordinator/site_edit.h"
#include "control/coordinator/state_keys.h"
#include "control/tasks/fleet_models.h"
#include "control/tasks/posted_frames.h"
#include "planning/fleet/site_schedule.h"
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {
namespace {

// The time for nodes to learn that their cameras are no longer wanted.
constexpr std::chrono::seconds kCameraStopTime{5};

void count_use(UseTally& use, const RunAnswer& answer) {
  const auto cluster = use.cluster();
  add_use(*cluster, answer, [&](bool is_link, std::size_t index, double amount) {
    use.add(is_link ? link_name(*cluster, index) : cluster->nodes[index].name, amount);
  });
}

void count_use(UseTally& use, const TilingDetails& tiling) {
  const auto cluster = use.cluster();
  for (const TilingDetails::Transfer& sent : tiling.transfers) {
    // A stored result may be older than the cluster file.
    const std::size_t link = link_between(*cluster, node_index(*cluster, sent.from), node_index(*cluster, sent.to));
    if (link != SitePath::kNoLink) use.add(link_name(*cluster, link), static_cast<double>(sent.sent_bytes));
  }
}

void count_run(TaskTally& tally, const RunAnswer& answer) {
  if (answer.stages.empty() || answer.origin.is_repeated) return;
  RunTotals run{.count = 1};
  const StageReport* farthest = &answer.stages.front();
  for (const StageReport& stage : answer.stages) {
    run.add({0, stage.compute, stage.send});
    if (&*std::ranges::find(answer.stages, stage.node, &StageReport::node) == &stage) farthest = &stage;
  }
  tally.ran(farthest->node, run);
  tally.took(answer.route);
}

Status check_inputs(const Fleet& fleet, const FleetTask& task, const HeldModel& model) {
  if (task.devices.empty() && model.group != nullptr) return lacks_devices(fleet, task);
  TIDELINE_CHECK_OK(check_leakage_file(fleet, task, *model.inputs.loaded));
  return check_task_inputs(fleet, task, *model.inputs.loaded);
}

}  // namespace

TaskIo::TaskIo(const WantedFleet& wanted, const FleetCosts& costs, const SiteHealth& health, Transport& transport)
    : wanted_(wanted),
      costs_(costs),
      health_(health),
      clients_(transport),
      feeds_(wanted.fleet().tasks, wanted.setup().http, wanted.fleet().folder, wanted.setup().input_folder) {}

Status TaskIo::open(const StoredFleet& stored, Accounts accounts) {
  const CoordinatorSetup& setup = wanted_.setup();
  const bool is_same_file = stored.file_sha256 == setup.file_sha256;
  owner_ = stored.owner;
  if (owner_.empty()) owner_ = setup.leadership ? setup.leadership->owner : new_owner(setup.state_file);
  const auto term = std::make_shared<FleetTerm>(owner_, setup.leadership);
  const answers::OutletOptions outlet{.is_same_config = is_same_file,
                                      .may_send = [term] { return term->may_publish(); },
                                      .accounts = std::move(accounts),
                                      .owed_leaves = setup.leadership ? setup.leadership->owed_leaves : nullptr};
  TIDELINE_TRY(publisher_, open_publisher(setup.fleet, setup.spool_prefix, setup.watcher, outlet));
  for (const auto& model : wanted_.models()) model->inputs.publisher = publisher_;
  use_ = std::make_shared<UseTally>(stored.used);
  use_->set_cluster(wanted_.cluster());
  SiteStreams::Watermarks watermarks{.published = [publisher = publisher_] { return publisher->published(); },
                                     .secured = [publisher = publisher_] { return publisher->secured(); }};
  if (setup.leadership)
    watermarks.progress_of = [publisher = publisher_](const std::string& task) { return publisher->progress_of(task); };
  streams_ = std::make_unique<SiteStreams>(clients_, wanted_.cluster(), owner_, stored, std::move(watermarks), term);
  for (const FleetModel& model : setup.fleet.models)
    is_model_unchanged_.push_back(is_same_file && is_older_than_state(model, setup.state_file));
  return {};
}

void TaskIo::begin_streams() {
  std::vector<std::string> names;
  std::map<std::string, std::pair<FleetTask, RequestSink>> by_name;
  for (const auto& task : wanted_.tasks()) {
    names.push_back(task->name());
    by_name[task->name()] = {task->task, sink_of(*task)};
  }
  auto listener_for = [by_name = std::move(by_name), cluster = std::make_shared<const Cluster>(wanted_.cluster()),
                       publisher = publisher_](const SiteStreams::Retired& stream) {
    const auto& [task, sink] = by_name.at(stream.task);
    return retired_results(stream, task, cluster->nodes[stream.node].name, publisher, sink);
  };
  streams_->begin(names, std::move(listener_for), wanted_.setup().withheld_tasks);
}

void TaskIo::follow_edit(bool has_new_cluster) {
  is_model_unchanged_.assign(wanted_.models().size(), false);
  if (!has_new_cluster) return;
  use_->set_cluster(wanted_.cluster());
  streams_->set_cluster(wanted_.cluster());
}

std::vector<std::string> TaskIo::close(bool is_taken_down) {
  if (streams_ && is_taken_down) {
    streams_->wait_until_heard(deadline_in(kCameraStopTime));
    for (const std::string& warning : streams_->unstopped()) log(LogLevel::kWarning, warning);
  }
  if (streams_) streams_->stop();
  std::vector<std::string> summary;
  if (publisher_) summary = publisher_->finish();
  feeds_.kept().pause(publisher_ ? publisher_->secured() : 0);
  return summary;
}

void TaskIo::expect_posts(const std::vector<ListedTask>& coming, const HeldModels& models) {
  std::vector<ExpectedTask> expected;
  for (const auto& task : wanted_.tasks())
    if (!task->is_removed || task->io.feed) expected.push_back({&task->task, wanted_.model_of(task->task)->inputs.loaded});
  for (const ListedTask& listed : coming)
    if (!listed.is_removed && listed.unfit.empty()) expected.push_back({&listed.task, models[listed.task.model]->inputs.loaded});
  feeds_.expect_posts(expected);
}

Status TaskIo::open_input(ManagedTask& task) {
  if (const auto& host_of = wanted_.setup().host_of) {
    task.io.cameras = host_of(task.task, sink_of(task));
    return {};
  }
  const HeldModel& model = *wanted_.model_of(task.task);
  TIDELINE_CHECK_OK(check_inputs(wanted_.fleet(), task.task, model));
  if (task.task.frames.is_on_node()) {
    TIDELINE_TRY(task.io.cameras, open_cameras(task));
    return {};
  }
  TIDELINE_TRY(auto feed, feeds_.feed_of(task.task, model.inputs));
  task.io.feed = feeds_.adopt(task.name(), std::move(feed));
  return {};
}

void TaskIo::queue_readings(const ManagedTask& task) {
  if (task.task.frames.kind != FrameOrigin::Kind::kReadings) return;
  if (auto* const feed = dynamic_cast<StoredFeed*>(task.io.feed.get()); feed != nullptr && !feed->is_paced())
    feed->start_reading();
}

Result<std::shared_ptr<TaskCameras>> TaskIo::open_cameras(const ManagedTask& managed) {
  const FleetTask& task = managed.task;
  const HeldModel& model = *wanted_.model_of(task);
  const auto cluster = std::make_shared<const Cluster>(wanted_.cluster());
  std::shared_ptr<TaskCameras> cameras;
  if (!task.devices.empty()) {
    if (model.group == nullptr || model.group->model->devices.size() != task.devices.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("no task in the fleet file uses model '{}' with {} devices",
                                                            wanted_.fleet().models[task.model].name, task.devices.size())};
    TIDELINE_TRY(cameras, GroupCameras::make({.task = task,
                                              .is_model_unchanged = is_model_unchanged_[task.model],
                                              .group = *model.group,
                                              .behind = *model.inputs.loaded,
                                              .inputs = model.inputs,
                                              .transport = clients_.transport(),
                                              .cluster = cluster,
                                              .streams = *streams_,
                                              .sink = sink_of(managed)}));
    return cameras;
  }
  TIDELINE_TRY(cameras, NodeCameras::make({.task = task,
                                           .is_model_unchanged = is_model_unchanged_[task.model],
                                           .loaded = *model.inputs.loaded,
                                           .inputs = model.inputs,
                                           .clients = clients_,
                                           .cluster = cluster,
                                           .streams = *streams_,
                                           .sink = sink_of(managed),
                                           .in_flight_max = in_flight_max_of(wanted_.fleet(), costs_.profiles()),
                                           .owner = owner_}));
  return cameras;
}

Result<std::shared_ptr<FrameFeed>> TaskIo::prepare_input(const Fleet& fleet, const FleetTask& task, const HeldModel& model) {
  if (!task.devices.empty() || wanted_.setup().host_of) return std::shared_ptr<FrameFeed>();
  TIDELINE_CHECK_OK(check_inputs(fleet, task, model));
  if (!task.frames.is_on_node()) return feeds_.feed_of(task, model.inputs);
  TIDELINE_CHECK_OK(NodeCameras::check(task, *model.inputs.loaded));
  return std::shared_ptr<FrameFeed>();
}

void TaskIo::pause_input(ManagedTask& task) const {
  using Kind = FrameOrigin::Kind;
  TaskEndpoints& io = task.io;
  // A node that only the coordinator cannot reach continues by itself, and stores its results.
  const auto is_dead = [&](const FleetSource& source) { return health_.seen().dead.contains(source.node); };
  if (io.cameras && !io.is_paused && !(io.cameras->go_on_alone() && std::ranges::any_of(task.task.sources, is_dead))) {
    io.cameras->rest();
    io.is_paused = true;
  }
  const Kind kind = task.task.frames.kind;
  if (auto* const posted = dynamic_cast<PostedFrames*>(io.feed.get())) posted->refuse();
  auto* const queue = dynamic_cast<QueueFeed*>(io.feed.get());
  if (queue != nullptr && (!queue->is_paced() || kind == Kind::kCommand)) queue->set_unread();
  // A queue keeps filling, and a video continues where it was. Standard input cannot be opened again, and an HTTP client must
  // learn why it gets no result.
  const bool is_kept = !task.is_removed && (queue != nullptr || reads_whole_video(task.task));
  if (kind != Kind::kModel && kind != Kind::kListen && !is_kept) io.feed.reset();
}

void TaskIo::end_cameras(ManagedTask& task) {
  if (task.io.cameras) task.io.cameras->end();
  task.io.is_paused = true;
}

void TaskIo::commit_inputs() {
  std::set<std::string> fed;
  for (const auto& task : wanted_.tasks())
    if (task->io.feed) fed.insert(task->name());
  feeds_.keep_only(fed);
  expect_posts({}, {});
  feeds_.kept().tick(publisher_->secured());
}

RequestSink TaskIo::sink_of(const ManagedTask& task) const {
  const ExecutionOptions& options = wanted_.setup().execution;
  const std::shared_ptr<TaskTally> tally = task.io.tally;
  const std::shared_ptr<TaskTraffic> traffic = task.io.traffic;
  RequestSink sink;
  *task.io.deadline = task.task.deadline;
  sink.answered = [own = task.task, deadline = task.io.deadline, tally, traffic, use = use_, times = health_.result_times(),
                   model = wanted_.model_of(task.task),
                   observer = options.on_result](Millis latency, const RunAnswer& answer, bool is_right) {
    tally->answered(latency, deadline->load(), is_right);
    traffic->answered(latency, deadline->load(), answer);
    times->note(answer.stages);
    times->note(answer.overtaken);
    count_use(*use, answer);
    count_run(*tally, answer);
    if (observer) observer(own, latency, answer);
  };
  sink.failed = [tally, traffic](const Error& error) {
    tally->failed(error);
    if (error.code == ErrorCode::kDeadlineExceeded) traffic->timed_out();
  };
  sink.dropped = [tally](std::uint64_t count) { tally->dropped(count); };
  sink.sent_tiles = [use = use_](const TilingDetails& tiling) { count_use(*use, tiling); };
  sink.fell_short = [traffic] { traffic->timed_out(); };
  if (options.fails_over)
    sink.retried = [tally, traffic](const Error& error) {
      tally->retried(error);
      if (error.code == ErrorCode::kDeadlineExceeded) traffic->timed_out();
    };
  return sink;
}

}  // namespace tideline::fleet
