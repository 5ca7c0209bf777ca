// The words and JSON keys that `plan --private` and `run --private` share.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "runtime/executors/private_executor.h"

namespace tideline::app {

struct PrivateNames {
  std::string device;
  std::string server;
  std::string dealer;
};
struct PrivateRow {
  std::string what;
  Millis time{0};
  bool is_link = false;
};
// The parts of a request, in the order in which they begin.
std::vector<PrivateRow> private_rows(const PrivateNames& names, const PrivateTraffic& traffic, const PrivateTimes& times);

std::string describe(const PrivateTraffic& traffic);
nlohmann::json traffic_json(const PrivateTraffic& traffic);

// Lines, each with its end.
std::string private_text(const PrivateReport& report);
nlohmann::json private_json(const PrivateReport& report);

}  // namespace tideline::app
