// The rows of options.h.
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <limits>
#include <type_traits>

#include <fmt/format.h>

#include "core/base/device.h"
#include "core/base/limits.h"
#include "core/base/quantities.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/codec/codec.h"
#include "core/codec/video.h"
#include "core/endpoints/hwaccel.h"
#include "core/endpoints/timeouts.h"
#include "planning/choose/tiled_choice.h"
#include "planning/plan/tiling.h"
#include "planning/task/options.h"

namespace tideline {
namespace {

using Spec = TaskSpec&;
using Text = const std::string&;
using Rows = std::vector<TaskOption>;

constexpr unsigned kServices = kAtServe | kAtDetector | kAtLibrary;
constexpr unsigned kSingle = kAtRun | kServices;
// A detector falls back to its own process, and Frigate takes only boxes.
constexpr unsigned kButDetector = kAtRun | kAtServe | kAtLibrary;
constexpr unsigned kTask = kAtFleet | kAtResource;
constexpr unsigned kSecondTask = kAtThen | kAtResource;

bool is_admitted(const TaskSpec& spec) { return (spec.entry & (kAtWatch | kAtFleet)) != 0; }

Error bad_value(std::string_view expected, Text text) {
  return {ErrorCode::kInvalidArgument, fmt::format("expected {}, found '{}'", expected, printable(text))};
}

Status store(std::string& target, Text text) {
  target = text;
  return {};
}

Status store(std::vector<std::string>& target, Text text) { return store(target.emplace_back(), text); }

Status store(bool& target, Text text) {
  target = text == "true";
  return target || text == "false" ? Status() : bad_value("true or false", text);
}

template <class Target, class Value>
Status store(Target& target, Result<Value> value) {
  TIDELINE_TRY(target, std::move(value));
  return {};
}

template <class Number>
Result<Number> number_in(Text text, Number least = 0, Number most = std::numeric_limits<Number>::max()) {
  char* end = nullptr;
  const double value = std::strtod(text.c_str(), &end);
  constexpr bool kIsWhole = std::is_integral_v<Number>;
  if (!text.empty() && *end == '\0' && value >= least && value <= most && (!kIsWhole || value == std::floor(value)))
    return static_cast<Number>(value);
  return bad_value(fmt::format("a {}number from {} to {}", kIsWhole ? "whole " : "", least, most), text);
}

Result<Millis> above_zero(Result<Millis> time) {
  if (time && time->count() <= 0) return Error{ErrorCode::kInvalidArgument, "must be above 0"};
  return time;
}

Status set_limit(Spec spec, Objective objective, double value) {
  std::optional<double>& limit = spec.choice.question.limits.by[static_cast<std::size_t>(objective)];
  if (limit) return Error{ErrorCode::kInvalidArgument, fmt::format("there is a limit on {} already", to_string(objective))};
  limit = value;
  return {};
}

Status read_limit(Spec spec, Text text) {
  if (Limits alone; spec.entry == kAtFleet && !(add_limit(text, alone) && alone.leakage))
    return Error{ErrorCode::kInvalidArgument,
                 "expected leakage=0 to 1, such as leakage=0.5; a task's other limits are `deadline` and `min_accuracy`"};
  return add_limit(text, spec.choice.question.limits);
}

Status read_deadline(Spec spec, Text text) {
  TIDELINE_TRY(const Millis time, above_zero(parse_latency(text)));
  // In a fleet it also sets the timeout of requests.
  if (const Millis most = limits::kRequestDeadlineMax; is_admitted(spec) && time > most)
    return bad_value(fmt::format("at most {} s", most.count() / 1e3), text);
  return set_limit(spec, Objective::kLatency, time.count());
}

bool reads_as_number(Text text) {
  char* end = nullptr;
  (void)std::strtod(text.c_str(), &end);
  return *end == '\0';
}

// A fleet is read without its models, so there a name counts as one block until they are loaded.
Status read_kept_blocks(Spec spec, Text text) {
  if (spec.entry != kAtFleet) return store(spec.choice.keep_on_source, text);
  if (text != "input" && !reads_as_number(text)) spec.choice.keep_on_source = text;
  return store(spec.choice.question.keep_on_source,
               number_in<std::uint32_t>(reads_as_number(text) ? text : "1", 0, limits::kInstanceLayersMax));
}

// Whatever reads as a number must be a block's; names are looked up once the model is loaded.
Status read_cut(std::vector<std::string>& cuts, Text text) {
  if (!reads_as_number(text)) return store(cuts, text);
  TIDELINE_TRY(const std::uint32_t block, number_in<std::uint32_t>(text));
  return store(cuts, std::to_string(block));
}

Status read_tolerance(Spec spec, Text text) {
  const auto share = number_in(text, 0.0, 1e9);
  return share ? store(spec.choice.question.tolerance, share)
               : bad_value("a fraction of the largest output value, as in 0.01", text);
}

// Elsewhere, choose_plan() checks it.
Status read_tiles(Spec spec, Text text) {
  if (is_admitted(spec) && text != "auto" && text != "off" && !tiling_named(text) && !parse_tile_grid(text))
    return bad_value(
        fmt::format("auto, off, strips, neurons, strips+neurons or ROWSxCOLUMNS, each 1 to {}, as in 3x4", kTileGridMax), text);
  return store(spec.choice.tiles, text);
}

Status read_drop(Spec spec, Text text) {
  constexpr std::array<std::string_view, 3> kRules{"none", "oldest", "newest"};
  if (std::ranges::count(kRules, text) > 0) return store(spec.drop, text);
  Error error = bad_value("none, oldest or newest", text);
  if (const std::string_view near = nearest(text, kRules); !near.empty())
    error.message += fmt::format("; did you mean '{}'?", near);
  return error;
}

Status read_rate(Spec spec, Text text) {
  if (spec.entry == kAtFleet)
    return store(spec.choice.rate_per_s, parse_frequency(text, limits::kFleetRateMin, limits::kFleetRateMax));
  return store(spec.choice.rate_per_s, parse_frequency(text, limits::kStreamRateMin, limits::kStreamRateMax));
}

Status read_max_loss(Spec spec, Text text) {
  const auto percent = number_in(text.ends_with('%') ? text.substr(0, text.size() - 1) : "", 0.0, 50.0);
  if (!percent || *percent == 0) return bad_value("a percentage above 0% and up to 50%, such as 3%", text);
  spec.choice.max_loss = *percent / 100;
  return {};
}

Status read_following(Spec spec, Text text) {
  spec.choice.may_follow = text == "on";
  return text == "on" || text == "off" ? Status() : bad_value("on or off", text);
}

Status read_exit_deadline(Spec spec, Text text) { return store(spec.exit_deadline, above_zero(parse_latency(text))); }

std::string codec_choices() {
  std::string text = "NAME,...:{";
  for (const NamedCodec& codec : codecs()) text += fmt::format("{},", codec.name);
  return text + "jpeg:QUALITY,h264:CRF,h264:qpN}";
}

using enum Feature;
using enum OptionForm;
constexpr bool kPrivateSafe = true;

// clang-format off
Rows placement_rows() {
  return {
      {"--plan", kSingle, kWord, "FILE", "Plan file from `tideline plan --plan-out` (default: plan now)",
       [](Spec spec, Text text) { return store(spec.choice.plan, text); }, kPlan},
      {"--profile", kSingle | kAtPlan, kPairs, "FILE",
       "Measured times: one *.profile.json for all nodes, or NODE=FILE (repeatable). By default each node profiles the model, "
       "and this host is profiled for nodes that cannot",
       [](Spec spec, Text text) { return store(spec.inputs.profiles, text); }, kNone, kCluster, false, "", "profiles"},
      {"--measure-here", kSingle | kAtPlan, kSwitch, "",
       "Do not contact the nodes: profile this host for nodes without a profile",
       [](Spec spec, Text text) { return store(spec.inputs.measures_here, text); }, kNone, kCluster},
      {"--profile-out", kAtRun | kAtLibrary | kAtPlan, kWord, "FILE",
       "Profile this host for nodes without a profile, and save the profile to this file",
       [](Spec spec, Text text) { return store(spec.inputs.profile_out, text); }, kNone, kCluster},
      {"--profile-time", kSingle | kAtPlan, kWord, "DURATION", "Approximate profiling time (default: 5s)",
       [](Spec spec, Text text) -> Status {
         TIDELINE_TRY(const Millis time, above_zero(parse_seconds(text)));
         spec.inputs.profile_seconds = time.count() / 1e3;
         return time <= std::chrono::hours(1) ? Status() : bad_value("at most 1h", text);
       }, kNone, kCluster},
      {"--planner", kSingle, kWord, "NAME", "Use only this planner (see `tideline plan --help-all`)",
       [](Spec spec, Text text) { return store(spec.choice.planner, text); }, kPlanner, kCluster},
      {"--cuts", kSingle | kAtPlan, kList, "LAYER,...",
       "Manual placement: the last layer of each node but the last, such as Conv_44. A number is the first block of the next "
       "node. With --private: the weights behind the cut are hidden",
       [](Spec spec, Text text) { return read_cut(spec.choice.cuts, text); }, kCuts, kCluster, kPrivateSafe},
      {"--exit", kButDetector | kAtPlan | kAtWatch | kTask, kWord, "NAME",
       "Stop at this early exit of model.yaml (an output name)",
       [](Spec spec, Text text) { return store(spec.choice.exit, text); }, kExit},
      {"--source", kSingle | kAtPlan | kAtTiles | kAtWatch, kWord, "NODE",
       "The node where requests start (default: `source` of the cluster file, else its first node; services prefer this host's)",
       [](Spec spec, Text text) { return store(spec.source, text); }, kNone, kCluster, kPrivateSafe},
      {"--result-to", kAtRun | kAtPlan, kWord, "NODE|source|nowhere",
       "Where to deliver the result: source, nowhere (only an acknowledgement returns) or a node, which stores it (tideline node "
       "--results DIR); default: as in the cluster file, else source",
       [](Spec spec, Text text) { return store(spec.choice.result_to, text); }, kNone, kCluster},
      {"--tiles", kSingle | kAtPlan | kAtWatch | kTask, kWord, "MODE",
       "Divide each image among the nodes (docs/guides/parallel.md): auto (the default: where notably faster, or nothing else "
       "fits), off, strips, a grid such as 3x3, neurons (fully connected layers), or strips+neurons",
       read_tiles, kTiles},
      {"--split", kSingle | kAtPlan, kSwitch, "", "Use the best split of the network, even if not splitting is better",
       [](Spec spec, Text text) { return store(spec.choice.split, text); }, kSplit, kCluster},
      {"--codec", kSingle | kAtPlan | kAtWatch | kTask | kAtThen, kList, codec_choices(),
       "Set the codecs manually (`tideline codec --list`): one for all hops up to the last block, or one per hop",
       [](Spec spec, Text text) -> Status {
         // Admission needs a profile of the codec.
         TIDELINE_CHECK_OK(names_scaled_video(text) && !is_admitted(spec) ? find_hop_codec(text) : find_codec(text));
         if (is_admitted(spec) && !spec.choice.codecs.empty()) return bad_value("no second codec", text);
         return store(spec.choice.codecs, text);
       }, kCodec, kCluster, false, "", "codecs"},
      {"--device", kSingle | kAtPlan | kAtWatch, kWord, "DEVICE",
       "What this machine computes on: cpu (the default), openvino[:CPU|GPU[.N]|NPU[.N]], webgpu or cuda[:N]; see `tideline "
       "devices`",
       [](Spec spec, Text text) -> Status {
         TIDELINE_TRY(const Device device, parse_device(text));
         return store(spec.device, to_string(device));
       }, kDevice},
      {"--adapt", kAtRun | kAtLibrary, kSwitch, "",
       "Move the split when nodes or links change, and retry failed requests on another route. A given plan or cut stays, and "
       "fails over to the source",
       [](Spec spec, Text text) { return store(spec.adapts, text); }, kAdapt, kCluster},
      {"--switch-interval", kSingle, kSetting, "DURATION",
       "With re-planning: the least time before a planned switch (default: 5s)",
       [](Spec spec, Text text) { return store(spec.switch_interval, parse_seconds(text)); }, kNone, kAdapt},
  };
}

Rows goal_rows() {
  return {
      {"--objective", kSingle | kAtPlan, kWord, "QUANTITY",
       "What to optimise: latency (the default), energy, period (the time between results of a stream), upload, accuracy",
       [](Spec spec, Text text) { return store(spec.choice.question.objective, parse_objective(text)); }, kObjective, kCluster},
      {"--tolerance", kServices | kAtPlan, kWord, "SHARE",
       "Error allowed for lossy codecs, as a fraction of the largest output value. Measures fp16, int8 and JPEG on the sample",
       read_tolerance, kTolerance, kCluster},
      {"--tolerance", kAtRun, kWord, "SHARE",
       "Error allowed, as a fraction of the largest output value: for --verify (default: rounding error), or else for the "
       "lossy codecs that a plan may choose", read_tolerance, kNone, kNone, kPrivateSafe},
      {"--limit", kSingle | kAtPlan | kAtWatch | kAtFleet, kPairs, "LIMIT",
       "Constraint on the plan (repeatable): latency=200ms, energy=0.5J, period=50ms, upload=20kB, accuracy=0.85, leakage=0.5, "
       "memory",
       read_limit, kLimit, kNone, false, "", "limits"},
      {"--leakage-file", kSingle | kAtPlan | kAtWatch | kAtFleet, kWord, "FILE",
       "For --limit leakage: the file that `tideline privacy` wrote (default: NAME.leakage.json beside the model)",
       [](Spec spec, Text text) { return store(spec.choice.question.limits.leakage_file, text); }, kNone, kCluster},
      {"--min-accuracy", kSingle | kAtPlan | kAtWatch | kTask | kAtThen, kSetting, "SHARE",
       "Allow the variants of model.yaml with at least this accuracy; with re-planning, only while the full model is too slow",
       [](Spec spec, Text text) -> Status {
         TIDELINE_TRY(const double accuracy, number_in(text, 0.0, 1.0));
         return set_limit(spec, Objective::kAccuracy, accuracy);
       }, kMinAccuracy},
      {"--max-loss", kSingle | kAtPlan | kAtWatch | kTask, kWord, "PERCENT",
       "Agreement with the original model that may be lost, such as 3%. Uses int8, a cascade, following by optical flow, "
       "video, JPEG and a bottleneck, as far as they help and stay within it on your inputs (docs/guides/less-work.md)",
       read_max_loss, kMaxLoss},
      {"--following", kAtRun | kAtLibrary | kAtPlan | kAtWatch | kTask, kWord, "MODE:{on,off}",
       "With an accuracy budget: whether a detector's boxes may be moved by optical flow between runs of the model (default: on)",
       read_following, kNone, kMaxLoss},
      {"--deadline", kServices, kSetting, "DURATION", "Latency that plans should meet, such as 100ms",
       read_deadline, kLatency, kCluster},
      {"--deadline", kAtWatch | kTask | kAtThen, kSetting, "DURATION", "Latency that admission must guarantee, such as 100ms",
       read_deadline, kLatency, kNone, kPrivateSafe},
      {"--deadline", kAtRun, kSetting, "DURATION",
       "Latency limit per request, such as 200ms. Each request takes the most accurate exit of model.yaml that is predicted to "
       "meet it on the current links", read_exit_deadline, kExitDeadline, kCluster, false, "--exit-deadline"},
      {"--exit-deadline", kAtServe | kAtLibrary, kSetting, "DURATION",
       "Each request takes the most accurate exit of model.yaml that is predicted to finish within this time",
       read_exit_deadline, kExitDeadline, kCluster},
      {"--rate", kServices | kAtPlan, kWord, "RATE", "Expected request rate, such as 5/s. Reserves nothing", read_rate,
       kPlannedRate, kCluster},
      {"--keep-on-source", kSingle | kAtPlan | kAtWatch | kTask | kAtThen, kWord, "BLOCKS",
       "Keep the input on the source: `input` keeps all blocks through the first layer with learned weights; a number of "
       "blocks or the name of the last one can keep more. An early cut can be inverted to recover the input; see --limit leakage",
       read_kept_blocks, kKeepOnSource, kCluster},
      {"--private", kButDetector | kAtPlan | kAtWatch | kTask, kSwitch, "",
       "Two-party inference: the server does not see the input, nor the device the weights behind the cut. Assumes semi-honest "
       "parties and an independent dealer (docs/guides/privacy.md)",
       [](Spec spec, Text text) { return store(spec.is_private, text); }, kPrivate, kCluster, kPrivateSafe},
      {"--server", kButDetector | kAtPlan | kAtWatch | kTask, kWord, "NODE",
       "With --private: the node with the weights (default: the only one beside source and dealer)",
       [](Spec spec, Text text) { return store(spec.server, text); }, kNone, kPrivate, kPrivateSafe},
      {"--dealer", kButDetector | kAtPlan | kAtWatch | kTask, kWord, "NODE",
       "With --private: the node that deals the randomness (default: dealer)",
       [](Spec spec, Text text) { return store(spec.dealer, text); }, kNone, kPrivate, kPrivateSafe},
  };
}

Rows request_rows() {
  return {
      {"--timeout", kButDetector | kAtTiles, kSetting, "DURATION", "Timeout per request (default: 30s)",
       [](Spec spec, Text text) { return store(spec.timeout, above_zero(parse_seconds(text))); }, kNone, kNone, kPrivateSafe},
      {"--in-flight", kAtRun, kWord, "K",
       "Maximum number of requests in flight, so that nodes compute in parallel (default: 1, or as many as --rate needs)",
       [](Spec spec, Text text) { return store(spec.in_flight, number_in<std::uint32_t>(text, 1, limits::kStreamInFlightMax)); },
       kNone, kNone, kPrivateSafe},
      {"--rate", kAtRun | kAtTiles | kTask | kAtThen, kWord, "RATE",
       "Source frame rate, such as 5 or 30/min (default: as fast as frames are processed)", read_rate, kNone, kNone,
       kPrivateSafe},
      {"--camera-timeout", kAtRun | kAtTiles | kAtWatch, kSetting, "DURATION",
       "Timeout for a camera that sends no usable frame (default: 10s)",
       [](Spec spec, Text text) { return store(spec.camera_timeout, camera::parse_timeout(text)); }, kNone, kNone, kPrivateSafe},
      {"--hwaccel", kAtRun | kAtTiles | kAtWatch, kSetting, "KIND[:DEVICE]",
       "Decode video in hardware: vaapi, cuda, drm, vdpau or vulkan",
       [](Spec spec, Text text) -> Status {
         TIDELINE_CHECK_OK(camera::parse_hwaccel(text));
         return store(spec.hwaccel, text);
       }, kHwaccel, kNone, kPrivateSafe},
      {"--drop", kAtRun | kAtWatch | kAtTiles | kTask, kWord, "RULE:{none,oldest,newest}",
       "Which frames to drop when the source is too fast: none (frames wait), oldest (keep the latest) or newest (keep the "
       "queue). Default: frames wait. A video file with a rate plays in real time, unless `none` is given",
       read_drop, kNone, kNone, kPrivateSafe},
  };
}

Rows result_rows() {
  constexpr unsigned kPublishers = kAtRun | kAtLibrary | kAtTiles | kAtWatch | kTask;
  constexpr unsigned kCascades = kButDetector | kAtWatch;
  return {
      {"--events", kPublishers | kAtServe, kRepeated, "SINK",
       "Publish each result as a JSON event to this sink (repeatable): a file, - for standard output, mqtt://HOST:PORT/TOPIC, "
       "http://.., or a sink as in fleet.yaml, such as '{pictures: seen, classes: [person]}'",
       [](Spec spec, Text text) { return store(spec.events, text); }, kEvents, kNone, kPrivateSafe, "--answers"},
      {"--zone", kPublishers, kRepeated, "NAME=X,Y,..",
       "A polygon in the image, with coordinates from 0 to 1 (repeatable): drive=0,0.5,1,0.5,1,1. Sinks with `visits: true` get "
       "an event when an object enters or leaves it. Append ,min_stay=5s to ignore shorter stays",
       [](Spec spec, Text text) { return store(spec.zones, text); }, kNone, kEvents, kPrivateSafe, "", "zones"},
      {"--then", kCascades | kTask, kWord, "MODEL",
       "Run this second model on the crop of each box, on the same machines; each box then carries its result",
       [](Spec spec, Text text) { return store(spec.then.model, text); }, kThen, kNone, kPrivateSafe},
      {"--then-config", kCascades, kWord, "FILE", "model.yaml of --then (default: NAME.yaml beside NAME.onnx, or else inferred)",
       [](Spec spec, Text text) { return store(spec.then.config, text); }, kNone, kThen, kPrivateSafe},
      {"--then-classes", kCascades | kSecondTask, kList, "NAME,...",
       "Only boxes with these labels or class numbers (default: all)",
       [](Spec spec, Text text) { return store(spec.then.crops.classes, text); }, kNone, kThen, kPrivateSafe},
      {"--then-score", kCascades | kSecondTask, kWord, "SCORE", "Only boxes with at least this score",
       [](Spec spec, Text text) { return store(spec.then.crops.score, number_in(text, 0.0, 1.0)); },
       kNone, kThen, kPrivateSafe},
      {"--then-pad", kCascades | kSecondTask, kWord, "SHARE", "Enlarge each crop on each side by this fraction of the box's size",
       [](Spec spec, Text text) { return store(spec.then.crops.pad, number_in(text, 0.0, kCropPadMax)); },
       kNone, kThen, kPrivateSafe},
      {"--then-max-boxes", kCascades | kSecondTask, kWord, "N", "At most so many crops per frame, the highest scores first",
       [](Spec spec, Text text) {
         return store(spec.then.crops.max_boxes, number_in<std::uint32_t>(text, 1, limits::kBoxesMax));
       }, kNone, kThen, kPrivateSafe},
      {"--then-cuts", kButDetector, kList, "LAYER,...", "Manual placement of the second model, as --cuts",
       [](Spec spec, Text text) { return read_cut(spec.then.cuts, text); }, kNone, kThen},
  };
}

// planning/fleet/fleet_reader.cpp reads these, because they refer to the fleet's nodes and models.
Rows fleet_rows() {
  return {
      {"--name", kAtFleet}, {"--model", kTask | kAtThen}, {"--source", kTask}, {"--frames", kTask}, {"--count", kTask},
      {"--priority", kTask | kAtThen}, {"--tolerance", kTask | kAtThen}, {"--node", kTask | kAtThen}, {"--via", kTask | kAtThen},
      {"--devices", kTask}, {"--work-stealing", kTask}, {"--allowed-cuts", kTask}, {"--paused", kAtFleet},
      {"--classes", kAtFleet},
  };
}
// clang-format on

}  // namespace

std::span<const TaskOption> task_options() {
  static const Rows kAll = [] {
    Rows all;
    for (const Rows& rows : {placement_rows(), goal_rows(), request_rows(), result_rows(), fleet_rows()})
      all.insert(all.end(), rows.begin(), rows.end());
    return all;
  }();
  return kAll;
}

}  // namespace tideline
