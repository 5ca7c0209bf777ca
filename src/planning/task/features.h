// Feature: one fact about a task that rules.h can refer to: an option, a kind of source, or a trait of its model. Values.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string_view>

namespace tideline {

struct LoadedModel;
struct ModelConfig;

enum class Feature : std::uint8_t {
  kNone,
  // Placement
  kCluster,
  kLocal,
  kPlan,
  kCuts,
  kPlanner,
  kSplit,
  kCodec,
  kLossyCodec,
  kExit,
  kTiles,
  kPin,
  kVia,
  kDevices,
  kResultElsewhere,
  kResultNowhere,
  kAdapt,
  kPrivate,
  // Goals
  kObjective,
  kTolerance,
  kLimit,
  kCostLimit,
  kLeakageLimit,
  kMinAccuracy,
  kLatency,
  kPlannedRate,
  kExitDeadline,
  kKeepOnSource,
  // Results
  kEvents,
  kVerify,
  kSaveOutput,
  // Sources
  kFleetTask,
  kNodeCamera,
  kCameraVideo,
  kMixedSources,
  kCrops,
  kSeveralSources,
  kDividedFeed,
  kDeviceSource,
  kSoundSource,
  kHwaccel,
  // The model
  kNoise,
  kState,
  kVariants,
  kSound,
  kSeries,
  kVariableSize,
  kNumericResult,
  kSourceGates,
  kImageGates,  // those of kSourceGates that cannot inspect undecoded video
  kMotionGate,
  kSilenceGate,
  kNodeGates,
  kSharedCache,
  // The second model
  kThen,
  kSecondElsewhere,
  kSecondNoise,
  kSecondSharedCache,
  // Lossy options
  kMaxLoss,
  kDevice,
  kCount,
};

class Features {
 public:
  Features() = default;
  Features(std::initializer_list<Feature> features) {
    for (const Feature feature : features) set(feature);
  }

  bool has(Feature feature) const { return (bits_ & bit_of(feature)) != 0; }
  Features& set(Feature feature, bool is_on = true) {
    bits_ = is_on ? bits_ | bit_of(feature) : bits_ & ~bit_of(feature);
    return *this;
  }
  Features operator|(Features other) const {
    other.bits_ |= bits_;
    return other;
  }
  bool operator==(const Features&) const = default;

 private:
  static_assert(static_cast<unsigned>(Feature::kCount) <= 64);
  static std::uint64_t bit_of(Feature feature) {
    return feature == Feature::kNone ? 0 : std::uint64_t{1} << static_cast<unsigned>(feature);
  }
  std::uint64_t bits_ = 0;
};

// For messages. Options are named by their flags, which respelled() translates (options.h).
std::string_view feature_name(Feature feature);

Features features_of(const ModelConfig& config);
Features features_of(const LoadedModel& loaded);
// What a second model with these features adds to the first one's task.
Features second_features(Features second, bool may_leave_source);

}  // namespace tideline
