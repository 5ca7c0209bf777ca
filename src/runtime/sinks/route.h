// Route: the events of one source of one task are published to one sink. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace tideline::answers {

struct Route {
  std::size_t sink = 0;  // its index in the configuration
  std::string task;      // empty: every task that no route names, such as a submitted one
  std::string source;
  std::int64_t period_ms = 0;  // between events; 0: unknown
  bool is_numeric = false;     // its results are known to be neither classes nor boxes
  bool has_zones = false;
};

}  // namespace tideline::answers
