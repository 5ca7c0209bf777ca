#include "run_session.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/page_file.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "models/load/inputs.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/task_options.h"
#include "run_reader.h"
#include "run_report.h"
#include "run_results.h"
#include "runtime/camera/camera.h"

namespace tideline::app {
namespace {

Result<RunSettings> settings_of(const RunArguments& arguments) {
  RunSettings settings = arguments.settings;
  TIDELINE_CHECK_OK(check_task(arguments, settings.features()));
  if (arguments.choice.question.tolerance) settings.tolerance = arguments.choice.question.tolerance;
  settings.rate_per_s = arguments.choice.rate_per_s;
  TIDELINE_TRY(settings.drop, drop_rule_from(arguments.drop.empty() ? "none" : arguments.drop));
  if (settings.drop != DropRule::kNone && settings.rate_per_s == 0)
    return Error{ErrorCode::kInvalidArgument, "--drop needs a source with a --rate: without one no frame comes too early"};
  if (!arguments.reader.empty() && is_live_input(arguments.inputs.model.input))
    return Error{ErrorCode::kInvalidArgument, "--reader needs image files: for a camera or a video, use --then"};
  if (arguments.duration.empty()) return settings;
  TIDELINE_TRY(settings.duration, parse_seconds(arguments.duration));
  if (settings.duration.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--duration must be above 0"};
  return settings;
}

// Without --in-flight: enough requests in flight to sustain the source's rate on the plan's route.
std::uint32_t in_flight_of(const Task& task) {
  const double rate_per_s = task.spec.choice.rate_per_s;
  if (task.spec.in_flight > 0 || rate_per_s == 0) return std::max(task.spec.in_flight, 1U);
  // Of a source that is too fast, as many as the plan takes.
  const Values& planned = task.chosen.values;
  const double at_once = task.chosen.is_predicted ? planned.latency_ms / std::max(1e3 / rate_per_s, planned.period_ms) : 0;
  // One more, since frames do not take equally long.
  const double needed = at_once <= 1 ? 1 : std::min(std::ceil(at_once) + 1, 1.0 * limits::kStreamInFlightMax);
  // A later plan may need more to keep up, and so do requests that wait for a second model.
  constexpr std::uint32_t kAdaptiveInFlight = 4;
  return std::max(static_cast<std::uint32_t>(needed), task.spec.adapts || task.second ? kAdaptiveInFlight : 1);
}

// Notes the files of an input folder that this model does not take, and returns the images among them.
std::vector<UnreadFile> note_left_out(const Context& context, const LoadedModel& loaded, const std::string& input) {
  if (input.empty() || !is_folder(input)) return {};
  auto files = stream_files(input, loaded);
  if (!files) return {};
  if (!files->note.empty()) print_note(context, files->note);
  return std::move(files->unread);
}

std::string nodes_of_second(const Plan& plan) {
  std::vector<std::string> nodes;
  for (const PlanSegment& segment : plan.segments)
    if (std::ranges::find(nodes, segment.node) == nodes.end()) nodes.push_back(segment.node);
  return nodes.empty() ? "this machine" : fmt::format("{}", fmt::join(nodes, ", "));
}

}  // namespace

void add_measured_task_options(CLI::App& command, RunArguments& arguments) {
  add_task_options(command, arguments);
  command.add_option("--duration", arguments.duration, "Stop after this time")->type_name("DURATION");
  command
      .add_option(
          "--save-output", arguments.settings.save_output,
          "Folder for the results (.npy; boxes and classes also as JSON); with a folder of inputs, one subfolder per file")
      ->type_name("DIR");
}

void add_run_options(CLI::App& command, RunArguments& arguments) {
  add_ungrouped_option(command, arguments.inputs.model);
  add_measured_task_options(command, arguments);
  command
      .add_option("-n,--requests", arguments.settings.requests,
                  "Number of requests; files other than videos repeat (default: each input once, or until --duration is over)")
      ->check(CLI::Range(1U, 10'000'000U))
      ->type_name("N");
  command.add_option("--warmup", arguments.settings.warmup, "Warm-up requests, which are not measured")
      ->capture_default_str()
      ->type_name("N");
  command.add_flag("--verify", arguments.settings.verify, "Compare every output with the unsplit model's, run in this process");
  command
      .add_option("--corrected-plan", arguments.corrected_plan,
                  "If the times measured in this run lead to a different plan, write it to this file")
      ->type_name("FILE")
      ->excludes("--deadline")
      ->excludes("--adapt");
  add_report_option(command, arguments.report, "annotated images, placement, latency breakdown, cost of each cut");
  command
      .add_option("--reader", arguments.reader,
                  "Read the text in each text box with this recogniser (ONNX, of the PP-OCR family), in this process")
      ->type_name("FILE");
  command
      .add_option("--characters", arguments.characters, "Character list for --reader, one per line, if its model file has none")
      ->type_name("FILE");
}

Status checked_run(const CLI::App& command, RunArguments& arguments, const std::function<Status()>& body) {
  constexpr std::array kNeedNodes{"--trust", "--open-to", "--corrected-plan", "--links",  "--reach",
                                  "--store", "--logs",    "--trace",          "--compare"};
  for (const std::string& flag : command.given_options())
    if (arguments.cluster.empty() && std::ranges::count(kNeedNodes, flag) > 0) CLI::refuse(flag, "needs --cluster FILE");
  // An unset shell variable must not move the model into this process.
  if (arguments.cluster.empty() && command.given_values("--cluster").size() + command.given_values("cluster-file").size() +
                                           command.given_values("model").size() >
                                       1)
    CLI::refuse("--cluster", "the name of the file is empty");
  TIDELINE_CHECK_OK(check_private_flags(command, arguments,
                                        {"--requests", "--warmup", "--duration", "--verify", "--save-output", "--report",
                                         "--reader", "--characters", "--links", "--store", "--logs"}));
  arguments.settings.delivers_warmup = !command.given_values("--warmup").empty();
  const Status status = body();
  return status ? status : respelled(status.error(), kAtRun);
}

Result<RunSession> RunSession::open(Context& context, RunArguments arguments) {
  // Only --rate plays a recording like a camera, which skips frames.
  if (arguments.drop.empty() && arguments.choice.rate_per_s == 0 && is_live_input(arguments.inputs.model.input) &&
      camera::is_video_file(arguments.inputs.model.input))
    arguments.drop = "none";
  TIDELINE_TRY(RunSettings settings, settings_of(arguments));
  for (std::string* name : {&arguments.inputs.model.model, &arguments.then.model, &arguments.reader})
    TIDELINE_CHECK_OK(fetch_model(context, *name));
  TIDELINE_CHECK_OK(check_reader(arguments));
  arguments.choice.with_candidates = is_prose(context) || !arguments.report.empty();
  arguments.choice.with_changes = !arguments.report.empty();
  RunSession run(context, arguments);
  TIDELINE_TRY(run.events_, RunAnswers::open(context, arguments.events, arguments.inputs.model.model));
  settings.publisher = run.events_.publisher();
  // A codec's error is measured on one sample, so a codec that the tolerance allows could fail the check on other inputs.
  if (PlanChoice& choice = arguments.choice; settings.verify && choice.question.tolerance) {
    choice.question.tolerance.reset();
    if (is_prose(context) && !arguments.cluster.empty() && !arguments.is_private && !choice.is_given() && choice.codecs.empty() &&
        !choice.max_loss)
      print_note(context, "with --verify, --tolerance chooses no codec: to verify a lossy plan, give its --plan or --codec");
  }
  TIDELINE_TRY(run.task, load_task(arguments, caller_of(context), settings.features()));
  const Task& task = *run.task;
  // --reader prints the text of the boxes instead.
  if (is_prose(context) && !run.events_.uses_standard_output() && arguments.reader.empty()) settings.results_kept = kResultsShown;
  // The warm-up would have a synthetic window, which need not be in the model's range.
  if (task.two_party && task.live && task.loaded.chain.signal) settings.warmup = 0;
  if (settings.save_output.empty() && !task.live && !(arguments.report.empty() && arguments.reader.empty())) {
    TIDELINE_TRY(run.results_, TempFolder::make("tideline-answers"));
    settings.save_output = run.results_->path();
  }
  note_made_up(context, task.loaded.made_up_inputs);
  run.unread_ = note_left_out(context, task.loaded, task.spec.inputs.model.input);
  run.settings = std::move(settings);
  return run;
}

Status RunSession::plan() {
  TIDELINE_CHECK_OK(plan_task(*task, caller_of(context_)));
  print_choice(context_, *task);
  if (task->second)
    print_note(context_, fmt::format("the second model runs on {}{}", nodes_of_second(task->second->chosen.plan),
                                     settings.verify ? "; --verify checks only the first" : ""));
  settings.in_flight = in_flight_of(*task);
  return {};
}

Result<RunReport> RunSession::measure(const Hosting& hosting) {
  if (task->second) settings.observe = [this](const InferResponse& response) { count_crops(response); };
  TIDELINE_TRY(RunReport report, run_requests(settings, *task, hosting, StepBar(context_).control()));
  report.unread.insert(report.unread.end(), unread_.begin(), unread_.end());
  delivered_ = events_.finish(context_);
  if (task->refine) task->refine();
  return report;
}

void RunSession::count_crops(const InferResponse& response) {
  if (!response.second) return;
  for (const auto& second : response.second->by_box) {
    if (!second) continue;
    ++(second->result ? crops_ : skipped_crops_[second->skipped]);
    if (second->skipped == cascade::kSkippedFailed || second->skipped == cascade::kSkippedLate) crop_failure_ = second->why;
  }
}

Status RunSession::finish(const RunReport& report, const std::string& emulation, const Replay& replay) {
  Status finished = finish_run(context_, arguments_, report, task->chosen, task->cluster, emulation,
                               task->live ? "" : settings.save_output, replay);
  std::string skipped;
  for (const auto& [reason, number] : skipped_crops_) skipped += fmt::format(", {} skipped ({})", number, reason);
  if (task->second && !context_.quiet) fmt::print(stderr, "second model: {} crops with a result{}\n", crops_, skipped);
  // The report may be JSON, so the error goes to standard error alone.
  if (!delivered_) {
    fmt::print(stderr, "tideline: {}\n", delivered_.error().message);
    if (context_.exit_code == kExitOk) context_.exit_code = exit_code_of(delivered_.error());
  }
  if (crop_failure_.empty()) return finished;
  fmt::print(stderr, "tideline: crops failed, the last one with: {}\n", printable(crop_failure_, kMessageBytesMax));
  if (context_.exit_code == kExitOk) context_.exit_code = kExitFailure;
  return finished;
}

Status run_task(Context& context, const RunArguments& arguments) {
  TIDELINE_TRY(RunSession run, RunSession::open(context, arguments));
  while (true) {
    TIDELINE_CHECK_OK(run.plan());
    const Result<RunReport> report = run.measure({.nodes = run.task->cluster});
    if (report) return run.finish(*report);
    if (!avoid_missing_feature(*run.task, report.error(), caller_of(context))) return report.error();
  }
}

}  // namespace tideline::app
