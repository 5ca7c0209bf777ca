#include "control/trial/run_trial.h"

#include <algorithm>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "control/trial/trial_director.h"
#include "core/platform/temp_folder.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kTrialPollPeriod{100};
// The calibration takes this part of the trial's duration, within these limits.
constexpr double kCalibrationPart = 0.25;
constexpr Millis kCalibrationMin{2'000};
constexpr Millis kCalibrationMax{10'000};

// The view lists a node's sinks only while the node has streams.
void note_node_sinks(const FleetView& view, std::map<std::string, answers::SinkStatus>& sinks) {
  for (const answers::SinkStatus& sink : view.sinks)
    if (sink.id.empty() && sink.kind != "orphan") sinks[sink.name] = sink;
}

std::string node_sink_summary(const answers::SinkStatus& sink) {
  const std::string& error = sink.error.empty() ? sink.last_error : sink.error;
  return fmt::format("{}: {} delivered, {} queued, {} lost at the node's last report{}", sink.name, sink.delivered, sink.queued,
                     sink.lost, error.empty() ? "" : " (" + error + ")");
}

// `step`: for the progress bar.
Result<TrialResult> run_coordinator(CoordinatorSetup setup, Trial trial, const char* step, Transport& transport,
                                    const TrialHooks& hooks, const Control& control) {
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-trial"));
  setup.state_file = folder.path() + "/state";
  if (setup.spool_prefix.empty()) setup.spool_prefix = folder.path() + "/spool";
  const std::size_t admitted = trial.plan.admitted();
  const Millis duration = trial.settings.duration;
  const auto director = TrialDirector::install(std::move(trial), setup);
  TIDELINE_TRY(const auto coordinator, Coordinator::start(std::move(setup), transport, Control{.cancel = control.cancel}));
  const std::shared_ptr<void> observer = hooks.on_start ? hooks.on_start(*coordinator) : nullptr;
  const auto pass_on_news = [&] {
    if (const auto news = coordinator->take_news(); hooks.on_news && !news.empty()) hooks.on_news(news);
  };
  std::map<std::string, answers::SinkStatus> node_sinks;  // by name
  while (true) {
    TIDELINE_CHECK_OK(control.check());
    if (const auto failure = coordinator->failure()) return *failure;
    pass_on_news();
    TrialProgress progress = director->progress();
    note_node_sinks(*coordinator->view(), node_sinks);
    if (progress.result) {
      progress.result->sinks = coordinator->stop();
      const auto view = coordinator->view();
      note_node_sinks(*view, node_sinks);
      for (const answers::SinkStatus& sink : view->sinks)
        if (!sink.id.empty()) progress.result->undelivered += sink.lost + sink.queued;
      for (const auto& [name, sink] : node_sinks) {
        progress.result->sinks.push_back(node_sink_summary(sink));
        progress.result->node_sinks.push_back(sink);
      }
      pass_on_news();
      return std::move(*progress.result);
    }
    if (progress.start) {
      const Millis elapsed = std::clamp(Millis(std::chrono::steady_clock::now() - *progress.start), Millis(0), duration);
      control.report({step, static_cast<std::size_t>(elapsed.count()), static_cast<std::size_t>(duration.count()), ""});
    } else {
      control.report({"Deploying", coordinator->view()->running(), admitted, ""});
    }
    (void)control.cancel.wait_for(kTrialPollPeriod);
  }
}

}  // namespace

Status check_trial(const Fleet& fleet, const TrialSettings& settings) {
  for (const auto& entry : settings.overdrive)
    if (std::none_of(fleet.tasks.begin(), fleet.tasks.end(), [&](const FleetTask& task) { return task.name == entry.first; }))
      return Error{ErrorCode::kInvalidArgument, fmt::format("no task is named '{}' (--overdrive)", entry.first)};
  if (settings.duration.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--duration must be above 0"};
  for (const FleetTask& task : fleet.tasks)
    if (settings.verify && fleet.models[task.model].features.has(Feature::kNoise))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the model of task '{}' has `noise`, so no two runs agree: omit --verify", task.name)};
  for (const FleetTask& task : fleet.tasks)
    if (settings.verify && task.frames.kind != FrameOrigin::Kind::kModel)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("the frames of task '{}' can be read only once, so their results cannot be verified: omit --verify",
                      task.name)};
  return {};
}

Result<TrialResult> run_trial(CoordinatorSetup setup, Trial trial, Transport& transport, const TrialHooks& hooks,
                              const Control& control) {
  return run_coordinator(std::move(setup), std::move(trial), "Running", transport, hooks, control);
}

Result<std::vector<LoneRequest>> calibrate_trial(CoordinatorSetup setup, Trial trial, Transport& transport,
                                                 const Control& control) {
  const Fleet fleet = setup.fleet;
  TIDELINE_TRY(const auto meter, LoneRequestMeter::make(fleet, setup.profiles, trial.plan));
  setup.spool_prefix.clear();
  setup.watcher = nullptr;
  setup.fleet.answers.clear();
  for (FleetModel& model : setup.fleet.models) model.is_live = false;
  for (FleetTask& task : setup.fleet.tasks) {
    task.answers.clear();
    task.node_sinks.clear();
    task.then.reset();
    if (task.frames.is_submitted() || task.frames.kind == FrameOrigin::Kind::kReadings) task.frames = {};
  }
  TrialSettings& settings = trial.settings;
  settings = {.duration = std::clamp(kCalibrationPart * settings.duration, kCalibrationMin, kCalibrationMax),
              .shares = settings.shares};
  trial.on_result = [&meter = *meter](const FleetTask& task, Millis latency, const RunAnswer& answer) {
    meter.add(task, latency, answer);
  };
  TIDELINE_TRY(const TrialResult result,
               run_coordinator(std::move(setup), std::move(trial), "Calibrating", transport, {}, control));
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j)
    if (const TrialTask& task = result.tasks[j]; task.figures.answered() == 0 && task.first_failure)
      return with_context(*task.first_failure, fmt::format("task '{}'", fleet.tasks[j].name));
  return meter->measured();
}

}  // namespace tideline::fleet
