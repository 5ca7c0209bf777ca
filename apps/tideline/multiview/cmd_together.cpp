// tideline together: several devices answer one question, over a cluster; and how well they do when some of them are dead.
#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/report/svg.h"
#include "core/report/table.h"
#include "options/hub_models.h"
#include "options/log_option.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "runtime/multiview/absent_devices.h"
#include "together_cluster.h"

namespace tideline::app {
namespace {

using nlohmann::json;

void print_json(const json& printed) { fmt::print("{}\n", printed.dump(2, ' ', false, json::error_handler_t::replace)); }

// Without a cluster: accuracy with dead devices.
Status print_absent(const Context& context, const TogetherArguments& arguments, const GroupModel& model) {
  TIDELINE_TRY(const train::DataSet data, train::read_data(arguments.data));
  train::EvaluateOptions options;
  if (model.input) options = {.mean = model.input->mean[0], .std = model.input->std[0]};
  TIDELINE_TRY(const std::vector<AbsentRow> rows, accuracy_without(model, data, options, StepBar(context).control()));
  std::vector<report::Table::Column> columns{{"dead", "dead"}, {"best device alone", "alone"}};
  std::vector<report::Line> lines{{.name = "best device alone", .emphasis = report::Emphasis::kFaint}};
  for (const GroupExit& exit : model.exits) {
    columns.push_back({printable(exit.output), exit.output});
    lines.push_back({.name = printable(exit.output)});
  }
  lines.back().emphasis = report::Emphasis::kStrong;
  const bool has_gates =
      std::any_of(model.exits.begin(), model.exits.end(), [](const GroupExit& exit) { return exit.rule.has_value(); });
  if (has_gates) columns.push_back({"with gates", "gated"});
  report::Table table(columns);
  json list = json::array();
  for (const AbsentRow& row : rows) {
    const auto cell = [](const Accuracies& of) {
      return report::Table::Cell(fmt::format("{:.1f} % ({:.1f})", 100 * of.mean, 100 * of.worst), of.mean);
    };
    const auto add_point = [&](report::Line& line, const Accuracies& of) {
      line.points.push_back({static_cast<double>(row.dead), 100 * of.mean});
    };
    const auto both = [](const Accuracies& of) { return json{{"mean", of.mean}, {"worst", of.worst}}; };
    std::vector<report::Table::Cell> cells{std::to_string(row.dead), cell(row.alone)};
    json exits = json::array();
    add_point(lines.front(), row.alone);
    for (std::size_t i = 0; i < row.exits.size(); ++i) {
      cells.push_back(cell(row.exits[i]));
      add_point(lines[i + 1], row.exits[i]);
      exits.push_back({{"output", model.exits[i].output}, {"accuracy", both(row.exits[i])}, {"left", row.left[i]}});
    }
    if (has_gates) cells.push_back(cell(row.gated));
    table.add(std::move(cells));
    list.push_back({{"dead", row.dead},
                    {"choices", row.choices},
                    {"alone", both(row.alone)},
                    {"gated", both(row.gated)},
                    {"exits", std::move(exits)}});
  }
  if (!arguments.svg.empty()) {
    report::LineChart chart{.title = "Accuracy with failed devices",
                            .subtitle = printable(arguments.model),
                            .x = {.label = "failed devices", .min = 0, .max = static_cast<double>(rows.size() - 1), .ticks = {}},
                            .y = {.label = "accuracy (%)", .min = 0, .max = 100, .ticks = {}},
                            .note = fmt::format("{} samples; mean over the combinations of failed devices", data.size())};
    for (std::size_t i = 0; i < rows.size(); ++i) chart.x.ticks.push_back(static_cast<double>(i));
    chart.lines = std::move(lines);
    TIDELINE_CHECK_OK(write_file_atomic(arguments.svg, render(chart)));
  }
  if (context.output == Output::kJson) {
    print_json({{"samples", data.size()}, {"rows", std::move(list)}});
    return {};
  }
  print_table(context, table);
  if (is_prose(context))
    fmt::print("\nAccuracy on {} samples: mean and worst case over the combinations of failed devices.\n", data.size());
  return {};
}

// Each mode has options that the others would not read.
Status check_mode_options(CLI::App& command, const TogetherArguments& arguments) {
  const auto refuse = [&](std::initializer_list<const char*> options, std::string_view why) -> Status {
    for (const char* option : options)
      if (command.get_option(option)->count() > 0) return Error{ErrorCode::kInvalidArgument, fmt::format("{} {}", option, why)};
    return {};
  };
  if (arguments.cluster.empty())
    return refuse({"--input", "--cameras", "--rate", "--recent", "--events", "--devices", "--plan", "--device-timeout",
                   "--timeout", "--requests", "--verify", "--trust", "--open-to", "--source"},
                  "needs --cluster FILE");
  TIDELINE_CHECK_OK(refuse({"--data", "--svg"}, "belongs to the evaluation in this process: omit it, or omit --cluster"));
  return arguments.cameras.empty() ? refuse({"--recent"}, "is the maximum age of a camera frame, and needs --cameras") : Status();
}

Status run(Context& context, CLI::App& command, const TogetherArguments& arguments) {
  TIDELINE_CHECK_OK(check_mode_options(command, arguments));
  if (!arguments.cluster.empty()) {
    if (arguments.input.empty() == arguments.cameras.empty())
      return Error{ErrorCode::kInvalidArgument,
                   "--cluster needs images: give --input FOLDER with one subfolder per device, or name the devices' cameras with "
                   "--cameras"};
    return run_group(context, arguments);
  }
  if (arguments.data.empty())
    return Error{
        ErrorCode::kInvalidArgument,
        "give --cluster FILE and --input FOLDER to run on devices, or --data DATA to measure accuracy with failed devices"};
  TIDELINE_TRY(const GroupModel model, GroupModel::load({.model = arguments.model, .config = arguments.config, .pictures = {}},
                                                        StepBar(context).control()));
  return print_absent(context, arguments, model);
}

}  // namespace

void add_together_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand(
      "multiview", "Run multi-view inference: combine several devices' views of one scene, even if some devices fail");
  command.alias("together");
  const auto arguments = std::make_shared<TogetherArguments>();
  command.add_option("model", arguments->model, "A multi-view model (docs/guides/parallel.md)")->required()->type_name("MODEL");
  command
      .add_option("--config", arguments->config,
                  "model.yaml: `input` for each device's preprocessing, `gates` for the early exits")
      ->type_name("FILE");
  command
      .add_option("--cluster", arguments->cluster,
                  "Cluster file with the devices and their upstream nodes, which must be running")
      ->type_name("FILE");
  command.add_option("--input", arguments->input, "Folder with one subfolder of images per device, named after its node")
      ->type_name("FOLDER");
  command
      .add_option(
          "--cameras", arguments->cameras,
          "Read the devices' own cameras continuously: a camera name from `tideline node --cameras`, or one name per device")
      ->delimiter(',')
      ->type_name("NAME,..");
  add_rate_option(command, arguments->rate, "Requests per second (default: 1 with --cameras, unlimited with --input)");
  command.add_option("--recent", arguments->recent, "Maximum age of a camera frame")->type_name("TIME")->capture_default_str();
  add_task_options(command, arguments->task, {"--source", "--events"});
  command
      .add_option("--devices", arguments->devices,
                  "Devices in the order of the model's inputs (default: all nodes of tier `device`)")
      ->delimiter(',')
      ->type_name("NAME,..");
  command.add_option("--plan", arguments->plan, "Placement of the upstream parts, as written by `plan MODEL --plan-out FILE`")
      ->type_name("FILE");
  command.add_option("--device-timeout,--patience", arguments->patience, "How long to wait for a device's response")
      ->type_name("TIME")
      ->capture_default_str();
  command.add_option("--timeout", arguments->timeout, "Timeout per request")->type_name("TIME")->capture_default_str();
  command
      .add_option("-n,--requests", arguments->requests,
                  "Number of requests (default: one per frame set; unlimited with --cameras)")
      ->check(CLI::Range(1, 1'000'000));
  command.add_flag("--verify", arguments->verify, "Compare every result with the unsplit model, run in this process");
  command
      .add_option("--data", arguments->data,
                  "Without a cluster: evaluate these labelled samples with an increasing number of failed devices")
      ->type_name("DATA");
  command.add_option("--svg", arguments->svg, "Write that evaluation as an SVG figure")->type_name("FILE");
  add_output_option(command, context, true);
  command.footer(
      "Each device sends class scores. If the combined result is not confident enough, the devices also send 1-bit features.\n"
      "Examples:\n"
      "  tideline multiview ddnn.onnx --config ddnn.yaml --cluster cluster.yaml --input views/\n"
      "  tideline multiview ddnn.onnx --config ddnn.yaml --cluster cluster.yaml --cameras door --rate 2 --events seen.jsonl\n"
      "  tideline multiview ddnn.onnx --config ddnn.yaml --data npy:views/test --svg dead.svg");
  add_trust_option(command, context);
  add_log_level_option(command);
  on_run(command, context, [&context, &command, arguments]() -> Status {
    TIDELINE_CHECK_OK(fetch_model(context, arguments->model));
    return run(context, command, *arguments);
  });
}

}  // namespace tideline::app
