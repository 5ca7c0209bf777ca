#include "train_options.h"

#include <filesystem>

#include <unistd.h>

#include "cli/page_file.h"
#include "core/base/limits.h"
#include "options/log_option.h"
#include "trust_option.h"

namespace tideline::app {

void add_train_options(CLI::App& command, TrainArguments& arguments, Context& context) {
  command.add_option("job", arguments.job, "Job file: model, data, workers and strategy (docs/formats/job.md)")->type_name("JOB");
  command
      .add_option("--out", arguments.out,
                  "Folder for model.onnx and model.yaml; of a job also trained.onnx, report.json, rounds.csv and figures")
      ->type_name("DIR")
      ->capture_default_str();
  add_report_option(command, arguments.report, "final metrics and training curves");
  command.add_flag("--resume", arguments.resume, "Resume from the job's checkpoint");
  add_trust_option(command, context);
  add_log_level_option(command);
  add_output_option(command, context, true);
}

Result<std::string> training_program() {
  std::error_code unresolved;
  const std::filesystem::path self = std::filesystem::canonical("/proc/self/exe", unresolved);
  std::string program = (self.parent_path() / "tideline-train").string();
  if (unresolved || ::access(program.c_str(), X_OK) != 0)
    return Error{ErrorCode::kUnsupported,
                 "training is not installed: tideline-train was not found next to tideline; install the packages tideline and "
                 "tideline-train and run /usr/bin/tideline, or build with -DTIDELINE_TRAIN=ON, which needs libtorch"};
  return program;
}

void add_cluster_option(CLI::App& command, TrainArguments& arguments) {
  command
      .add_option("--cluster", arguments.cluster,
                  "Run the workers on this cluster's nodes, started with `tideline node --train DIR` (default: on this machine)")
      ->type_name("FILE");
}

void add_emulation_options(CLI::App& command, TrainArguments& arguments) {
  command
      .add_option("--emulate", arguments.emulate,
                  "Emulate this cluster on this machine: each worker gets its node's slowdown and the bandwidth and delay of its "
                  "route from the source")
      ->type_name("FILE");
  command.add_option("--bandwidth", arguments.bandwidth, "Bandwidth from the coordinator to each worker, e.g. 20Mbit/s")
      ->type_name("RATE")
      ->excludes("--emulate");
  command
      .add_option("--bandwidth-back", arguments.bandwidth_back,
                  "Bandwidth from each worker to the coordinator (default: the same)")
      ->type_name("RATE")
      ->excludes("--emulate");
  command.add_option("--rtt", arguments.rtt, "Round-trip time that every worker's link adds, e.g. 10ms")
      ->type_name("TIME")
      ->excludes("--emulate");
  command.add_option("--slowdown", arguments.slowdown, "Slow the workers' computation down by this factor")
      ->check(CLI::Range(1.0, limits::kNodeSlowdownMax))
      ->excludes("--emulate");
}

}  // namespace tideline::app
