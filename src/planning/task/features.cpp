#include "planning/task/features.h"

#include "models/load/load.h"
#include "models/model/model_config.h"

namespace tideline {
namespace {

// `Sections`: ModelConfig or Chain.
template <class Sections>
Features model_features(const Sections& model, const std::vector<GateSection>& gates, bool has_variants) {
  using enum Feature;
  Features features;
  for (const GateSection& gate : gates) {
    features.set(stands_at_source(gate) ? kSourceGates : kNodeGates);
    if (std::holds_alternative<MotionGate>(gate)) features.set(kMotionGate);
    if (!std::holds_alternative<SilenceGate>(gate) && stands_at_source(gate)) features.set(kImageGates);
    if (std::holds_alternative<SilenceGate>(gate)) features.set(kSilenceGate);
    if (is_shared_cache(gate)) features.set(kSharedCache);
  }
  features.set(kVariableSize, model.input && model.input->follow);
  features.set(kSeries, model.signal && !model.signal->is_sound());
  features.set(kSound, model.signal && model.signal->is_sound());
  return features.set(kState, !model.state.empty()).set(kNoise, model.noise.has_value()).set(kVariants, has_variants);
}

}  // namespace

std::string_view feature_name(Feature feature) {
  using enum Feature;
  switch (feature) {
    case kCluster: return "--cluster";
    case kLocal: return "a model in this process";
    case kPlan: return "--plan";
    case kCuts: return "--cuts";
    case kPlanner: return "--planner";
    case kSplit: return "--split";
    case kCodec: return "--codec";
    case kLossyCodec: return "a lossy --codec";
    case kExit: return "--exit";
    case kTiles: return "--tiles";
    case kPin: return "`node`";
    case kVia: return "`via`";
    case kDevices: return "`devices`";
    case kResultElsewhere: return "--result-to";
    case kResultNowhere: return "--result-to nowhere";
    case kAdapt: return "--adapt";
    case kPrivate: return "--private";
    case kObjective: return "--objective";
    case kTolerance: return "--tolerance";
    case kLimit: return "--limit";
    case kCostLimit: return "any --limit but leakage";
    case kLeakageLimit: return "--limit leakage";
    case kMaxLoss: return "--max-loss";
    case kDevice: return "--device";
    case kMinAccuracy: return "--min-accuracy";
    case kLatency: return "--deadline";
    case kPlannedRate: return "--rate";
    case kExitDeadline: return "--exit-deadline";
    case kKeepOnSource: return "--keep-on-source";
    case kEvents: return "--events";
    case kVerify: return "--verify";
    case kSaveOutput: return "--save-output";
    case kFleetTask: return "a fleet";
    case kNodeCamera: return "a camera that a node reads";
    case kMixedSources: return "requests of unrelated clients";
    case kCrops: return "the crops of a first model";
    case kSeveralSources: return "several sources";
    case kDividedFeed: return "`frames` that several sources share";
    case kDeviceSource: return "a source of tier device";
    case kSoundSource: return "a source of sound";
    case kHwaccel: return "--hwaccel";
    case kNoise: return "the model's `noise`";
    case kState: return "the model's `state`";
    case kVariants: return "the model's `variants`";
    case kSeries: return "a model that takes readings";
    case kCameraVideo: return "`video` or `key_frames`";
    case kSharedCache: return "a shared cache";
    case kSound: return "a model that takes sound";
    case kVariableSize: return "an input size that follows the image";
    case kSourceGates: return "gates at the source";
    case kMotionGate: return "the motion filter";
    case kSilenceGate: return "the silence gate";
    case kNodeGates: return "early exits and feature caches";
    case kThen: return "--then";
    case kSecondElsewhere: return "a second model off the source";
    case kSecondNoise: return "`noise` in the second model";
    case kSecondSharedCache: return "a second model's shared cache";
    default: return "";
  }
}

Features features_of(const ModelConfig& config) {
  return model_features(config, config.gates, !config.variants.empty()).set(Feature::kNumericResult, has_numeric_result(config));
}

Features features_of(const LoadedModel& loaded) { return model_features(loaded.chain, loaded.gates, !loaded.variants.empty()); }

Features second_features(Features second, bool may_leave_source) {
  using enum Feature;
  Features features{kThen};
  features.set(kSecondNoise, second.has(kNoise)).set(kSecondSharedCache, second.has(kSharedCache));
  return features.set(kSecondElsewhere, may_leave_source);
}

}  // namespace tideline
