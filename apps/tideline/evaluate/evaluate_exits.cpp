#include "evaluate_exits.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <optional>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "cli/page_file.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/files.h"
#include "core/report/svg.h"
#include "models/evaluate/exits.h"
#include "models/load/load.h"
#include "models/model/model_config.h"
#include "options/model_options.h"

namespace tideline::app {
namespace {

// Most is decided near the end where only sure answers leave.
constexpr std::array kWidths{0.0, 0.001, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 1.0};

struct Exit {
  std::string output;
  double flops = 0;         // of the trunk before it
  double head = 0;          // of its own
  std::uint32_t after = 0;  // blocks of the trunk
  Bytes bytes = 0;          // of the cut there: what a request that goes on sends to a next machine
};

// The exits from the first on, what all outputs say of the samples (the whole model's is the last), and how long it takes to get
// as far as each.
struct Measured {
  std::vector<Exit> exits;
  std::vector<train::ExitAnswers> answers;
  std::vector<Millis> times;
  std::vector<double> flops;  // the same in work
  Millis without_exits{0};
  double flops_without_exits = 0;
};

struct Row {
  std::optional<double> threshold;  // none: the gates of model.yaml
  train::Leaving leaving;
  std::vector<double> bytes;  // that a request sends behind each exit, on average
  Millis time{0};             // of a request, on average
  double flops = 0;
};

Result<Measured> measure(const Context& context, const ExitsQuestion& question, const Configured& configured,
                         const train::DataSet& data, const train::EvaluateOptions& options) {
  Measured measured;
  {
    TIDELINE_TRY(const LoadedModel loaded, load_model({.model = question.model,
                                                       .config = question.config,
                                                       .threads = question.threads,
                                                       .needs_sample = false,
                                                       .needs_labels = false},
                                                      StepBar(context).control()));
    const auto flops_of = [](const Chain& chain, std::size_t first, std::size_t end) {
      double sum = 0;
      for (std::size_t k = first; k < end; ++k) sum += static_cast<double>(chain.blocks[k].flops);
      return sum;
    };
    for (const LoadedExit& exit : loaded.exits) {
      const std::uint32_t after = exit.chain.exit->after;
      measured.exits.push_back({.output = exit.chain.exit->output,
                                .flops = flops_of(exit.chain, 0, after),
                                .head = flops_of(exit.chain, after, exit.chain.blocks.size()),
                                .after = after,
                                .bytes = loaded.chain.cuts[after].bytes});
    }
    measured.flops_without_exits = flops_of(loaded.chain, 0, loaded.chain.blocks.size());
  }
  std::stable_sort(measured.exits.begin(), measured.exits.end(), [](const Exit& a, const Exit& b) { return a.after < b.after; });
  double heads = 0;
  for (const Exit& exit : measured.exits) measured.flops.push_back(exit.flops + (heads += exit.head));
  measured.flops.push_back(measured.flops_without_exits + heads);
  TIDELINE_TRY(const auto engine, make_engine({.threads = question.threads}));
  std::vector<std::string> outputs;
  for (const Exit& exit : measured.exits) outputs.push_back(exit.output);
  ModelOptions whole{.shapes = configured.shapes, .input = std::nullopt, .outputs = {}, .exits = configured.exit_names()};
  whole.noise = configured.noise;
  if (configured.output) whole.outputs = configured.output->tensors;
  TIDELINE_TRY(const Model model, read_model(question.model, whole));
  outputs.push_back(model.graph().tensor(model.graph().outputs.front()).spec.name);

  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  for (const std::string& output : outputs) {
    Progress progress(context, "evaluating " + printable(output), data.size());
    const train::EvaluateControl control{.cancel = context.interrupted,
                                         .progress = [&](std::size_t done, std::size_t) { progress.advance_to(done); },
                                         .note = [&](const std::string& text) { print_note(context, text); }};
    TIDELINE_TRY(const Model one,
                 read_model(question.model, {.shapes = configured.shapes, .outputs = {output}, .noise = configured.noise}));
    TIDELINE_TRY(std::vector<float> logits, train::answers(*engine, one, data, rows, options, control));
    const std::size_t classes = logits.size() / data.size();
    measured.answers.push_back({output, classes, std::move(logits)});
  }
  // A request that goes on has paid for the heads that it has passed.
  std::vector<std::vector<std::string>> sets{{outputs.back()}};
  for (std::size_t k = 1; k <= outputs.size(); ++k)
    sets.emplace_back(outputs.begin(), outputs.begin() + static_cast<std::ptrdiff_t>(k));
  TIDELINE_TRY(measured.times, train::run_times(*engine, model, sets, data, options, context.interrupted));
  measured.without_exits = measured.times.front();
  measured.times.erase(measured.times.begin());
  return measured;
}

Row row_of(const Measured& measured, const train::DataSet& data, const std::vector<ExitRule>& rules,
           std::optional<double> threshold) {
  Row row{.threshold = threshold, .leaving = train::leave(measured.answers, data.labels, rules)};
  double going_on = 1;
  for (std::size_t k = 0; k < measured.answers.size(); ++k) {
    row.time += row.leaving.left[k].value * measured.times[k];
    row.flops += row.leaving.left[k].value * measured.flops[k];
    going_on -= row.leaving.left[k].value;
    if (k < measured.exits.size()) row.bytes.push_back(std::max(0.0, going_on) * static_cast<double>(measured.exits[k].bytes));
  }
  return row;
}

// The rules that the gates of model.yaml have for these exits; an exit without one is never taken. None where there are no such
// gates.
std::optional<std::vector<ExitRule>> rules_of(const std::vector<GateSection>& gates, const std::vector<Exit>& exits) {
  std::vector<ExitRule> rules;
  bool has_gates = false;
  for (const Exit& exit : exits) {
    rules.push_back({.measure = ExitMeasure::kProbability, .threshold = 2});
    for (const GateSection& gate : gates)
      if (const auto* const of_exit = std::get_if<ExitGate>(&gate); of_exit != nullptr && of_exit->output == exit.output) {
        rules.back() = of_exit->rule;
        has_gates = true;
      }
  }
  return has_gates ? std::optional(std::move(rules)) : std::nullopt;
}

std::vector<Row> rows_of(const Measured& measured, const train::DataSet& data, const std::vector<GateSection>& gates,
                         ExitMeasure by) {
  std::vector<Row> rows;
  if (const auto rules = rules_of(gates, measured.exits)) rows.push_back(row_of(measured, data, *rules, std::nullopt));
  for (const double width : kWidths) {
    const double threshold = by == ExitMeasure::kEntropy ? width : 1 - width;
    const std::vector<ExitRule> rules(measured.exits.size(), ExitRule{.measure = by, .threshold = threshold});
    rows.push_back(row_of(measured, data, rules, threshold));
  }
  return rows;
}

// What model.yaml is to say for plans to know who leaves: its own gates, or else the loosest threshold that costs no accuracy.
std::string gates_text(const Measured& measured, const train::DataSet& data, const std::vector<Row>& rows,
                       const std::vector<GateSection>& gates, ExitMeasure by) {
  const std::vector<ExitRule> never(measured.exits.size(), {.measure = ExitMeasure::kProbability, .threshold = 2});
  const double whole = train::leave(measured.answers, data.labels, never).accuracy.value;
  const Row* chosen = nullptr;
  for (const Row& row : rows)
    if (!row.threshold || (row.leaving.accuracy.value >= whole && (chosen == nullptr || chosen->threshold))) chosen = &row;
  if (chosen == nullptr) return "";
  const auto rules = rules_of(gates, measured.exits);
  std::string text = fmt::format("accuracy {:.4g} with these gates in model.yaml (the planner uses their shares):\ngates:\n",
                                 chosen->leaving.accuracy.value);
  for (std::size_t k = 0; k < measured.exits.size(); ++k) {
    const ExitRule rule = rules ? (*rules)[k] : ExitRule{.measure = by, .threshold = *chosen->threshold};
    if (rule.threshold > 1) continue;  // no gate
    std::string classes;
    for (const ExitRule::OfClass& one : rule.classes)
      classes += fmt::format("{}{}: {:g}", classes.empty() ? ", classes: {" : ", ", one.index, one.threshold);
    if (!classes.empty()) classes += "}";
    text += fmt::format("  - {{exit: {}, {}: {:g}{}, share: {:.4g}}}\n", nlohmann::json(measured.exits[k].output).dump(),
                        to_string(rule.measure), rule.threshold, classes, chosen->leaving.left[k].value);
  }
  return text;
}

report::Table::Cell percent(double share) { return {fmt::format("{:.2f} %", 100 * share), share}; }

report::Table table_of(const Measured& measured, const std::vector<Row>& rows, ExitMeasure by) {
  std::vector<report::Table::Column> columns{
      {std::string(to_string(by)), "threshold"}, {"accuracy", "accuracy"}, {"from", "accuracy_low"}, {"to", "accuracy_high"}};
  for (const Exit& exit : measured.exits) {
    columns.push_back({"exit rate at " + exit.output, "left_" + exit.output});
    columns.push_back({"bytes forwarded", "bytes_" + exit.output});
  }
  columns.push_back({"FLOPs", "flops"});
  columns.push_back({"time", "time_ms"});
  columns.push_back({"speed-up", "speed_up"});
  report::Table table(std::move(columns));
  for (const Row& row : rows) {
    std::vector<report::Table::Cell> cells{
        row.threshold ? report::Table::Cell(fmt::format("{:g}", *row.threshold), *row.threshold)
                      : report::Table::Cell("model.yaml"),
        percent(row.leaving.accuracy.value), percent(row.leaving.accuracy.low), percent(row.leaving.accuracy.high)};
    for (std::size_t k = 0; k < measured.exits.size(); ++k) {
      cells.push_back(percent(row.leaving.left[k].value));
      cells.emplace_back(format_bytes(static_cast<Bytes>(row.bytes[k])), row.bytes[k]);
    }
    const double speed_up = measured.without_exits / row.time;
    cells.emplace_back(fmt::format("{:.1f} %", 100 * row.flops / measured.flops_without_exits), row.flops);
    cells.emplace_back(format_millis(row.time), row.time.count());
    cells.emplace_back(fmt::format("{:.2f}", speed_up), speed_up);
    table.add(std::move(cells));
  }
  return table;
}

nlohmann::json json_of(const train::Share& share) { return {{"value", share.value}, {"low", share.low}, {"high", share.high}}; }

nlohmann::json json_of(const Measured& measured, const Row& row) {
  nlohmann::json exits = nlohmann::json::array();
  for (std::size_t k = 0; k < measured.exits.size(); ++k)
    exits.push_back({{"output", measured.exits[k].output},
                     {"left", json_of(row.leaving.left[k])},
                     {"accuracy", json_of(row.leaving.accuracies[k])},
                     {"bytes", row.bytes[k]}});
  nlohmann::json json{{"accuracy", json_of(row.leaving.accuracy)},
                      {"exits", std::move(exits)},
                      {"flops", row.flops},
                      {"time_ms", row.time.count()},
                      {"speed_up", measured.without_exits / row.time}};
  if (row.threshold) json["threshold"] = *row.threshold;
  return json;
}

std::string json_text(const Measured& measured, const std::vector<Row>& rows, ExitMeasure by, std::size_t samples,
                      const Sha256& model) {
  nlohmann::json json{{"samples", samples},
                      {"model_sha256", model.hex()},
                      {"measure", to_string(by)},
                      {"time_ms", measured.without_exits.count()},
                      {"flops", measured.flops_without_exits},
                      {"thresholds", nlohmann::json::array()}};
  for (const Row& row : rows) {
    if (row.threshold)
      json["thresholds"].push_back(json_of(measured, row));
    else
      json["gates"] = json_of(measured, row);
  }
  return json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace);
}

report::LineChart chart_of(const Measured& measured, const std::vector<Row>& rows, const ExitsQuestion& question,
                           std::size_t samples) {
  report::LineChart chart{.title = "Early-exit rate and cost",
                          .subtitle = question.title,
                          .x = {.label = fmt::format("threshold ({})", to_string(question.measure)), .min = 0, .max = 1},
                          .y = {.label = "%", .min = 0, .max = 100},
                          .note = fmt::format("{} samples; the band is the 95 % confidence interval", samples)};
  report::Line accuracy{.name = "accuracy", .emphasis = report::Emphasis::kStrong};
  report::Line time{.name = "time of the model without exits"};
  std::vector<report::Line> left;
  for (const Exit& exit : measured.exits) left.push_back({.name = "exit at " + printable(exit.output)});
  std::vector<const Row*> sorted;
  for (const Row& row : rows)
    if (row.threshold) sorted.push_back(&row);
  std::sort(sorted.begin(), sorted.end(), [](const Row* a, const Row* b) { return *a->threshold < *b->threshold; });
  for (const Row* row : sorted) {
    const double x = *row->threshold;
    accuracy.points.push_back({x, 100 * row->leaving.accuracy.value});
    accuracy.low.push_back({x, 100 * row->leaving.accuracy.low});
    accuracy.high.push_back({x, 100 * row->leaving.accuracy.high});
    time.points.push_back({x, std::min(100.0, 100 * (row->time / measured.without_exits))});
    for (std::size_t k = 0; k < left.size(); ++k) left[k].points.push_back({x, 100 * row->leaving.left[k].value});
  }
  chart.lines.push_back(std::move(accuracy));
  for (report::Line& line : left) chart.lines.push_back(std::move(line));
  chart.lines.push_back(std::move(time));
  return chart;
}

}  // namespace

Status evaluate_exits(const Context& context, const ExitsQuestion& question, const Configured& configured,
                      const train::DataSet& data, const train::EvaluateOptions& options) {
  if (configured.exits.empty())
    return Error{ErrorCode::kInvalidArgument,
                 "--exits: give the model's exits with --config model.yaml (exits: [{output: .., accuracy: ..}])"};
  if (question.model == "-")
    return Error{ErrorCode::kInvalidArgument, "--exits reads the model several times: give a file, not standard input"};
  TIDELINE_TRY(const std::string yaml, read_file(question.config, limits::kConfigFileBytesMax));
  TIDELINE_TRY(const ModelConfig config, parse_model_config(yaml, question.config));
  TIDELINE_TRY(const Measured measured, measure(context, question, configured, data, options));
  const std::vector<Row> rows = rows_of(measured, data, config.gates, question.measure);
  TIDELINE_TRY(const Model model, read_model(question.model, {}));
  const std::string json = json_text(measured, rows, question.measure, data.size(), model.sha256());
  if (!question.curve.empty()) TIDELINE_CHECK_OK(write_file_atomic(question.curve, json + "\n"));
  if (context.output == Output::kJson) {
    fmt::print("{}\n", json);
  } else {
    print_table(context, table_of(measured, rows, question.measure));
    if (is_prose(context))
      fmt::print("the model without exits takes {}; {} samples, 95 % confidence intervals\n",
                 format_millis(measured.without_exits), data.size());
    if (is_prose(context)) fmt::print("{}", gates_text(measured, data, rows, config.gates, question.measure));
  }
  if (question.svg.empty() && question.report.empty()) return {};
  const std::string figure = render(chart_of(measured, rows, question, data.size()));
  if (!question.svg.empty()) TIDELINE_CHECK_OK(write_file_atomic(question.svg, figure));
  report::Page page("Early exits: " + question.title);
  page.figure(figure);
  page.table(table_of(measured, rows, question.measure));
  return write_page(context, question.report, std::move(page));
}

}  // namespace tideline::app
