// Application: a graph of stream operators, as app.yaml describes it (docs/guides/parallel.md). A value.
#pragma once

#include <array>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "planning/cluster/cluster.h"

namespace tideline::placement {

// One pass of the lower bound costs streams x nodes x nodes.
inline constexpr std::size_t kOperatorsMax = 5'000;
inline constexpr std::size_t kStreamsMax = 10'000;

// All are to be small, and all but the response time are sums over operators, streams and used nodes. Their units: milliseconds
// on the longest path; bytes per second on all links together; -ln(availability); money per hour.
enum Metric : std::size_t { kResponseTime, kTraffic, kRisk, kCost, kMetricCount };
using Metrics = std::array<double, kMetricCount>;
// As files and flags name them.
inline constexpr std::array<std::string_view, kMetricCount> kMetricNames{"response_time", "traffic", "availability", "cost"};
// "12 ms", "3 Mbit/s", "0.9985", "0.42/h".
std::string format_metric(Metric metric, double value);

// What a fleet needs to run the operator. Paths are as the file has them.
struct OperatorModel {
  std::string file = {}, config = {}, input = {}, profiles = {}, frames = {}, rate = {}, deadline = {};
};

struct Operator {
  std::string name = {};
  double cores = 0;  // on a node without slowdown, as `time`
  Bytes memory = 0;
  Millis time{0};                       // for one item
  std::vector<std::size_t> nodes = {};  // of the cluster, ascending, on which it may run; empty: any
  std::optional<OperatorModel> model = {};
};

struct Stream {
  std::size_t from = 0;
  std::size_t to = 0;
  double bytes_per_s = 0;
};

struct Application {
  std::vector<Operator> operators = {};
  std::vector<Stream> streams = {};  // they form no cycle
  Metrics weights{1, 0, 0, 0};       // not all 0
  std::array<std::optional<double>, kMetricCount> limits = {};
  std::map<std::size_t, double> fixed_prices = {};  // by node: for an hour, if any operator runs there
};

// Errors name line, column and key.
Result<Application> parse_application(std::string_view yaml, std::string_view name, const Cluster& cluster);
// "cost", or "response_time=2,cost=1".
Result<Metrics> parse_weights(std::string_view text);
// "response_time=100ms", "traffic=5Mbit/s", "availability=0.99", "cost=2".
Status parse_limit(std::string_view text, Application& application);

// Every stream leads from an earlier to a later operator. Those on or behind a cycle are missing.
std::vector<std::size_t> topological_order(const Application& application);

}  // namespace tideline::placement
