#include "control/coordinator/group_cameras.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/stream_sinks.h"
#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "runtime/multiview/group_program.h"
#include "runtime/multiview/moments.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline::fleet {
namespace {

// Between attempts to reach a group of which no device answers.
constexpr std::chrono::milliseconds kReachDelay{500}, kReachDelayMax{4'000};
// A device that is missing costs one answer so much of its deadline.
constexpr double kPatiencePart = 0.5;

Nanos patience_for(const FleetTask& task) { return std::chrono::duration_cast<Nanos>(task.deadline) + kGrace; }

}  // namespace

GroupCameras::GroupCameras(Setup setup, std::shared_ptr<GroupNews> news, const Sha256& id)
    : setup_(std::move(setup)), node_(setup_.task.sources.front().node), id_(id), news_(std::move(news)) {}

Result<std::shared_ptr<GroupCameras>> GroupCameras::make(Setup setup) {
  TIDELINE_TRY(const LoadedModel output, load_group_output(*setup.group.model, setup.group.config, {}));
  // Only the fleet's default sinks get here with this setting, and other tasks may use it.
  for (const answers::AnswerSink& sink : setup.task.answers)
    if (sink.wants_pictures())
      log(LogLevel::kWarning, fmt::format("task '{}': the sink {} gets no images, because a group's images stay on its devices",
                                          setup.task.name, answers::shown(sink)));
  auto news = std::make_shared<GroupNews>(GroupNews::Setup{.task = setup.task,
                                                           .model = *setup.group.model,
                                                           .behind = setup.behind,
                                                           .inputs = setup.inputs,
                                                           .cluster = *setup.cluster,
                                                           .sink = setup.sink},
                                          output);
  TIDELINE_TRY(const Sha256 id, setup.streams.listen({.task = setup.task.name,
                                                      .node = setup.task.sources.front().node,
                                                      .format = write_result_format(news->format()),
                                                      .is_model_unchanged = setup.is_model_unchanged},
                                                     news));
  return std::shared_ptr<GroupCameras>(new GroupCameras(std::move(setup), std::move(news), id));
}

GroupCameras::~GroupCameras() {
  const std::lock_guard deploying(deploying_);
  stop_asking();
}

GroupChoice GroupCameras::choice() const {
  const FleetTask& task = setup_.task;
  GroupChoice choice;
  for (const std::size_t device : task.devices) choice.devices.push_back(setup_.cluster->nodes[device].name);
  choice.cameras.assign(task.devices.size(), task.frames.text);
  choice.patience = std::min(choice.patience, std::chrono::duration_cast<Nanos>(kPatiencePart * task.deadline));
  return choice;
}

Status GroupCameras::deploy(std::size_t /*source*/, const CameraRoutes& routes, const Cluster& cluster,
                            const CancelToken& cancel) {
  Cluster seen = cluster;
  seen.source = static_cast<NodeId>(node_);
  const std::lock_guard deploying(deploying_);
  Status kept_up = keep_up(routes.plan, routes.shares, seen, cancel);
  is_kept_up_ = kept_up.has_value();
  stop_asking();
  // Only the node can publish to its sinks.
  if (kept_up || cancel.cancelled() || !setup_.task.node_sinks.empty()) return kept_up;
  // A refusal lasts, but a node that is offline may soon be back.
  is_passing_ = is_offline(kept_up.error());
  log(LogLevel::kInfo,
      fmt::format("task '{}': the coordinator queries its devices directly: {}", setup_.task.name, kept_up.error().message));
  setup_.streams.rest(node_, id_);
  GroupChoice chosen = choice();
  chosen.behind = GroupChoice::Behind{.model = &setup_.behind, .plan = routes.plan, .shares = routes.shares};
  const CancelToken stop;
  {
    const std::lock_guard lock(mutex_);
    stop_ = stop;
  }
  try {
    thread_ = std::thread([this, chosen = std::move(chosen), seen = std::move(seen), stop] { work(chosen, seen, stop); });
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start a thread for a group of devices: {}", error.what())};
  }
  return {};
}

Status GroupCameras::keep_up(const Plan& plan, const NodeShares& shares, const Cluster& seen, const CancelToken& cancel) {
  const FleetTask& task = setup_.task;
  const GroupChoice chosen = choice();
  ClusterClient client(setup_.transport, seen);
  TIDELINE_TRY(const Plan complete, complete_plan(plan, seen));
  const GroupProgram program{.model = *setup_.group.model,
                             .behind = setup_.behind,
                             .plan = complete,
                             .shares = shares,
                             .cluster = seen,
                             .devices = chosen.devices,
                             .brings = GroupProgram::Brings::kOneMoment,
                             .patience = chosen.patience};
  TIDELINE_TRY(PlanParts parts, push_group(client, program, {.cancel = cancel}));
  wire::StartStream stream{.id = id_, .task = task.name, .camera = task.frames.text};
  stream.interval_us = static_cast<std::uint64_t>(std::max(1.0, 1e6 / task.rate_hz));
  stream.patience_us =
      static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(patience_for(task)).count());
  stream.moment_age_ms =
      static_cast<std::uint32_t>(std::chrono::duration_cast<std::chrono::milliseconds>(chosen.age_max).count());
  const std::string format = add_node_sinks(task, news_->format(), stream);
  std::vector<std::span<const std::byte>> payload;
  if (!format.empty()) payload.push_back(std::as_bytes(std::span(format)));
  news_->set_kept_by_node(true);
  stream.parts = std::move(parts.parts);
  stream.roots = std::move(parts.roots);
  stream.outputs = std::move(parts.outputs);
  stream.endings = std::move(parts.endings);
  Status started = setup_.streams.start(node_, client, stream, payload, cancel);
  if (!started) news_->set_kept_by_node(false);
  return started;
}

void GroupCameras::stop_asking() {
  {
    const std::lock_guard lock(mutex_);
    stop_.cancel();
  }
  if (thread_.joinable()) thread_.join();
}

void GroupCameras::rest() {
  {
    const std::lock_guard lock(mutex_);
    stop_.cancel();
  }
  news_->set_kept_by_node(false);
  setup_.streams.rest(node_, id_);
}

void GroupCameras::end() {
  rest();
  setup_.streams.retire(node_, id_);
}

void GroupCameras::work(const GroupChoice& choice, const Cluster& cluster, const CancelToken& stop) {
  Backoff backoff(kReachDelay, kReachDelayMax);
  do {
    guarded("querying a group of devices", [&] {
      if (const Status ended = query_devices(choice, cluster, stop); !ended && !stop.cancelled()) news_->is_away(ended.error());
    });
  } while (!stop.wait_for(backoff.next()));
}

Status GroupCameras::query_devices(const GroupChoice& choice, const Cluster& cluster, const CancelToken& stop) {
  TaskHost host(setup_.behind, setup_.transport, {});
  TIDELINE_CHECK_OK(host.apply({GroupRoute{&*setup_.group.model, &choice}}, cluster, {.cancel = stop}));
  PipelineOptions options{.source = nullptr,
                          .executor = host.open_stream(),
                          .timeout = patience_for(setup_.task),
                          .cancel = stop,
                          .is_sequential = true};
  options.source = camera_moments(choice, setup_.task.rate_hz);
  const auto publish = [&](Completion& done) -> Status {
    if (!done.response) {
      news_->is_away(done.response.error());
      return {};
    }
    // A failure is counted by the task.
    (void)news_->answered({.number = questions_++}, *done.response, done.latency());
    if (is_passing_) news_->has_lost();
    return {};
  };
  const PipelineEnd end = run_pipeline(std::move(options), publish, OnFailure::kContinue);
  return end.error ? Status(*end.error) : Status();
}

}  // namespace tideline::fleet
