// tideline train: hands the command line to tideline-train, which alone links the library that computes gradients; compares runs.
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>

#include <fmt/format.h>
#include <unistd.h>

#include "add_exit.h"
#include "cli/page_file.h"
#include "commands.h"
#include "core/base/limits.h"
#include "core/base/log_level.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "new_head.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/train_options.h"
#include "train/files/model_job.h"
#include "train/report/page.h"
#include "train/report/report.h"
#include "train_sensor.h"

namespace tideline::app {
namespace {

struct TrainCommandArguments {
  TrainArguments train;
  std::vector<std::string> compare;
  AddExitArguments exit;
  NewHeadArguments head;
  SensorArguments sensor;
};

// Does not return when it goes well: this process becomes that program.
Status become_trainer(const Context& context, const TrainArguments& arguments) {
  TIDELINE_TRY(const std::string program, training_program());
  // Into the cache: that program cannot be interrupted before it has started its workers. It reports errors of the job itself.
  if (const auto job = train::load_model_job(arguments.job, {.control = caller_of(context).control});
      !job && job.error().code != ErrorCode::kInvalidArgument)
    return job.error();
  std::vector<std::string> words{
      program, "run", arguments.job, "--out", arguments.out, "-o", std::string(output_name(context.output))};
  if (arguments.resume) words.emplace_back("--resume");
  for (const auto& [name, value] : {std::pair{"--cluster", &arguments.cluster},
                                    {"--report", &arguments.report},
                                    {"--emulate", &arguments.emulate},
                                    {"--bandwidth", &arguments.bandwidth},
                                    {"--bandwidth-back", &arguments.bandwidth_back},
                                    {"--rtt", &arguments.rtt}})
    if (!value->empty()) words.insert(words.end(), {name, *value});
  if (arguments.slowdown != 1) words.insert(words.end(), {"--slowdown", fmt::format("{}", arguments.slowdown)});
  std::ranges::copy(access_words(context.access()), std::back_inserter(words));
  if (context.quiet) words.emplace_back("--quiet");
  pass_on_log_level(words);
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  ::execv(program.c_str(), argv.data());
  return Error{ErrorCode::kOverloaded, fmt::format("{} cannot be started: {}", program, std::strerror(errno))};
}

Status compare_runs(const Context& context, const TrainCommandArguments& arguments) {
  std::vector<train::RunCurve> runs;
  for (const std::string& file : arguments.compare) {
    TIDELINE_TRY(const std::string text, read_source(file, limits::kConfigFileBytesMax));
    TIDELINE_TRY(train::RunCurve run, train::parse_report(text, file));
    runs.push_back(std::move(run));
  }
  const auto figures = train::accuracy_figures(runs);
  if (figures.empty()) return Error{ErrorCode::kInvalidArgument, "none of these runs was evaluated on test data"};
  TIDELINE_CHECK_OK(make_folders(arguments.train.out));
  for (const auto& [name, svg] : figures) TIDELINE_CHECK_OK(write_file_atomic(arguments.train.out + "/" + name, svg));
  const auto is_regression = [](const train::RunCurve& run) { return !run.rounds.empty() && run.rounds.back().mae; };
  const bool has_mae = std::ranges::all_of(runs, is_regression);
  report::Table table({{"run", "run", report::Table::kLeft},
                       {"rounds", "rounds"},
                       {has_mae ? "test MAE" : "accuracy", has_mae ? "mae" : "accuracy"},
                       {"sent", "bytes_up"},
                       {"received", "bytes_down"},
                       {"seconds", "seconds"}});
  for (const train::RunCurve& run : runs) {
    std::optional<double> accuracy;
    std::uint64_t up = 0, down = 0;
    double seconds = 0;
    for (const train::RoundRecord& round : run.rounds) {
      if (round.accuracy) accuracy = round.accuracy;
      up += round.bytes_up;
      down += round.bytes_down;
      seconds += round.seconds;
    }
    table.add({run.name,
               run.rounds.size(),
               has_mae    ? report::Table::Cell(fmt::format("{:.5g}", *run.rounds.back().mae), *run.rounds.back().mae)
               : accuracy ? report::Table::Cell(fmt::format("{:.2f} %", 100 * *accuracy), *accuracy)
                          : report::Table::Cell(""),
               {format_bytes(up), static_cast<double>(up)},
               {format_bytes(down), static_cast<double>(down)},
               {fmt::format("{:.1f}", seconds), seconds}});
  }
  print_table(context, table);
  if (is_prose(context)) fmt::print("wrote figures to {}\n", arguments.train.out);
  report::Page page("Training runs compared");
  page.table(table);
  train::add_curves(page, runs);
  return write_page(context, arguments.train.report, std::move(page));
}

Status run_train(Context& context, const TrainCommandArguments& arguments) {
  TIDELINE_CHECK_OK(check_sensor_options(arguments.sensor));
  if (arguments.head.images) return run_new_head(context, arguments.head, arguments.train);
  TIDELINE_CHECK_OK(check_no_new_head(arguments.head));
  if (arguments.sensor.is_wanted())
    return run_sensor_training(context, arguments.sensor, arguments.train.job, arguments.train.out);
  if (arguments.train.job.ends_with(".csv"))
    return Error{ErrorCode::kInvalidArgument, "a file of readings needs `tideline train --anomaly` or `--forecast COLUMN`"};
  if (arguments.compare.empty() == arguments.train.job.empty())
    return Error{ErrorCode::kInvalidArgument, "give either a job file or --compare with runs, not both"};
  if (arguments.exit.joint && arguments.exit.cut.empty()) return Error{ErrorCode::kInvalidArgument, "--joint needs --add-exit"};
  if (context.credentials && (!arguments.compare.empty() || !arguments.exit.cut.empty()))
    return Error{ErrorCode::kInvalidArgument, "--compare and --add-exit open no connection; leave out --trust"};
  if (!arguments.exit.cut.empty()) {
    if (arguments.train.job.empty() || !arguments.train.cluster.empty() || !arguments.train.report.empty() ||
        arguments.train.resume)
      return Error{ErrorCode::kInvalidArgument,
                   "--add-exit needs a job and --out, and cannot be combined with --cluster, --report or --resume"};
    return run_add_exit(context, arguments.exit, arguments.train.job, arguments.train.out);
  }
  if (arguments.compare.empty()) return become_trainer(context, arguments.train);
  if (context.output == Output::kJson)
    return Error{ErrorCode::kInvalidArgument, "--compare prints a table: use -o csv for machine-readable output"};
  return compare_runs(context, arguments);
}

constexpr const char* kExample =
    "Workers are processes on this machine or, with --cluster, on its nodes; each reads its data itself and sends updates only.\n"
    "Ctrl-C stops after the current round and writes a checkpoint if the job has a checkpoint folder.\n"
    "JSON output: docs/internals/formats/other-output.md\n"
    "    rounds [{round, loss, accuracy, test_loss, bytes_up, bytes_down, seconds, workers, late, rejected}], final,\n"
    "    outcome {before, after, warnings}, bytes_by_worker, model, weights_sha256.\n"
    "    With --new-head: model, config, results, features, accuracy, classes [{name, train, test, correct}], left_out [{file, "
    "why}],\n"
    "    baseline, warnings; with --cluster also nodes, rounds, update_bytes, trunk_bytes (docs/internals/training.md).\n"
    "Examples:\n"
    "  tideline train --anomaly pump.csv --out pump\n"
    "  tideline train --forecast power meter.csv --horizon 6 --out meter\n"
    "  tideline train resnet18.onnx --new-head photos --out pets  # photos/cat/*.jpg, photos/dog/*.jpg\n"
    "  tideline train resnet18.onnx --new-head photos --cluster cluster.yaml  # photos is on each node\n"
    "  tideline train examples/train/fedavg.yaml --out trained\n"
    "  tideline train gateways.yaml --cluster cluster.yaml --out trained  # in it: workers: [gateway-1, gateway-2]\n"
    "  tideline train job.yaml --add-exit conv2.pool --out with-exit\n"
    "  tideline train --compare fedavg/report.json sync/report.json --out figures";

}  // namespace

void add_train_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("train", "Train a model on sensor readings, on images, or on distributed workers");
  const auto arguments = std::make_shared<TrainCommandArguments>();
  add_train_options(command, arguments->train, context);
  add_cluster_option(command, arguments->train);
  command.add_option("--compare", arguments->compare, "Plot these runs (the report.json of each) together instead of training")
      ->type_name("REPORT");
  add_exit_options(command, arguments->exit);
  add_new_head_options(command, arguments->head);
  add_sensor_options(command, arguments->sensor);
  command.footer(kExample);
  on_run(command, context, [&context, arguments] { return run_train(context, *arguments); });
}

void add_local_train_command(CLI::App& local, Context& context) {
  CLI::App& command = *local.add_subcommand("train", "Train a model over worker processes on this machine (as tideline train)");
  const auto arguments = std::make_shared<TrainCommandArguments>();
  add_train_options(command, arguments->train, context);
  add_emulation_options(command, arguments->train);
  command.footer(
      "Examples:\n"
      "  tideline local train examples/train/fedavg.yaml --out trained\n"
      "  tideline local train examples/train/fedavg.yaml --bandwidth 5Mbit/s --rtt 30ms --slowdown 4\n"
      "  tideline local train gateways.yaml --emulate cluster.yaml");
  on_run(command, context, [&context, arguments] { return run_train(context, *arguments); });
}

}  // namespace tideline::app
