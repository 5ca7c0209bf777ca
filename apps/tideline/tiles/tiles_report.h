// What `tideline tiles` prints after a run.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "command.h"
#include "control/api/run.h"
#include "core/base/statistics.h"
#include "runtime/executors/tiling_executor.h"

namespace tideline::app {

// The result of --verify, as text or as keys; nothing without it.
void print_tiles_verdict(const Context& context, const Verification& verification);
void add_tiles_verdict(const Verification& verification, nlohmann::json& json);

// Sums the responses of a tiled plan, in bounded memory.
class TilesReport {
 public:
  void add(const InferResponse& response);
  bool is_empty() const { return frames_ == 0; }
  // REQUIRES: !is_empty(). `json`: the keys that are known before the run.
  void print_tiles(const Context& context, const LoadedModel& loaded, const RunReport& report, nlohmann::json json) const;
  void print_strips(const Context& context, const LoadedModel& loaded, const RunReport& report) const;
  // Of a plan without strips; print_strips() includes the layers behind them.
  void print_neurons(const Context& context, const LoadedModel& loaded, const RunReport& report) const;

 private:
  void add_layers(const LoadedModel& loaded, nlohmann::json& json) const;
  void print_layers(const Context& context, const LoadedModel& loaded) const;
  // `divided_key` is null without tiles and strips.
  void print_json(const RunReport& report, const char* divided_key, nlohmann::json& json) const;

  TilingDetails last_;
  TilingDetails sum_;
  std::vector<std::string> failures_;  // the latest of each node, also if it has come back
  std::size_t frames_ = 0;
  std::vector<double> latencies_ms_;
  std::vector<double> divided_ms_;
  std::vector<double> neurons_ms_;
  EvenSample kept_{kRunAnswersKept};
};

}  // namespace tideline::app
