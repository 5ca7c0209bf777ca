// tideline-train run: conducts a job (train/session/conduct.h) and says what came out.
#include <cstdio>
#include <filesystem>
#include <memory>
#include <optional>

#include "../tideline/cli/page_file.h"
#include "../tideline/cli/signals.h"
#include "../tideline/options/train_options.h"
#include "core/base/units.h"
#include "train/report/page.h"
#include "train/report/report.h"
#include "train/session/conduct.h"
#include "train_commands.h"

namespace tideline::app {
namespace {

std::string describe(const train::RoundRecord& round) {
  std::string text = fmt::format("loss {:.4f}", round.loss);
  if (round.accuracy) text += fmt::format(", accuracy {:.2f} %", 100 * *round.accuracy);
  if (round.mae) text += fmt::format(", test MAE {:.5g}", *round.mae);
  return text;
}

void print_stages(const train::StageReport& report) {
  for (const auto& stage : report.stages)
    fmt::print("worker {}: blocks {} to {}, computing {:.0f} % of the time\n", stage.worker, stage.first_block,
               stage.first_block + stage.blocks - 1, 100 * stage.busy_share);
  fmt::print("the stages were idle {:.0f} % of the time; balanced stages would be idle {:.0f} %\n", 100 * report.idle_share,
             100 * report.idle_share_of_equal_stages);
}

void print_run(const Context& context, const train::TrainedRun& run) {
  const auto& [job, report, json, model, not_in_out, served, outcome] = run;
  if (context.output == Output::kJson) {
    fmt::print("{}\n", json);
    return;
  }
  const std::vector<double> epsilons = train::epsilons_of(job, report.rounds);
  print_table(context, train::round_table(report.rounds, is_csv(context), epsilons));
  if (!is_prose(context)) return;
  std::uint64_t up = 0, down = 0;
  for (const train::RoundRecord& round : report.rounds) {
    up += round.bytes_up;
    down += round.bytes_down;
  }
  fmt::print("\n{} by {} worker{} over {}: {} sent, {} received\n", job.strategy.name, job.workers, job.workers == 1 ? "" : "s",
             to_string(job.exchange), format_bytes(up), format_bytes(down));
  if (!epsilons.empty())
    fmt::print("the model is ({:.2f}, {:g})-differentially private with respect to each worker{}\n", epsilons.back(),
               job.privacy->delta, job.privacy->seed ? ", provided that the job's seed stays secret" : "");
  if (outcome) fmt::print("{}\n", outcome->text());
  if (!outcome && job.test_data.empty()) fmt::print("it is unknown whether training has helped: add `test` to the job's data\n");
  if (report.stages) print_stages(*report.stages);
  for (const std::string& news : report.news) fmt::print("{}\n", news);
  if (served.regression) fmt::print("\nOn the test data:\n{}\n", train::regression_table(*served.regression).text());
  if (served.anomaly) fmt::print("{}\n", train::anomaly_table(*served.anomaly).text());
  const std::string folder = std::filesystem::path(model).parent_path().string();
  if (!served.onnx.empty()) fmt::print("to serve it: {0}/model.onnx with {0}/model.yaml\n", folder);
  fmt::print("{}\n", model);
}

Status run_job(Context& context, TrainArguments arguments) {
  arguments.access = context.access();
  std::optional<Progress> progress;
  const train::RunControl control{
      .serve = [&](const train::ServeRequest& workers) { return run_copied_workers(context, workers); },
      .on_copied = [&] { watch_signals(context.interrupted); },
      .on_start =
          [&](std::uint64_t done, std::uint64_t rounds) {
            progress.emplace(context, "training", rounds);
            if (done > 0) progress->advance_to(done);
          },
      .on_round = [&](const train::RoundRecord& round) { progress->advance_to(round.round, describe(round)); },
      .note = [&](const std::string& text) { tell(context, text); },
      .cancel = context.interrupted};
  TIDELINE_TRY(const train::TrainedRun run, train::conduct(arguments, control));
  progress.reset();
  if (run.report.is_interrupted) context.exit_code = kExitInterrupted;
  if (run.not_in_out) context.exit_code = report(Context{}, *run.not_in_out);
  print_run(context, run);
  std::fflush(stdout);
  if (run.outcome)
    for (const std::string& warning : run.outcome->warnings()) tell(context, "warning: " + warning);
  auto page = train::page_of(run.job, run.report, std::filesystem::path(arguments.job).filename().string());
  if (run.outcome) page.paragraph(run.outcome->text());
  if (run.served.regression) {
    page.heading("On the test data");
    page.table(train::regression_table(*run.served.regression));
  }
  if (run.served.anomaly) page.table(train::anomaly_table(*run.served.anomaly));
  return write_page(context, arguments.report, std::move(page));
}

}  // namespace

void add_run_training_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("run", "Run a job over worker processes on this machine");
  const auto arguments = std::make_shared<TrainArguments>();
  add_train_options(command, *arguments, context);
  add_cluster_option(command, *arguments);
  add_emulation_options(command, *arguments);
  command.footer("Example:\n  tideline-train run examples/train/fedavg.yaml --out trained");
  on_run(command, context, [&context, arguments] { return run_job(context, *arguments); });
}

}  // namespace tideline::app
