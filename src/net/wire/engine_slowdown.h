// A node that emulates a slower host says so at the end of NodeStatus::engine: "ONNX Runtime 1.30.0 (slowdown 8)". Pure.
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>

#include <fmt/format.h>

namespace tideline::wire {

inline constexpr std::string_view kBeforeSlowdown = " (slowdown ";

inline std::string with_slowdown(const std::string& engine, double slowdown) {
  return slowdown > 1 ? fmt::format("{}{}{})", engine, kBeforeSlowdown, slowdown) : engine;
}

// Nothing: the node has none, or is of release 1.1.0 or earlier.
inline std::optional<double> slowdown_of_engine(std::string_view engine) {
  const std::size_t at = engine.rfind(kBeforeSlowdown);
  double slowdown = 1;
  if (at != std::string_view::npos)
    std::from_chars(engine.data() + at + kBeforeSlowdown.size(), engine.data() + engine.size(), slowdown);
  return slowdown > 1 ? std::optional(slowdown) : std::nullopt;
}

}  // namespace tideline::wire
