// What `run`, `local run` and `tiles` share: their flags, and a task from loading to its printed report.
//
//   TIDELINE_TRY(RunSession run, RunSession::open(context, arguments));
//   TIDELINE_CHECK_OK(run.plan());
//   TIDELINE_TRY(const RunReport report, run.measure({.nodes = run.task->cluster}));
//   return run.finish(report);
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "command.h"
#include "control/api/run.h"
#include "run_answers.h"
#include "run_timeline.h"

namespace tideline::app {

// A task, and how it is measured and reported.
struct RunArguments : TaskSpec {
  RunSettings settings;
  std::string duration;
  std::string corrected_plan;  // where the plan goes that the measured times would have given
  std::string report;          // where the page of the run goes
  std::string reader;          // a text recogniser, and the file of its characters
  std::string characters;
};
// The task's options, --duration and --save-output.
void add_measured_task_options(CLI::App& command, RunArguments& arguments);
// Those, and the others of `run` that are not the model's.
void add_run_options(CLI::App& command, RunArguments& arguments);
// Checks the flags that only the command line has, runs `body`, and spells its error as `run` does.
Status checked_run(const CLI::App& command, RunArguments& arguments, const std::function<Status()>& body);

class RunSession {
 public:
  // `context` must outlive it.
  static Result<RunSession> open(Context& context, RunArguments arguments);
  // Prints the plan.
  Status plan();
  // Ends when the sinks have their events.
  Result<RunReport> measure(const Hosting& hosting);
  // Prints the report and sets the exit code. `emulation` says how the links were made, empty for real ones.
  Status finish(const RunReport& report, const std::string& emulation = "", const Replay& replay = {});

  std::unique_ptr<Task> task;
  RunSettings settings;

 private:
  RunSession(Context& context, RunArguments arguments) : context_(context), arguments_(std::move(arguments)) {}
  void count_crops(const InferResponse& response);

  Context& context_;
  RunArguments arguments_;
  RunAnswers events_;
  Status delivered_;
  std::optional<TempFolder> results_;  // where only the report or the reader wants them
  std::vector<UnreadFile> unread_;     // images of the input folder in other formats
  std::uint64_t crops_ = 0;
  std::map<std::string, std::uint64_t> skipped_crops_;  // by reason
  std::string crop_failure_;
};

// `run`: on the nodes of arguments.cluster, or else in this process.
Status run_task(Context& context, const RunArguments& arguments);

}  // namespace tideline::app
