#include "run_report.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>
#include <vector>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/api/advice.h"
#include "core/base/error_json.h"
#include "core/base/statistics.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/report/table.h"
#include "plan/plan_print.h"
#include "plan/private_report.h"
#include "planning/choose/layer_text.h"
#include "planning/choose/saved_plan.h"
#include "planning/plan/tiling.h"
#include "run_page.h"
#include "run_reader.h"
#include "run_results.h"
#include "runtime/executors/private_executor.h"
#include "runtime/gating/gate_counts.h"

namespace tideline::app {
namespace {

std::vector<double> latencies(const RunReport& report) {
  std::vector<double> values;
  for (const RunAnswer& answer : report.answers) values.push_back(answer.latency.count());
  return values;
}

std::vector<std::size_t> answers_by(const RunReport& report, std::uint32_t plan) {
  std::vector<std::size_t> found;
  for (std::size_t i = 0; i < report.answers.size(); ++i)
    if (report.answers[i].plan == plan) found.push_back(i);
  return found;
}

// Over the requests that the stage has sent on. Sizes vary with a codec, and the first frame of a video is a key frame.
Bytes mean_bytes(const RunReport& report, const StageReport& stage) {
  Bytes sum = 0;
  Bytes count = 0;
  for (const std::size_t i : answers_by(report, report.main_plan()))
    for (const StageReport& other : report.answers[i].stages)
      if (other.stage == stage.stage && other.node == stage.node && other.bytes > 0) {
        sum += other.bytes;
        ++count;
      }
  return count == 0 || report.tiling ? stage.bytes : sum / count;
}

bool has_switched(const RunReport& report) { return report.adaptation && !report.adaptation->switches.empty(); }

// Nothing where no answer of that plan was kept.
std::optional<double> median_by(const RunReport& report, std::uint32_t plan) {
  std::vector<double> values;
  for (const std::size_t i : answers_by(report, plan)) values.push_back(report.answers[i].latency.count());
  return values.empty() ? std::nullopt : std::optional(median(std::move(values)));
}

// The requests in the middle by latency: their means are what a request takes, and the parts add up to the whole. Of several
// plans those of the one that was taken most.
class Typical {
 public:
  explicit Typical(const RunReport& report) : report_(report) {
    const std::vector<std::size_t> taken = answers_by(report, report.main_plan());
    std::vector<double> values;
    for (const std::size_t i : taken) values.push_back(report.answers[i].latency.count());
    for (const std::size_t pick : middle_half(values)) picks_.push_back(taken[pick]);
  }
  template <class Value>
  double mean(Value value) const {
    double sum = 0;
    for (const std::size_t pick : picks_) sum += value(pick);
    return sum / static_cast<double>(picks_.size());
  }
  double mean(std::size_t stage, Millis StageReport::*field) const {
    return mean([&](std::size_t pick) {
      const std::vector<StageReport>& stages = report_.answers[pick].stages;
      return stage < stages.size() ? (stages[stage].*field).count() : 0.0;
    });
  }
  // Of a tiled plan, in whose results the nodes that took part differ.
  double mean_by_id(std::uint32_t id, Millis StageReport::*field) const {
    return mean([&](std::size_t pick) {
      const std::vector<StageReport>& stages = report_.answers[pick].stages;
      const auto found = std::ranges::find(stages, id, &StageReport::stage);
      return found != stages.end() ? ((*found).*field).count() : 0.0;
    });
  }
  double mean(Millis RunAnswer::*field) const {
    return mean([&](std::size_t pick) { return (report_.answers[pick].*field).count(); });
  }
  double wait() const {
    return mean([&](std::size_t pick) { return report_.waits_ms[pick]; });
  }

 private:
  const RunReport& report_;
  std::vector<std::size_t> picks_;
};

// What was predicted for a stage, and for the call that it makes; null where nothing was.
const StageEstimate* predicted_stage(const std::optional<Estimate>& predicted, const StageReport& stage) {
  if (!predicted) return nullptr;
  for (const StageEstimate& other : predicted->stages)
    if (other.at == stage.stage) return &other;
  return nullptr;
}

const HopEstimate* predicted_hop(const std::optional<Estimate>& predicted, const StageReport& stage) {
  if (!predicted) return nullptr;
  for (const HopEstimate& other : predicted->hops)
    if (other.at == stage.stage) return &other;
  return nullptr;
}

// Plans that no request has taken are left out.
nlohmann::json deadline_json(const RunReport& report) {
  const DeadlineReport& deadline = *report.deadline;
  nlohmann::json json{{"deadline_ms", deadline.deadline.count()},
                      {"in_time", deadline.in_time()},
                      {"plans", nlohmann::json::array()},
                      {"links", nlohmann::json::array()}};
  for (std::uint32_t i = 0; i < deadline.plans.size(); ++i) {
    const auto& [plan, answered, in_time] = deadline.plans[i];
    if (answered == 0) continue;
    nlohmann::json entry{{"exit", plan.plan.exit ? nlohmann::json(*plan.plan.exit) : nlohmann::json(nullptr)},
                         {"accuracy", plan.values.accuracy},
                         {"segments", nlohmann::json::array()},
                         {"answered", answered},
                         {"in_time", in_time},
                         {"predicted_ms", plan.values.latency_ms}};
    for (const PlanSegment& segment : plan.plan.segments)
      entry["segments"].push_back(
          {{"node", segment.node}, {"first_block", segment.first_block}, {"last_block", segment.last_block}});
    const std::optional<double> latency = median_by(report, i);
    entry["latency_ms"] = latency ? nlohmann::json(*latency) : nlohmann::json(nullptr);
    json["plans"].push_back(std::move(entry));
  }
  for (const DeadlineReport::LinkNow& link : deadline.links)
    json["links"].push_back({{"from", link.from}, {"to", link.to}, {"bandwidth_bit_per_s", 8 * link.bytes_per_s}});
  return json;
}

nlohmann::json to_json(const RunReport& report, const std::string& emulation, const Advice& advice) {
  const Percentiles latency = percentiles(latencies(report));
  nlohmann::json json{{"latency_ms", {{"median", latency.median}, {"p90", latency.p90}, {"p99", latency.p99}}},
                      {"requests", report.answered},
                      {"complete", !report.ended},
                      {"planner", report.planner},
                      {"exit", report.exit ? nlohmann::json(*report.exit) : nlohmann::json(nullptr)},
                      {"result_to", report.result_to.place},
                      {"segments_pushed", report.deployed.segments_pushed},
                      {"bytes_pushed", report.deployed.bytes_pushed},
                      {"throughput_per_s", report.throughput_per_s},
                      {"in_flight", report.settings.in_flight},
                      {"bottleneck_ms", report.bottleneck.time.count()},
                      {"bottleneck", report.bottleneck.what},
                      {"dropped", report.dropped},
                      {"source_wait_ms", median(report.waits_ms)},
                      {"stages", nlohmann::json::array()}};
  if (report.readings) json["readings"] = nlohmann::json::parse(series::to_json_text(*report.readings));
  const auto& receipt = report.answers.front().receipt;
  json["answers_written"] = receipt ? nlohmann::json(receipt->is_written) : nlohmann::json(nullptr);
  if (report.ended) json["error"] = error_json(*report.ended);
  json["predicted_ms"] = report.predicted ? nlohmann::json(report.predicted->latency.count()) : nlohmann::json(nullptr);
  json["measured_over_predicted"] = advice.ratio > 0 ? nlohmann::json(advice.ratio) : nlohmann::json(nullptr);
  json.update(nlohmann::json(correction_json(advice.hosts, advice.correction)));
  json["advice"] = advice.sentences;
  if (!emulation.empty()) json["emulation"] = emulation;
  json["gates"] = nlohmann::json(gates_json(report.gates));
  if (report.tiling) json["tiling"] = nlohmann::json::parse(write_plan({.tiling = report.tiling}))["tiling"];
  if (!report.variants.empty()) json["variants"] = report.variants;
  // On a busy host, a short run may end before its first check.
  if (!report.agreement.empty() || !report.variants.empty()) json["agreement"] = agreement_json(report.agreement);
  if (report.deadline) json["deadline"] = deadline_json(report);
  if (report.adaptation) {
    json["switches"] = nlohmann::json::array();
    for (const adapt::Switch& one : report.adaptation->switches)
      json["switches"].push_back({{"at_ms", one.at.count()},
                                  {"from", one.from},
                                  {"to", one.to},
                                  {"why", one.why},
                                  {"downtime_ms", one.downtime.count()}});
    json["retries"] = report.adaptation->retries;
    json["hedges"] = report.adaptation->hedges;
    json["failed"] = report.failed;
  }
  json["made_up_inputs"] = report.made_up_inputs;
  json["notes"] = report.notes;
  json["unread"] = nlohmann::json::array();
  for (const UnreadFile& file : report.unread) json["unread"].push_back({{"file", file.file}, {"error", file.why}});
  const std::vector<StageReport>& shape = report.stages();
  const Typical typical(report);
  json["inject_ms"] = typical.mean(&RunAnswer::inject);
  for (std::size_t i = 0; i < shape.size(); ++i) {
    const auto mean = [&](Millis StageReport::*field) {
      return report.tiling ? typical.mean_by_id(shape[i].stage, field) : typical.mean(i, field);
    };
    nlohmann::json stage{{"node", shape[i].node},
                         {"compute_ms", mean(&StageReport::compute)},
                         {"send_ms", mean(&StageReport::send)},
                         {"wait_ms", mean(&StageReport::queue)},
                         {"overhead_ms", mean(&StageReport::overhead)},
                         {"encode_ms", mean(&StageReport::encode)},
                         {"decode_ms", mean(&StageReport::decode)},
                         {"bytes", mean_bytes(report, shape[i])}};
    if (const StageEstimate* predicted = predicted_stage(report.predicted, shape[i])) {
      stage["predicted_compute_ms"] = predicted->compute.count();
      stage["predicted_encode_ms"] = predicted->encode.count();
      stage["predicted_decode_ms"] = predicted->decode.count();
      if (predicted->has_segment) stage["blocks"] = {predicted->first_block, predicted->last_block};
    }
    if (const HopEstimate* hop = predicted_hop(report.predicted, shape[i]); hop != nullptr && !report.tiling)
      stage["predicted_send_ms"] = hop->on_link().count();
    json["stages"].push_back(std::move(stage));
  }
  if (report.verification.done) {
    // A model that draws random numbers has no answer to compare with.
    if (report.verification.random_ops.empty() && !report.verification.is_unjudged())
      json["verified"] = report.verification.holds();
    else
      json["verified"] = nullptr;
    json["random_ops"] = report.verification.random_ops;
    json["differs_by_engine"] = report.verification.is_engines;
    json["bit_identical"] = report.verification.difference.is_identical;
    json["max_abs_diff"] = report.verification.difference.absolute;
    json["max_rel_diff"] = report.verification.difference.relative;
    json["tolerance"] = report.verification.allowed.value_or(report.verification.tolerance);
    json["other_engines"] = report.verification.other_engines;
    json["lossy_codecs"] = report.verification.lossy_codecs;
  } else {
    json["verified"] = nullptr;
    json["max_abs_diff"] = nullptr;
  }
  if (report.two_party) {
    json["private"] = private_json(*report.two_party);
    if (report.two_party->compared > 0) json["verified"] = report.two_party->different == 0 && report.verification.holds();
  }
  return json;
}

// A row of where the time went.
struct TimeRow {
  std::string what;
  double measured = 0;
  std::optional<double> predicted = std::nullopt;
  bool is_link = false;
  std::string node = {};       // that computes, or at the far end of the link
  std::string by_layers = {};  // `what` for people; empty: the same
  const std::string& label() const { return by_layers.empty() ? what : by_layers; }
};

// The divided part is one row: its nodes and links work side by side.
std::vector<TimeRow> tiled_time_rows(const RunReport& report) {
  const Typical typical(report);
  std::vector<TimeRow> rows;
  TimeRow divided{describe(*report.tiling) + ", with transfers", typical.mean(&RunAnswer::latency) - typical.wait()};
  if (report.predicted) divided.predicted = report.predicted->latency.count();
  if (typical.wait() > 0.05) rows.push_back({"source queue", typical.wait()});
  std::size_t divided_at = rows.size();
  for (const StageReport& stage : report.stages()) {
    const bool is_before = stage.stage == kStageBeforeTiles;
    const double compute = typical.mean_by_id(stage.stage, &StageReport::compute);
    if ((!is_before && stage.stage != kStageBehindTiles) || compute <= 0) continue;
    TimeRow row{fmt::format("{} computes the {} blocks", stage.node, is_before ? "first" : "remaining"), compute};
    divided.measured -= compute;
    if (const StageEstimate* predicted = predicted_stage(report.predicted, stage); predicted != nullptr && divided.predicted) {
      row.predicted = predicted->compute.count();
      *divided.predicted -= predicted->compute.count();
    }
    rows.push_back(std::move(row));
    if (is_before) divided_at = rows.size();
  }
  rows.insert(rows.begin() + static_cast<std::ptrdiff_t>(divided_at), std::move(divided));
  return rows;
}

std::vector<TimeRow> private_time_rows(const RunReport& report) {
  const Typical typical(report);
  const auto compute = [&](std::size_t stage) { return Millis(typical.mean(stage, &StageReport::compute)); };
  const auto send = [&](std::size_t stage) { return Millis(typical.mean(stage, &StageReport::send)); };
  const PrivateTimes times{compute(kDealerStage), send(kDealerStage),    send(kServerStage),
                           compute(kDeviceStage), compute(kServerStage), send(kDeviceStage)};
  const PrivateRoles& roles = report.private_run->roles;
  std::vector<TimeRow> rows;
  if (typical.wait() > 0.05) rows.push_back({"source queue", typical.wait()});
  for (const PrivateRow& row :
       private_rows({roles.device.name, roles.server.name, roles.dealer.name}, report.two_party->counted, times))
    rows.push_back({row.what, row.time.count(), std::nullopt, row.is_link});
  rows.push_back({"everything else", std::max(0.0, typical.mean(&RunAnswer::latency) - typical.wait() - times.total().count())});
  return rows;
}

// "gateway computes decode .. Conv_44"; empty if the plan has no layers there.
std::string computed_layers(const RunReport& report, const StageReport& stage) {
  const std::uint32_t plan = report.main_plan();
  for (const PlanSegment& segment : report.plans.at(plan).segments)
    if (segment.at == stage.stage)
      return fmt::format("{} computes {}", stage.node,
                         layer_range(report.outlines.at(plan), segment.first_block, segment.last_block));
  return {};
}

// Of each stage, hop and wait; together they are what a request takes.
std::vector<TimeRow> time_rows(const RunReport& report) {
  if (report.tiling) return tiled_time_rows(report);
  if (report.two_party) return private_time_rows(report);
  const std::optional<Estimate>& predicted = report.predicted;
  const std::vector<StageReport>& shape = report.stages();
  const Typical typical(report);
  std::vector<TimeRow> rows;
  double accounted = 0;
  if (const double wait = typical.wait(); wait > 0.05) {
    rows.push_back({"source queue", wait});
    accounted += wait;
  }
  for (std::size_t i = 0; i < shape.size(); ++i) {
    const StageEstimate* stage = predicted_stage(predicted, shape[i]);
    // What a codec takes belongs to the hop, and stands beside it.
    const auto add_coding = [&](const char* does, Millis StageReport::*measured, Millis StageEstimate::*expected) {
      const double time = typical.mean(i, measured);
      if (time <= 0 && (stage == nullptr || (stage->*expected).count() <= 0)) return;
      accounted += time;
      rows.push_back({fmt::format("{} {}", shape[i].node, does), time,
                      stage != nullptr ? std::optional((stage->*expected).count()) : std::nullopt});
    };
    add_coding("decodes", &StageReport::decode, &StageEstimate::decode);
    std::string what = fmt::format("{} computes", shape[i].node);
    if (stage != nullptr)
      what = stage->has_segment ? fmt::format("{} computes blocks {}..{}", shape[i].node, stage->first_block, stage->last_block)
                                : fmt::format("{} forwards", shape[i].node);
    const double compute = typical.mean(i, &StageReport::compute);
    accounted += compute;
    rows.push_back({what, compute, stage != nullptr ? std::optional(stage->compute.count()) : std::nullopt, false, shape[i].node,
                    computed_layers(report, shape[i])});
    const double queue = typical.mean(i, &StageReport::queue);
    if (queue > 0.05) rows.push_back({fmt::format("{} queue", shape[i].node), queue, 0});
    accounted += queue;
    add_coding("encodes", &StageReport::encode, &StageEstimate::encode);
    const HopEstimate* hop = predicted_hop(predicted, shape[i]);
    const double send = typical.mean(i, &StageReport::send);
    // A stage on the way back need not call anybody.
    if (i + 1 < shape.size() && (hop != nullptr || send > 0)) {
      accounted += send;
      rows.push_back({fmt::format("{} -> {} ({})", shape[i].node, shape[i + 1].node, format_bytes(mean_bytes(report, shape[i]))),
                      send, hop != nullptr ? std::optional(hop->on_link().count()) : std::nullopt, true, shape[i + 1].node});
    }
  }
  rows.push_back({"everything else", std::max(0.0, typical.mean(&RunAnswer::latency) - accounted)});
  return rows;
}

}  // namespace

report::Table time_table(const RunReport& report, bool is_csv) {
  std::vector<report::Table::Column> columns{
      {fmt::format("latency breakdown ({} request{})", report.answered, report.answered == 1 ? "" : "s"), "what",
       report::Table::kLeft},
      {"measured", "measured_ms"},
      {"predicted", "predicted_ms"}};
  // Programs that read csv may know the ratio by its first name, the other way round: both are there.
  if (is_csv) columns.push_back({"predicted / measured", "predicted_over_measured"});
  columns.push_back({"measured / predicted", "measured_over_predicted"});
  report::Table table(std::move(columns));
  const auto time = [](double ms) { return report::Table::Cell(format_millis(Millis(ms)), ms); };
  const auto add = [&](const std::string& what, double measured, std::optional<double> predicted) {
    if (!predicted) return table.add({what, time(measured)});
    const double inverse = measured > 0 ? *predicted / measured : std::nan("");
    const double ratio = *predicted > 0 ? measured / *predicted : std::nan("");
    std::vector<report::Table::Cell> cells{what, time(measured), time(*predicted)};
    if (is_csv) cells.emplace_back("", inverse);
    cells.emplace_back(*predicted > 0 ? fmt::format("{:.2f}", ratio) : "", ratio);
    table.add(std::move(cells));
  };
  for (const TimeRow& row : time_rows(report)) add(is_csv ? row.what : row.label(), row.measured, row.predicted);
  const std::vector<double> all = latencies(report);
  const Percentiles latency = percentiles(all);
  std::optional<double> predicted;
  if (report.predicted && !report.deadline && !has_switched(report)) predicted = report.predicted->latency.count();
  // CSV always has the same rows.
  if (report.answered == 1 && !is_csv) {
    add("latency", latency.median, predicted);
    return table;
  }
  // Where some requests leave early the plan knows their mean, and the one in the middle may be of either kind.
  const bool some_leave = predicted && report.predicted->to_the_end;
  if (some_leave) add("latency, mean", std::accumulate(all.begin(), all.end(), 0.0) / static_cast<double>(all.size()), predicted);
  add("latency, median", latency.median, some_leave ? std::nullopt : predicted);
  add("latency, p90", latency.p90, std::nullopt);
  add("latency, p99", latency.p99, std::nullopt);
  return table;
}

std::string verification_text(const RunReport& report) {
  if (!report.verification.done) return "";
  const Verification& v = report.verification;
  // Those of the warm-up are compared too, and are no part of the run.
  const std::string answers = fmt::format("{} result{}", report.answered, report.answered == 1 ? "" : "s");
  if (!v.random_ops.empty())
    return fmt::format(
        "not compared with the unsplit model: the model uses random numbers ({}), so its results differ between runs",
        fmt::join(v.random_ops, ", "));
  if (v.allowed)
    return fmt::format("{} the unsplit model: largest difference {:.3g}, {:.3g} of the largest magnitude{} (allowed: {:g})",
                       v.holds() ? "within the tolerance of" : "DIFFERENT from", v.difference.absolute, v.difference.relative,
                       v.lossy_codecs.empty() ? "" : fmt::format(", in {}", fmt::join(v.lossy_codecs, ", ")), *v.allowed);
  if (v.is_unjudged())
    return fmt::format(
        "differs from the unsplit model by {:.3g}, {:.3g} of the largest magnitude, as {} does; set --tolerance for a pass or "
        "fail",
        v.difference.absolute, v.difference.relative, fmt::join(v.lossy_codecs, " and "));
  if (v.is_engines)
    return fmt::format(
        "different from the unsplit model (largest difference {:.3g}), but not because of the split: turning off the engine's "
        "optimiser changes the unsplit model's result as much ({:.3g})",
        v.difference.absolute, v.engine_difference.absolute);
  if (v.difference.is_identical) return fmt::format("identical to the unsplit model: every bit of {}", answers);
  if (!v.other_engines.empty())
    return fmt::format(
        "{} the unsplit model: largest difference {:.3g} in {} (allowed between engines: {:g} of the largest magnitude; {})",
        v.holds() ? "within the tolerance of" : "DIFFERENT from", v.difference.absolute, answers, v.tolerance,
        fmt::join(v.other_engines, "; "));
  if (v.difference.is_within_tolerance)
    return fmt::format(
        "equal to the unsplit model within rounding: largest difference {:.3g} in {} (allowed: {:g} of the largest "
        "magnitude)",
        v.difference.absolute, answers, v.tolerance);
  return fmt::format("DIFFERENT from the unsplit model: largest difference {:.3g}", v.difference.absolute);
}

report::BarsFigure time_figure(const RunReport& report, const Cluster& cluster) {
  report::BarsFigure figure{
      .title = "Time per stage", .subtitle = fmt::format("median request of {}", report.answered), .unit = "ms", .height = 0};
  report::Bar measured{.name = "measured"};
  report::Bar predicted{.name = "predicted"};
  for (const TimeRow& row : time_rows(report)) {
    if (std::max(row.measured, row.predicted.value_or(0)) <= 0) continue;
    const std::size_t node = node_index(cluster, row.node);
    figure.parts.push_back({row.label(), row.is_link, node < cluster.nodes.size() ? std::optional(node) : std::nullopt});
    measured.values.push_back(row.measured);
    predicted.values.push_back(row.predicted.value_or(0));
  }
  const auto add = [&](report::Bar bar) {
    bar.total = format_millis(Millis(std::accumulate(bar.values.begin(), bar.values.end(), 0.0)));
    figure.bars.push_back(std::move(bar));
  };
  add(std::move(measured));
  if (report.predicted) add(std::move(predicted));
  return figure;
}

namespace {

void print_stream(const RunReport& report) {
  fmt::print("{:.2f} frames per second with up to {} in flight; slowest: {}, {} ({:.0f} % of the time)\n",
             report.throughput_per_s, report.settings.in_flight, report.bottleneck.what, format_millis(report.bottleneck.time),
             std::min(100.0, report.throughput_per_s * report.bottleneck.time.count() / 10));
  const std::uint64_t frames = report.answered + report.dropped;
  if (report.settings.drop != DropRule::kNone || report.dropped > 0)
    fmt::print("dropped {} of {} frames ({:.0f} %)\n", report.dropped, frames,
               100 * static_cast<double>(report.dropped) / static_cast<double>(frames));
}

void print_gates(const RunReport& report) {
  for (const GateCount& gate : report.gates) fmt::print("{}\n", gate_text(gate));
}

void print_deadline(const Context& context, const RunReport& report) {
  const DeadlineReport& deadline = *report.deadline;
  fmt::print("\n{} of {} results within {}\n", deadline.in_time(), deadline.answered(), format_millis(deadline.deadline));
  report::Table table({{"answered by", "plan", report::Table::kLeft},
                       {"accuracy", "accuracy"},
                       {"results", "answered"},
                       {"on time", "in_time"},
                       {"median", "latency_ms"}});
  for (std::uint32_t i = 0; i < deadline.plans.size(); ++i) {
    const DeadlineCount& count = deadline.plans[i];
    if (count.answered == 0) continue;
    const std::optional<double> latency = median_by(report, i);
    table.add({count.plan.where, fmt::format("{:.3g}", count.plan.values.accuracy), fmt::format("{}", count.answered),
               fmt::format("{}", count.in_time), latency ? format_millis(Millis(*latency)) : ""});
  }
  print_table(context, table, "  ");
  for (const DeadlineReport::LinkNow& link : deadline.links)
    fmt::print("{} -> {} at the end: {}\n", link.from, link.to, format_bandwidth(link.bytes_per_s));
}

void print_switches(const RunReport& report) {
  const adapt::AdaptReport& adaptation = *report.adaptation;
  fmt::print("\nplan switches: {}, retries: {}, failed requests: {}\n", adaptation.switches.size(), adaptation.retries,
             report.failed);
  if (adaptation.hedges > 0) fmt::print("hedges: {}\n", adaptation.hedges);
  for (const adapt::Switch& one : adaptation.switches)
    fmt::print("  {:7.1f} s  {}: {}\n", one.at.count() / 1e3, one.to, printable(one.why, kMessageBytesMax));
}

// "12 of 20 requests", "12 requests".
std::string progress_of(const RunReport& report) {
  const std::uint64_t done = report.answered;
  return report.settings.requests > 0 ? fmt::format("{} of {} requests", done, report.settings.requests)
                                      : fmt::format("{} request{}", done, done == 1 ? "" : "s");
}

}  // namespace

void print_choice(const Context& context, const Task& task) {
  const PlanAnswer& chosen = task.chosen;
  if (is_prose(context) && chosen.is_predicted) {
    print_headline("Plan", label_of(chosen, chosen), chosen.values);
    // A given plan may answer another question than the least latency.
    if (!task.spec.choice.is_given()) fmt::print("{}\n", verdict_of(chosen));
    if (const std::string tiles = tiles_text(chosen); !tiles.empty() && !task.spec.choice.is_fixed()) fmt::print("{}\n", tiles);
  } else if (is_prose(context) && !chosen.plan.segments.empty()) {
    fmt::print("Plan: {}.\n", plan_label(task.cluster, outline_of(task.loaded, chosen.plan), chosen.plan));
  }
  if (context.quiet) return;
  for (const std::string& note : chosen.inputs.notes) fmt::print(stderr, "note: {}\n", note);
}

void print_run_notes(const Context& context, const RunReport& report) {
  if (report.ended)
    fmt::print(stderr, "tideline: stopped after {}; the figures cover only those: {}\n", progress_of(report),
               printable(report.ended->message, kMessageBytesMax));
  if (report.last_failure)
    fmt::print(stderr, "tideline: {} request{} failed, the last one with: {}\n", report.failed, report.failed == 1 ? "" : "s",
               printable(report.last_failure->message, kMessageBytesMax));
  for (const UnreadFile& file : report.unread)
    fmt::print(stderr, "tideline: skipped {}\n", printable(file.why, kMessageBytesMax));
  if (!report.unread.empty())
    fmt::print(stderr, "tideline: {} input{} cannot be read; continuing with the others\n", report.unread.size(),
               report.unread.size() == 1 ? "" : "s");
  if (!context.quiet)
    for (const std::string& note : report.notes) fmt::print(stderr, "note: {}\n", printable(note, kMessageBytesMax));
}

namespace {

void print_run(const Context& context, const RunReport& report, const std::string& emulation, const Advice& advice,
               const Replay& replay) {
  print_run_notes(context, report);
  if (context.output == Output::kJson) {
    nlohmann::json json = to_json(report, emulation, advice);
    if (!replay.empty()) json.update(timeline_json(report, replay));
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    return;
  }
  print_results(context, report);
  if (!is_csv(context)) fmt::print("\n");
  print_table(context, time_table(report, is_csv(context)), "  ");
  if (is_csv(context)) return;
  if (context.output == Output::kMarkdown) fmt::print("\n");
  if (report.settings.is_stream() || report.readings || report.dropped > 0) print_stream(report);
  if (report.readings && !report.readings->columns.empty()) fmt::print("Columns: {}\n", report.readings->columns);
  if (report.readings) fmt::print("{}\n", series::describe(*report.readings));
  print_gates(report);
  if (report.two_party) fmt::print("{}", private_text(*report.two_party));
  if (report.deadline) print_deadline(context, report);
  for (const auto& [variant, count] : report.variants)
    fmt::print("variant {} computed {} of {} results\n", variant, count, report.answered);
  for (const MeasuredAgreement& option : report.agreement) fmt::print("{}\n", option.report());
  if (report.adaptation) print_switches(report);
  if (!replay.compared.empty()) {
    fmt::print("\n");
    print_table(context, comparison_table(report, replay), "  ");
    fmt::print("\n");
  }
  if (!emulation.empty()) fmt::print("links: {}\n", emulation);
  if (const auto& receipt = report.answers.front().receipt)
    fmt::print("the results are on {}, {}\n", report.result_to.place,
               receipt->is_written ? "in its results folder"
                                   : "in memory only: start it with `tideline node --results DIR` to write them to disk");
  if (const std::string verified = verification_text(report); !verified.empty()) fmt::print("\n{}\n", verified);
  if (report.answered == 1 && !report.ended) fmt::print("\nThese times are of one request; -n 20 measures a median.\n");
  if (!advice.sentences.empty()) fmt::print("\n");
  for (const std::string& sentence : advice.sentences) fmt::print("{}\n", printable(sentence, kMessageBytesMax));
  if (report.ended) fmt::print("\nstopped after {}: the figures cover only those\n", progress_of(report));
}

}  // namespace

int exit_code_after(const RunReport& report) {
  if (report.ended) return exit_code_of(*report.ended);
  if (report.last_failure) return exit_code_of(*report.last_failure);
  if (report.verification.done && !report.verification.holds()) return kExitThresholdMissed;
  if (report.two_party && report.two_party->different > 0) return kExitThresholdMissed;
  return report.unread.empty() ? kExitOk : kExitBadInput;
}

Status finish_run(Context& context, const RunArguments& arguments, const RunReport& report, const PlanAnswer& chosen,
                  const Cluster& cluster, const std::string& emulation, const std::string& answers, const Replay& replay) {
  // What was measured is printed also where there is no time to think about it.
  Advice advice;
  // It judges a prediction for requests that run to the end.
  if (!context.interrupted.cancelled() && !report.has_early_answers() && !report.deadline && !has_switched(report))
    if (auto given = advise(report, chosen, cluster, StepBar(context).control())) advice = std::move(*given);
  // One request may be slow by chance.
  if (report.answered == 1 && arguments.corrected_plan.empty()) advice = Advice{.ratio = advice.ratio};
  // A given plan may keep limits of which this run knows nothing, such as --keep-on-source.
  if (advice.correction && arguments.choice.is_given() && arguments.inputs.profiles.empty() && arguments.corrected_plan.empty()) {
    std::erase(advice.sentences, describe(*advice.correction));
    advice.correction.reset();
  }
  print_run(context, report, emulation, advice, replay);
  context.exit_code = exit_code_after(report);
  TIDELINE_CHECK_OK(read_texts(context, arguments, answers));
  TIDELINE_CHECK_OK(write_run_page(context, arguments, report, chosen, advice.sentences, answers, cluster, replay));
  if (!advice.correction) return {};
  if (arguments.corrected_plan.empty()) {
    if (is_prose(context)) fmt::print("Save that plan with --corrected-plan FILE, and run it with --plan FILE.\n");
    return {};
  }
  TIDELINE_CHECK_OK(
      write_file_atomic(arguments.corrected_plan, write_plan_file(plan_to_save(advice.correction->plan, chosen, nullptr))));
  if (!context.quiet) fmt::print(stderr, "wrote {}\n", arguments.corrected_plan);
  return {};
}

}  // namespace tideline::app
