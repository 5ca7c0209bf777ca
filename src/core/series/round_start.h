// RoundStart: which field begins a sensor's round, when its fields arrive one by one. It is the first listed one, until clear
// pauses show another (docs/guides/sensors.md#fields-in-separate-messages). A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace tideline::series {

enum class Pause : std::uint8_t { kUnclear, kWithinRound, kBetweenRounds };

struct RoundStart {
  std::size_t field = 0;
  std::optional<std::size_t> after_pause = {};  // the field that followed the latest pause between rounds, or came first of all
  std::vector<float> pauses_ms = {};            // before each value of the latest rounds, oldest first

  // Classifies the pause before a part, if it is known. The part has `values` of the `fields`, of which `part` is the first.
  Pause follow(std::size_t part, std::size_t values, std::size_t fields, std::optional<double> pause_ms);
};

}  // namespace tideline::series
