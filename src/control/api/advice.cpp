#include "control/api/advice.h"

#include <algorithm>
#include <cmath>
#include <memory>

#include <fmt/format.h>

#include "core/base/statistics.h"
#include "core/base/text.h"

namespace tideline {
namespace {

// A smaller difference from the prediction is the fixed cost of a request, whatever the ratio.
constexpr double kLatencyDifferenceMinMs = 1;

// Stages are predicted for a request of the planned size that leaves by no gate.
bool is_whole(const RunAnswer& answer) { return answer.ending == 0 && !answer.is_other_size; }

const StageReport* stage_of(const RunAnswer& answer, std::uint32_t stage) {
  for (const StageReport& report : answer.stages)
    if (report.stage == stage) return &report;
  return nullptr;
}

std::vector<double> measured(const RunReport& report, std::uint32_t stage, Millis StageReport::*field) {
  std::vector<double> values;
  for (const RunAnswer& answer : report.answers)
    if (const StageReport* found = stage_of(answer, stage); found != nullptr && is_whole(answer))
      values.push_back((found->*field).count());
  return values;
}

// The stages that computed, with what was predicted for them.
std::vector<StageTime> stage_times(const RunReport& report) {
  std::vector<StageTime> times;
  for (const StageEstimate& predicted : report.predicted->stages)
    if (predicted.has_segment)
      times.push_back({predicted.node, predicted.compute, measured(report, predicted.at, &StageReport::compute)});
  return times;
}

// What took longer than it should: the hop or the stage with the largest share of the difference.
std::string largest_share(const RunReport& report) {
  std::string what;
  double most = 0;
  const auto consider = [&](const std::string& name, double difference) {
    if (difference > most) {
      most = difference;
      what = fmt::format("{} ({} more than predicted)", name, format_millis(Millis(difference)));
    }
  };
  const auto median_of = [&](std::uint32_t stage, Millis StageReport::*field) {
    std::vector<double> values = measured(report, stage, field);
    return values.empty() ? 0.0 : median(std::move(values));
  };
  for (const StageEstimate& stage : report.predicted->stages) {
    consider("waiting for the engine of " + stage.node, median_of(stage.at, &StageReport::queue));
    consider(stage.node + " computing", median_of(stage.at, &StageReport::compute) - stage.compute.count());
  }
  for (const HopEstimate& hop : report.predicted->hops)
    consider(fmt::format("the link {} -> {}", hop.from, hop.to), median_of(hop.at, &StageReport::send) - hop.on_link().count());
  return what;
}

}  // namespace

Result<Advice> advise(const RunReport& report, const PlanAnswer& chosen, const Cluster& cluster, const Control& control) {
  Advice advice;
  if (!report.predicted || report.predicted->latency <= Millis(0) || chosen.inputs.by_node.size() != cluster.nodes.size())
    return advice;
  std::vector<double> latencies;
  // What frames waited for each other is no fault of the prediction, which is of one request alone.
  for (std::size_t i = 0; i < report.answers.size(); ++i)
    if (is_whole(report.answers[i]))
      latencies.push_back(report.answers[i].latency.count() - (i < report.waits_ms.size() ? report.waits_ms[i] : 0));
  if (latencies.empty()) return advice;
  const std::optional<Bill>& to_the_end = report.predicted->to_the_end;
  const double measured_ms = median(latencies);
  const double predicted_ms = to_the_end ? to_the_end->latency_ms() : report.predicted->latency.count();
  advice.ratio = measured_ms / predicted_ms;

  // Tiles go to whichever node is free, so the times of single nodes say nothing about their profiles.
  if (chosen.plan.tiling) return advice;

  for (HostFactor& host : host_factors(stage_times(report))) {
    if (!host.is_notable) continue;
    advice.sentences.push_back(describe(host));
    advice.hosts.push_back(std::move(host));
  }
  // With several requests in flight a latency is also the others'.
  const bool alone = report.settings.in_flight == 1;
  if (alone && std::abs(measured_ms - predicted_ms) >= kLatencyDifferenceMinMs &&
      (advice.ratio > kRatioNotable || advice.ratio < 1 / kRatioNotable)) {
    std::string sentence = fmt::format("measured {:.2f} times the predicted latency", advice.ratio);
    if (const std::string share = largest_share(report); advice.ratio > 1 && !share.empty())
      sentence += ", most of it for " + share;
    if (advice.hosts.empty())
      sentence += report.predicted->hops.empty()
                      ? "; profile the model again"
                      : "; check the links (`bandwidth` and `rtt` in the cluster file) or profile the model again";
    advice.sentences.push_back(std::move(sentence));
  }
  if (advice.hosts.empty()) return advice;
  PlanRequest request{.cost = chosen.inputs.cost(cluster),
                      .question = {.objective = chosen.question.objective, .tolerance = chosen.plan.tolerance},
                      .cancel = control.cancel};
  request.question.keep_on_source = chosen.question.keep_on_source;
  request.question.private_blocks = chosen.question.private_blocks;
  // The full model may fit nowhere.
  if (!chosen.plan.variant.empty())
    request.question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] =
        chosen.question.limits.of(Objective::kAccuracy).value_or(chosen.values.accuracy);
  TIDELINE_TRY(advice.correction, correct(request, advice.hosts, chosen.plan));
  if (advice.correction) advice.sentences.push_back(describe(*advice.correction));
  return advice;
}

}  // namespace tideline
