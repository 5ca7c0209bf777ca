#include "planning/task/rules.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/error_list.h"
#include "planning/task/options.h"

namespace tideline {

std::span<const TaskRule> task_rules() {
  using enum Feature;
  using enum OnConflict;
  // clang-format off
  static const std::vector<TaskRule> kRules{
      // Placement
      {kPlan, {kCuts, kExit, kObjective, kTolerance, kLimit, kMinAccuracy, kLatency, kPlannedRate, kKeepOnSource}, kUsage,
       "a plan file leaves nothing to choose"},
      {kCuts, {kObjective, kTolerance, kLimit, kMinAccuracy, kLatency, kPlannedRate, kKeepOnSource}, kUsage,
       "manual cuts are not planned"},
      {kTolerance, {kCodec, kMaxLoss}, kUsage, "both choose the codecs"},
      {kAdapt, {kExitDeadline}, kUsage, "re-planning makes its own plans"},
      {kAdapt, {kTiles}, kUnsupported, "tiles have no cut to move, and fail over by themselves"},
      {kExitDeadline, {kPlan, kCuts, kExit, kPlanner, kSplit, kObjective, kTolerance, kMinAccuracy, kLatency}, kUsage,
       "it chooses a plan for each request"},
      {kExitDeadline, {kLossyCodec}, kUsage, "it ranks exits by their accuracy without loss"},
      {kExitDeadline, {kCostLimit, kTiles}, kInvalid, "it chooses an exit and cuts for each request"},
      {kExitDeadline, {kNodeGates}, kUnsupported, "it chooses the exit itself; remove these gates from model.yaml"},
      {kExitDeadline, {kResultElsewhere}, kUnsupported, "it counts until the result is at the source"},
      {kMinAccuracy, {kNoise, kDevices}, kInvalid, "such a model has no variants", kFleetTask},
      {kMinAccuracy, {kKeepOnSource, kTiles, kExit}, kInvalid, "variants have other blocks", kFleetTask},
      {kExit, {kDevices}, kInvalid, "a group chooses its exit by the thresholds of model.yaml"},
      {kMaxLoss, {kPlan, kCuts, kCodec, kExit, kSplit, kPlanner, kExitDeadline, kTiles}, kUsage,
       "it chooses the model file, the cuts and the codecs"},
      {kMaxLoss, {kLeakageLimit}, kUnsupported, "leakage is measured for the original model only; use --keep-on-source"},
      {kMaxLoss, {kNoise}, kUnsupported, "no two runs agree, so there is no exact result to compare with"},
      {kMaxLoss, {kKeepOnSource}, kUnsupported,
       "its fits need frames in the coordinator; run that on the source, and give the camera's address under `frames`",
       kNodeCamera},
      {kMaxLoss, {kDeviceSource, kCameraVideo}, kUnsupported, "the node must decode the frames and check their results",
       kNodeCamera},
      {kMaxLoss, {kSeveralSources, kPin}, kUnsupported, "it chooses the routes of one source", kFleetTask},
      {kMaxLoss, {kSound, kSeries, kState, kNodeGates}, kUnsupported, "it judges the whole model on single inputs"},
      {kMaxLoss, {kLimit}, kInvalid, "without --cluster it takes the quickest form; use --min-accuracy", kLocal},
      {kMaxLoss, {kResultNowhere}, kUnsupported, "it checks the results"},
      {kDevice, {kCluster}, kInvalid, "each node has its own: give it to `tideline node`"},
      // Tiles, strips and divided layers
      {kTiles, {kLocal, kPin, kDevices}, kInvalid, "tiles need nodes of their own"},
      {kTiles, {kKeepOnSource, kLeakageLimit, kNoise}, kInvalid, "tiles send parts of the frame to other nodes"},
      {kTiles, {kPlan, kCuts, kSplit}, kInvalid, "that asks for another plan"},
      {kTiles, {kCameraVideo}, kInvalid, "the source decodes the frames that it cuts"},
      {kTiles, {kSound, kSeries, kState}, kInvalid, "a node cuts only single images", kNodeCamera},
      {kTiles, {kSeveralSources}, kInvalid, "write one task for each, with `work_stealing` to share nodes"},
      {kTiles, {kVariableSize}, kInvalid, "tiles have a fixed size", kFleetTask},
      {kTiles, {kNodeGates}, kInvalid, "these gates need a plan with cuts", kFleetTask},
      // Gates
      {kMotionGate, {kMixedSources, kCrops}, kGateOff, "they have no previous frame"},
      {kSilenceGate, {kMixedSources}, kGateOff, "they have no previous window"},
      {kNodeGates, {kTiles}, kGateOff, "these gates need a plan with cuts"},
      {kNodeGates, {kResultElsewhere}, kGateOff, "gates return results at the source"},
      {kSourceGates, {kResultElsewhere}, kGateOff, "gates return results at the source"},
      // State and sound
      {kState, {kVariants}, kUnsupported, "the state of one variant means nothing to another"},
      {kState, {kResultElsewhere}, kUnsupported, "it must return to the source with each result"},
      {kState, {kMixedSources, kCrops}, kInvalid, "they cannot share a state", kFleetTask},
      {kDividedFeed, {kState, kSoundSource}, kInvalid, "the frames belong together; name one node as `source`"},
      {kCameraVideo, {kThen, kSound, kSeries, kState}, kInvalid, "the node forwards video without decoding it"},
      {kDevices, {kThen, kSound, kSeries, kState}, kInvalid, "a group classifies single images, which stay on its devices"},
      {kHwaccel, {kSoundSource}, kInvalid, "it decodes video"},
      // Privacy
      {kNoise, {kVerify}, kUnsupported, "no two runs agree; measure the accuracy with `tideline evaluate`"},
      {kDeviceSource, {kNoise, kLeakageLimit, kKeepOnSource}, kInvalid,
       "it only sends; give it tier edge, or make its gateway the source"},
      {kVia, {kNoise, kKeepOnSource, kLeakageLimit, kDevices}, kInvalid, "such a task needs a direct link to its `node`"},
      {kNoise, {kSecondElsewhere}, kUnsupported,
       "crops are raw pixels; give the second model `noise` too, or keep it on the source (no cuts; in a fleet, its `node`)",
       kNone, kSecondNoise},
      {kNoise, {kSecondSharedCache}, kUnsupported, "other callers could probe the crops; remove `shared`", kNone, kSecondNoise},
      {kLeakageLimit, {kSecondElsewhere}, kInvalid,
       "crops are raw pixels; keep it on the source (no cuts; in a fleet, its `node`)"},
      {kLeakageLimit, {kSecondSharedCache}, kUnsupported, "other callers could probe the crops; remove `shared`"},
      {kLeakageLimit, {kSharedCache, kResultElsewhere, kMinAccuracy, kDevices, kExit}, kInvalid,
       "the measurement covers only the cuts of the full model", kFleetTask},
      {kPrivate, {kNodeGates}, kUnsupported, "they need plain features on a node; remove these gates from model.yaml"},
      {kPrivate, {kPin, kSeveralSources, kDevices}, kInvalid, "its route is one source, --server and --dealer", kFleetTask},
      {kPrivate, {kSecondElsewhere}, kInvalid, "crops are raw pixels; remove its `node`", kFleetTask},
      {kPrivate, {kSecondSharedCache}, kUnsupported, "other callers could probe the crops; remove `shared`", kFleetTask},
      {kPrivate, {kCameraVideo}, kInvalid, "the device must decode the frames that it hides"},
      // Results
      {kResultNowhere, {kVerify, kSaveOutput, kEvents, kThen}, kInvalid, "it discards the results"},
  };
  // clang-format on
  return kRules;
}

std::span<const AbsentOptions> absent_options() {
  constexpr unsigned kSites = kAtWatch | kAtFleet, kServers = kAtServe | kAtDetector;
  // clang-format off
  static const std::vector<AbsentOptions> kRows{
      {{"--plan", "--planner", "--objective", "--cuts", "--split", "--then-cuts"}, kSites,
       "admission places all tasks together; a fleet's `node` and `keep_on_source` constrain it"},
      {{"--profile", "--measure-here", "--profile-out", "--profile-time"}, kSites,
       "tasks share the profiles of their model: see `profiles` under a fleet's `models`"},
      {{"--profile-out"}, kServers, "it loads several models; use `tideline profile`"},
      {{"--exit-deadline"}, kSites, "admission guarantees the deadline for one exit; fix it, or use an exit gate in model.yaml"},
      {{"--exit", "--exit-deadline", "--then", "--events"}, kAtDetector,
       "Frigate takes only boxes, and publishes its own events"},
      {{"--result-to"}, kServers | kAtLibrary, "the caller waits for the result"},
      {{"--result-to"}, kSites, "the cluster file sets it for all tasks"},
      {{"--adapt"}, kServers | kSites, "it re-plans by itself"},
      {{"--private"}, kAtDetector, "its local fallback needs the weights"},
      {{"--timeout", "--in-flight"}, kSites, "it follows from the rate and the deadline"},
      {{"--in-flight", "--camera-timeout", "--hwaccel", "--drop"}, kServers | kAtLibrary, "the caller sends the inputs"},
      {{"--camera-timeout", "--hwaccel"}, kAtFleet, "write `timeout` or `hwaccel` under `frames`"},
      {{"--then-config"}, kAtFleet, "write `config` under `models`"},
      {{"--following"}, kServers, "the images of unrelated clients are never followed"},
      {{"--device"}, kAtFleet, "each node has its own: write `device` in the cluster file"},
      {{"--zone"}, kAtServe, "objects cannot be tracked across unrelated clients"},
  };
  // clang-format on
  return kRows;
}

std::string_view why_absent(std::string_view name, unsigned entry) {
  // `run` has every option, but one under another name.
  const TaskOption* option = find_option(name, kAtServe);
  if (option == nullptr) option = find_option(name, kAtRun);
  if (option == nullptr || find_option(name, entry) != nullptr) return {};
  const auto names = [&](std::string_view flag) { return flag == option->flag || flag == feature_name(option->needs); };
  for (const AbsentOptions& row : absent_options())
    if ((row.where & entry) != 0 && std::ranges::any_of(row.flags, names)) return row.reason;
  return {};
}

Error Conflict::error() const {
  return {rule->effect <= OnConflict::kInvalid ? ErrorCode::kInvalidArgument : ErrorCode::kUnsupported,
          fmt::format("{} cannot be used with {}: {}", feature_name(rule->subject), feature_name(other), rule->reason)};
}

std::vector<Conflict> conflicts_of(Features features) {
  std::vector<Conflict> conflicts;
  for (const TaskRule& rule : task_rules()) {
    if (!features.has(rule.subject) || features.has(rule.unless)) continue;
    if (rule.only_in != Feature::kNone && !features.has(rule.only_in)) continue;
    const auto other = std::ranges::find_if(rule.excludes, [&](Feature feature) { return features.has(feature); });
    if (other != rule.excludes.end()) conflicts.push_back({&rule, *other});
  }
  return conflicts;
}

Status check_features(Features features) {
  ErrorList errors;
  for (const Conflict& conflict : conflicts_of(features))
    if (conflict.rule->effect != OnConflict::kGateOff) errors.add(conflict.error());
  return errors.status();
}

}  // namespace tideline
