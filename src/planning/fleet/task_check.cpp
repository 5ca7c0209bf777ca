#include "planning/fleet/task_check.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/camera_limits.h"
#include "planning/choose/leakage_limit.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/task/options.h"
#include "planning/task/rules.h"

namespace tideline::fleet {
namespace {

std::string sound_conflict(const FleetModel& model, const FleetTask& task) {
  if (task.frames.kind != FrameOrigin::Kind::kAddress && task.frames.kind != FrameOrigin::Kind::kCamera) return "";
  if (!model.features.has(Feature::kSound)) {
    if (task.frames.is_on_node() || !camera::is_sound_only(task.frames.text)) return "";
    return fmt::format("its frames are sound, so model '{}' needs a `config` with `input: {{type: sound, ...}}`", model.name);
  }
  // Each source has a microphone of its own.
  const double needed_hz = model.window_hz / std::ranges::min(task.sources, {}, &FleetSource::share).share;
  if (task.rate_hz >= needed_hz * (1 - limits::kWindowRateSlack)) return "";
  return fmt::format("model '{}' takes {:.6g} windows of sound a second: write `rate: {:.6g}/s`, or set a longer `hop`",
                     model.name, model.window_hz, needed_hz);
}

// A task of sound or readings has no images, so it leaves out the fleet's `pictures` sinks.
Status leave_out_image_sinks(const Fleet& fleet, FleetTask& task, bool may_add_sinks) {
  using answers::AnswerSink;
  const bool takes_sound = fleet.models[task.model].features.has(Feature::kSound);
  if (!takes_sound && !task.frames.has_readings()) return {};
  if (std::ranges::none_of(task.answers, &AnswerSink::wants_pictures)) return {};
  if (task.answers != inherited_sinks(fleet, task.name))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("it reads {}, so it has no images: remove `pictures` and `picture` from its sinks",
                             takes_sound ? "sound" : "sensors")};
  std::vector<AnswerSink> sinks = task.answers.items();
  std::erase_if(sinks, [](const AnswerSink& sink) { return sink.kind == AnswerSink::Kind::kPictures; });
  if (may_add_sinks)
    for (AnswerSink& sink : sinks) sink.picture = false;
  task.answers = SharedList(std::move(sinks));
  return {};
}

// Makes each source the first node that computes; kept_blocks() says how much.
Status follow_noise(const Fleet& fleet, FleetTask& task) {
  if (task.keep_on_source == 0) task.keeps_only_for_noise = true;
  task.keep_on_source = std::max(task.keep_on_source, 1U);
  task.allows_tiles = false;
  for (std::size_t i = 0; task.node && i < task.sources.size(); ++i)
    if (paths_of(fleet, task, i).empty())
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("the model's `noise` must be added at the source, but no link leads directly from '{}' to its `node`",
                      fleet.cluster.nodes[task.sources[i].node].name)};
  return {};
}

// Only the coordinator's dispatcher can hold a link, so it must decide about every frame that may cross one with a budget.
Status follow_monthly_budget(const Fleet& fleet, FleetTask& task) {
  const Link* const link = budgeted_link(fleet.cluster);
  if (link == nullptr) return {};
  const auto gateway = static_cast<std::size_t>(link->from), server = static_cast<std::size_t>(link->to);
  const auto refusal = [&](std::string_view what, std::string_view remedy) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the link to '{}' has a `monthly` budget, which cannot hold back {}: {}, or remove the budget",
                             fleet.cluster.nodes[server].name, what, remedy)};
  };
  if (fleet.cluster.result_to != "source") return refusal("results that stay on another node", "remove `result_to`");
  if (task.forced_tiling) return refusal("tiles", "remove `tiles`");
  if (runs_two_party(task)) return refusal("private inference", "remove `private`");
  if (!task.devices.empty()) return refusal("a multi-view group", "remove the task");
  if (task.node == server) return refusal("a task that is pinned there", "remove `node`");
  if (task.frames.is_on_node() && !task.node)
    return refusal("a source that a node reads", fmt::format("give its address under `frames`, pin the task with `node: {}`",
                                                             fleet.cluster.nodes[gateway].name));
  task.allows_tiles = false;
  return {};
}

Status settle_task(const Fleet& fleet, FleetTask& task, const FleetTask* second, bool may_add_sinks) {
  const FleetModel& model = fleet.models[task.model];
  Features features = features_of(fleet, task);
  if (second != nullptr) {
    const bool stays = second->sources.size() == 1 && second->node == second->sources.front().node;
    features = features | second_features(fleet.models[second->model].features, !stays);
  }
  TIDELINE_CHECK_OK(check_features(features));
  if (model.is_private != runs_two_party(task) || model.exit != task.exit)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("all tasks of model '{}' need {}, or none: list the model a second time in the fleet file",
                             model.name, model.exit != task.exit ? "the same --exit" : "--private")};
  for (const std::string& conflict : {min_accuracy_conflict(fleet, task), sound_conflict(model, task)})
    if (!conflict.empty()) return Error{ErrorCode::kInvalidArgument, conflict};
  if (task.max_loss) {
    if (!may_add_sinks)
      return Error{ErrorCode::kInvalidArgument, "--max-loss adds models, so write the task into the fleet file and reload"};
    if (!task.kept_layer.empty())
      return Error{ErrorCode::kInvalidArgument, "with --max-loss, a task's --keep-on-source takes `input` or a number"};
    if (model.is_live)
      return Error{ErrorCode::kInvalidArgument, "--max-loss is not supported for a model that reads standard input"};
    if (task.frames.is_on_node() && has_power_budget(fleet, task.sources.front().node))
      return Error{ErrorCode::kInvalidArgument,
                   "--max-loss checks a node's camera on that node, outside its `power_budget`: give the camera's address under "
                   "`frames`"};
    // Tiles would reserve the nodes that its lossy options need.
    task.allows_tiles = false;
  }
  TIDELINE_CHECK_OK(follow_monthly_budget(fleet, task));
  if (task.max_leakage) {
    // check_leakage_file() compares the file with the loaded model.
    TIDELINE_TRY(const CutLeakages measured,
                 read_leakage_of(nullptr, {.model = model.file, .config = model.config}, task.leakage_file));
    const std::span<const double> cuts(measured.by_cut);
    task.keep_on_source = std::max(
        task.keep_on_source, std::min(first_cut_within(cuts, *task.max_leakage), static_cast<std::uint32_t>(cuts.size() - 1)));
  }
  // The model of a submitted task is loaded already.
  if (!may_add_sinks) TIDELINE_CHECK_OK(resolve_layer_names(model, task));
  task.keep_through(model.feature_cut);
  task.has_image_gates = features.has(Feature::kImageGates);
  task.has_state = features.has(Feature::kState);
  task.frames.has_node_readings = features.has(Feature::kNodeCamera) && features.has(Feature::kSeries);
  task.window_hz = model.window_hz;
  if (features.has(Feature::kNoise)) TIDELINE_CHECK_OK(follow_noise(fleet, task));
  return leave_out_image_sinks(fleet, task, may_add_sinks);
}

Result<std::uint32_t> blocks_through_layer(const FleetModel& model, const std::string& layer) {
  const std::vector<std::string_view> names(model.block_names.begin(), model.block_names.end());
  const auto count = std::ranges::count(names, layer);
  if (count == 1) return static_cast<std::uint32_t>(std::ranges::find(names, layer) - names.begin() + 1);
  if (count > 1)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("several blocks of model '{}' are named '{}': give a number", model.name, printable(layer))};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("no block of model '{}' ends with '{}' (a cut of several tensors needs `profiles` of that width){}",
                           model.name, printable(layer), instead_of(layer, names))};
}

}  // namespace

Status resolve_layer_names(const FleetModel& model, FleetTask& task) {
  if (!task.kept_layer.empty()) {
    TIDELINE_TRY(const std::uint32_t blocks, blocks_through_layer(model, task.kept_layer));
    task.keep_on_source = std::max(task.keep_on_source, blocks);
  }
  for (const std::string& layer : task.allowed_layers) {
    TIDELINE_TRY(const std::uint32_t blocks, blocks_through_layer(model, layer));
    if (std::ranges::count(task.allowed_cuts, blocks) == 0) task.allowed_cuts.push_back(blocks);
  }
  std::ranges::sort(task.allowed_cuts);
  task.kept_layer.clear();
  task.allowed_layers.clear();
  return {};
}

Features features_of(const Fleet& fleet, const FleetTask& task) {
  using enum Feature;
  using Kind = FrameOrigin::Kind;
  const Kind frames = task.frames.kind;
  const auto is_device = [&](const FleetSource& source) { return fleet.cluster.nodes[source.node].tier == Tier::kDevice; };
  Features features = fleet.models[task.model].features;
  features.set(kFleetTask).set(kThen, task.then.has_value());
  features.set(kTiles, task.forced_tiling.has_value()).set(kCodec, task.codec != "raw").set(kDevices, !task.devices.empty());
  features.set(kLeakageLimit, task.max_leakage.has_value()).set(kPrivate, runs_two_party(task));
  features.set(kMaxLoss, task.max_loss.has_value());
  features.set(kExit, !task.exit.empty()).set(kPin, task.node.has_value()).set(kVia, task.via && !task.via->empty());
  features.set(kKeepOnSource, task.keep_on_source > 0 && !task.max_leakage).set(kMinAccuracy, task.min_accuracy.has_value());
  features.set(kResultElsewhere, fleet.cluster.result_to != "source").set(kResultNowhere, fleet.cluster.result_to == "nowhere");
  features.set(kNodeCamera, frames == Kind::kCamera)
      .set(kMixedSources, frames == Kind::kListen)
      .set(kCrops, frames == Kind::kCrops);
  features.set(kSoundSource, frames == Kind::kAddress && features.has(kSound)).set(kHwaccel, !task.frames.hwaccel.empty());
  features.set(kSeveralSources, task.sources.size() > 1)
      .set(kDividedFeed, task.sources.size() > 1 && frames != Kind::kModel && !task.frames.is_on_node());
  features.set(kCameraVideo, task.frames.video_bytes_per_s > 0 || task.frames.key_frame_bytes > 0);
  return features.set(kDeviceSource, std::ranges::any_of(task.sources, is_device));
}

std::string conflict_with(const Fleet& fleet, const FleetTask& task, Feature feature) {
  for (const Conflict& conflict : conflicts_of(features_of(fleet, task).set(feature)))
    if (conflict.rule->subject == feature) return respelled(conflict.error().message, kAtFleet);
  return "";
}

Status check_monthly_budget(const Fleet& fleet) {
  for (FleetTask task : fleet.tasks)
    if (const Status fits = follow_monthly_budget(fleet, task); !fits)
      return with_context(fits.error(), fmt::format("task '{}'", task.name));
  return {};
}

Status settle_tasks(const Fleet& fleet, std::span<FleetTask> tasks, bool may_add_sinks) {
  ErrorList errors;
  for (std::size_t i = 0; i < tasks.size(); ++i)
    if (const Status fits = settle_task(fleet, tasks[i], tasks[i].then ? &tasks[i + 1] : nullptr, may_add_sinks); !fits)
      errors.add(Error{ErrorCode::kInvalidArgument,
                       fmt::format("task '{}': {}", tasks[i].name, respelled(fits.error().message, kAtFleet))});
  return errors.status();
}

}  // namespace tideline::fleet
