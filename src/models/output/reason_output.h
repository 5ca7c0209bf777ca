// The output with which a model of sensor readings explains its first named value (docs/formats/model.md#reasons).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace tideline {

// float32: the numbers of a ReasonHead, and then the latest reading of each field.
inline constexpr std::string_view kReasonOutput = "tideline_reason";

// Optional, float32: five rows with a number for each field. They are its own score, and `check`, `value`, `low` and `high`.
// Each row may go on with a number for the relation of each field.
inline constexpr std::string_view kFieldsOutput = "tideline_fields";
inline constexpr std::size_t kFieldsOutputRows = 5;

// The numbers are stored in model files.
enum class ReasonCheck : std::uint8_t {
  kLevel,
  kRelation,
  kVariation,
  kStuck,
  kMeanLevel,
  kMeanRelation,
  kMode,
  kMeanMode,
  kDuty
};
inline constexpr std::array<std::string_view, 9> kReasonCheckNames{
    "level", "relation", "variation", "stuck", "mean_level", "mean_relation", "mode", "mean_mode", "duty"};

struct ReasonHead {
  float check = 0;  // a ReasonCheck
  float field = 0;  // its position in input.fields
  float value = 0;  // in the field's own unit, like the normal range
  float low = 0;
  float high = 0;
};
inline constexpr std::size_t kReasonHeadSize = sizeof(ReasonHead) / sizeof(float);

}  // namespace tideline
