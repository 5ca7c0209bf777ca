// tideline together: several devices answer one question, over a cluster; and how well they do when some of them are dead.
#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"
#include "core/report/svg.h"
#include "core/report/table.h"
#include "planning/choose/read_inputs.h"
#include "planning/plan/plan.h"
#include "run_answers.h"
#include "runtime/multiview/absent_devices.h"
#include "runtime/multiview/device_group.h"
#include "runtime/multiview/group_answers.h"
#include "runtime/multiview/group_reference.h"
#include "runtime/multiview/moments.h"
#include "together_run.h"

namespace tideline::app {
namespace {

using nlohmann::json;

struct TogetherArguments {
  std::string model;
  std::string config;
  std::string cluster;
  std::string input;
  std::vector<std::string> cameras;
  std::vector<std::string> devices;
  std::vector<std::string> answers;
  double rate = 1;
  std::string recent = "1s";
  std::string plan;
  std::string patience = "1s";
  std::string timeout = "30s";
  std::uint32_t requests = 0;
  bool verify = false;
  std::string data;
  std::string svg;
};

void print_json(const json& printed) { fmt::print("{}\n", printed.dump(2, ' ', false, json::error_handler_t::replace)); }

// Places that are told of answers, and how these become events.
struct Told {
  std::optional<GroupAnswers> answers;  // nothing: nobody is told
  RunSettings settings;
  EventSource events;

  void tell(const DeviceGroup::Answer& answer, std::size_t number, std::int64_t taken_ms, const CancelToken& cancel) {
    if (!answers) return;
    Result<RunAnswer> told = answers->told(answer, cancel);
    if (!told) return;
    InferResponse response(std::move(*told));
    for (const DeviceGroup::Missing& missing : answer.missing) response.missing.push_back({missing.node, missing.why});
    settings.publisher->publish(events, {.inputs = nullptr, .frame = {.number = number, .taken_ms = taken_ms}}, response,
                                answer.latency);
  }
};

Status ask_files(const TogetherArguments& arguments, const GroupModel& model, DeviceGroup& group,
                 const std::vector<MomentFiles>& moments, Told& told, GroupRun& run, const Control& control) {
  TIDELINE_TRY(const Millis timeout, parse_duration(arguments.timeout));
  std::optional<GroupReference> reference;
  if (arguments.verify) {
    TIDELINE_TRY(reference, GroupReference::load(model));
  }
  const std::size_t count = arguments.requests > 0 ? arguments.requests : moments.size();
  for (std::size_t i = 0; i < count; ++i) {
    control.report({"Asking", i, count, ""});
    const MomentFiles& files = moments[i % moments.size()];
    TIDELINE_TRY(Moment pictures, read_moment(model, files));
    const std::int64_t taken_ms = wall_ms();
    TIDELINE_TRY(DeviceGroup::Answer answer,
                 group.ask(std::move(pictures), deadline_in(std::chrono::duration_cast<Nanos>(timeout)), control.cancel));
    if (reference) {
      TIDELINE_TRY(const Moment again, read_moment(model, files));
      TIDELINE_TRY(const GroupReference::Verdict verdict, reference->judge(again, answer, control.cancel));
      run.add(verdict);
    }
    told.tell(answer, i, taken_ms, control.cancel);
    run.add(files.name, std::move(answer));
  }
  return {};
}

// What people see of a run that goes on: who is missing now, and why, whenever that changes.
class MissingNews {
 public:
  explicit MissingNews(const Context& context) : is_shown_(!context.quiet) {}
  void say(const std::vector<DeviceGroup::Missing>& missing) {
    std::string names;
    std::string lines;
    for (const DeviceGroup::Missing& one : missing) {
      names += one.node + " ";
      lines += fmt::format("{}without {}: {}", lines.empty() ? "" : "\n  ", one.node, printable(one.why, 200));
    }
    say(names, lines.empty() ? "all devices online" : lines);
  }
  void say(const std::string& key, const std::string& line) {
    if (is_shown_ && key != last_) fmt::print(stderr, "{}  {}\n", time_text(wall_ms()), line);
    last_ = key;
  }

 private:
  const bool is_shown_;
  std::string last_ = "?";
};

// Goes on until it was asked for so many answers, until all videos are over, or Ctrl-C.
Status ask_cameras(const Context& context, const TogetherArguments& arguments, const GroupModel& model, DeviceGroup& group,
                   Told& told, GroupRun& run) {
  const CancelToken& cancel = context.interrupted;
  TIDELINE_TRY(const Millis timeout, parse_duration(arguments.timeout));
  std::optional<GroupReference> reference;
  if (arguments.verify) {
    TIDELINE_TRY(reference, GroupReference::load(model));
  }
  MissingNews news(context);
  const auto interval = std::chrono::duration_cast<SteadyTime::duration>(std::chrono::duration<double>(1 / arguments.rate));
  SteadyTime due = std::chrono::steady_clock::now();
  while (!cancel.wait_for(due - std::chrono::steady_clock::now())) {
    due = std::max(due + interval, std::chrono::steady_clock::now());
    const SteadyTime deadline = deadline_in(std::chrono::duration_cast<Nanos>(timeout));
    const std::int64_t taken_ms = wall_ms();
    Result<DeviceGroup::Answer> answer = group.ask_cameras(deadline, cancel);
    if (cancel.cancelled()) break;
    if (!answer && answer.error().code != ErrorCode::kDisconnected) {
      if (run.count() == 0) return answer.error();
      news.say("over", answer.error().message);
      break;
    }
    if (!answer) {
      news.say("nobody", answer.error().message);
      continue;
    }
    news.say(answer->missing);
    if (reference) {
      TIDELINE_TRY(const Moment pictures, group.last_pictures(*answer, deadline, cancel));
      TIDELINE_TRY(const GroupReference::Verdict verdict, reference->judge(pictures, *answer, cancel));
      run.add(verdict);
    }
    told.tell(*answer, run.count(), taken_ms, cancel);
    run.add(time_text(taken_ms), std::move(*answer));
    if (run.count() == arguments.requests) break;
  }
  return {};
}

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

Status run_on_cluster(Context& context, const TogetherArguments& arguments) {
  TIDELINE_TRY(const Cluster cluster, read_cluster(arguments.cluster));
  TIDELINE_TRY(const Millis patience, parse_duration(arguments.patience));
  GroupChoice choice{.devices = arguments.devices, .patience = std::chrono::duration_cast<Nanos>(patience)};
  if (choice.devices.empty()) choice.devices = devices_of(cluster);
  const bool is_live = !arguments.cameras.empty();
  std::vector<std::string> folders;
  if (is_live) {
    TIDELINE_TRY(const Millis recent, parse_duration(arguments.recent));
    choice.age_max = std::chrono::duration_cast<Nanos>(recent);
    choice.cameras = arguments.cameras;
    if (choice.cameras.size() == 1) choice.cameras.assign(choice.devices.size(), arguments.cameras.front());
    choice.shows_pictures = arguments.verify;
  } else {
    TIDELINE_TRY(folders, device_folders(arguments.input, choice.devices));
  }
  Told told{.answers = {}, .settings = {}, .events = {}};
  TIDELINE_TRY(const RunAnswers places, RunAnswers::open(context, arguments.answers, arguments.model, told.settings));
  TIDELINE_TRY(
      const GroupModel model,
      GroupModel::load({.model = arguments.model, .config = arguments.config, .pictures = folders}, StepBar(context).control()));
  if (!arguments.answers.empty()) {
    TIDELINE_TRY(told.answers, GroupAnswers::load(model, arguments.config, StepBar(context).control()));
    told.events = {.task = told.settings.task,
                   .source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name,
                   .signature = signature_of(told.answers->loaded()),
                   .sinks = told.settings.publisher->sinks()};
  }
  if (!arguments.plan.empty()) {
    TIDELINE_TRY(const std::string text, read_file(arguments.plan, limits::kConfigFileBytesMax));
    TIDELINE_TRY(Plan plan, parse_plan(text, arguments.plan));
    choice.behind = GroupChoice::Behind{.model = &model.behind, .plan = std::move(plan), .shares = {}};
  }
  std::vector<MomentFiles> moments;
  if (!is_live) {
    TIDELINE_TRY(moments, find_moments(model, folders));
    // What does not fit the model is said before anything is sent.
    TIDELINE_CHECK_OK(read_moment(model, moments.front()));
  }
  const auto transport = make_tcp_transport({});
  TIDELINE_TRY(const auto group, DeviceGroup::open(model, cluster, *transport, choice, StepBar(context).control()));
  GroupRun run(model, group->devices(), arguments.verify);
  TIDELINE_CHECK_OK(is_live ? ask_cameras(context, arguments, model, *group, told, run)
                            : ask_files(arguments, model, *group, moments, told, run, StepBar(context).control()));
  run.print(context);
  places.finish(context);
  return {};
}

Status run(Context& context, const TogetherArguments& arguments) {
  if (!arguments.cluster.empty()) {
    if (arguments.input.empty() == arguments.cameras.empty())
      return Error{ErrorCode::kInvalidArgument,
                   "--cluster needs images: give --input FOLDER with one subfolder per device, or name the devices' cameras with "
                   "--cameras"};
    return run_on_cluster(context, arguments);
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
  command.add_option("model", arguments->model, "A multi-view model (docs/guides/multi-view.md)")->required()->type_name("MODEL");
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
  command.add_option("--rate", arguments->rate, "Requests per second, with --cameras")
      ->check(CLI::Range(1e-3, 1e3))
      ->capture_default_str();
  command.add_option("--recent", arguments->recent, "Maximum age of a camera frame")->type_name("TIME")->capture_default_str();
  add_answers_option(command, arguments->answers);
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
      "  tideline multiview ddnn.onnx --config ddnn.yaml --cluster site.yaml --input views/\n"
      "  tideline multiview ddnn.onnx --config ddnn.yaml --cluster site.yaml --cameras door --rate 2 --events seen.jsonl\n"
      "  tideline multiview ddnn.onnx --config ddnn.yaml --data npy:views/test --svg dead.svg");
  on_run(command, context, [&context, arguments] { return run(context, *arguments); });
}

}  // namespace tideline::app
