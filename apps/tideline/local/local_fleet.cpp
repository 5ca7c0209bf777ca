// tideline local fleet: a whole fleet on this machine, planned and run.
#include <charconv>
#include <cstdio>
#include <map>
#include <memory>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "cli/page_file.h"
#include "commands.h"
#include "control/launch/fleet_load.h"
#include "control/trial/run_trial.h"
#include "control/trial/stretched.h"
#include "core/base/log.h"
#include "core/base/log_level.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "core/platform/temp_folder.h"
#include "fleet/fleet_page.h"
#include "fleet/fleet_print.h"
#include "fleet_run_page.h"
#include "options/http_options.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "options/trust_option.h"
#include "research/sim/fleet/simulate_run.h"
#include "trial_nodes.h"
#include "trial_report.h"

namespace tideline::app {
namespace {

struct LocalFleetArguments {
  std::string file;
  std::string duration = "60s";
  TrialNodeArguments nodes;
  PageArguments page;
  std::string report;
  double time_scale = 1;
  bool verify = false;
  bool no_shares = false;
  bool simulate = false;
  std::vector<std::string> overdrive;
  FleetPlanArguments plan;
};

// "yard-1=10": ten times as often as it has said.
Result<std::map<std::string, double>> overdrive_of(const std::vector<std::string>& texts) {
  std::map<std::string, double> overdrive;
  for (const std::string& text : texts) {
    const std::size_t at = text.rfind('=');
    double times = 0;
    const char* end = text.data() + text.size();
    if (at != std::string::npos) (void)std::from_chars(text.data() + at + 1, end, times);
    if (!(times >= 0.01 && times <= 1000))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("expected a task and 0.01 to 1000 times its rate, such as --overdrive door=10, found '{}'",
                               printable(text))};
    overdrive[text.substr(0, at)] = times;
  }
  return overdrive;
}

// A camera's own stream comes in real time, while its link is slowed down.
void note_unscaled_video(const fleet::FleetPlan& plan, double time_scale, fleet::TrialResult& run) {
  for (std::size_t j = 0; j < plan.tasks.size() && time_scale != 1; ++j)
    if (plan.tasks[j].admitted && plan.tasks[j].codec == name_of(kVideo))
      run.tasks[j].notes.push_back(fmt::format(
          "--time-scale does not slow the camera's video down, so it takes {:g} times its planned bandwidth", time_scale));
}

Status report_trial(Context& context, const LocalFleetArguments& arguments, const TrialReport& facts, LocalCluster& local) {
  if (context.output == Output::kJson)
    fmt::print("{}\n", trial_json(facts).dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
  else
    print_trial(facts);
  TIDELINE_CHECK_OK(write_fleet_page(context, arguments.report, arguments.file, facts));
  if (const auto failed = nothing_in_time(facts)) {
    fmt::print(stderr, "tideline: {}\n", failed->message);
    context.exit_code = failed->code == ErrorCode::kDeadlineExceeded ? kExitThresholdMissed : exit_code_of(*failed);
  }
  if (!context.quiet)
    for (const std::string& line : facts.run.sinks) fmt::print(stderr, "events to {}\n", printable(line, kMessageBytesMax));
  if (facts.run.undelivered > 0) {
    fmt::print(stderr, "tideline: {} of the events were not delivered\n", facts.run.undelivered);
    context.exit_code = kExitUnreachable;
  }
  for (const std::string& news : local.news()) {
    fmt::print(stderr, "tideline: {}\n", news);
    context.exit_code = kExitUnreachable;
  }
  for (const fleet::TrialTask& task : facts.run.tasks)
    if (arguments.verify && task.figures.answered() > 0 && !task.verified) context.exit_code = kExitFailure;
  return {};
}

Status run_local_fleet(Context& context, const LocalFleetArguments& arguments) {
  if (arguments.page.edits)
    return Error{ErrorCode::kInvalidArgument, "a trial is never reloaded: use --dashboard-edit with `fleet up` or `watch`"};
  fleet::TrialSettings settings{.verify = arguments.verify, .shares = !arguments.no_shares};
  TIDELINE_TRY(settings.duration, parse_seconds(arguments.duration));
  TIDELINE_TRY(settings.overdrive, overdrive_of(arguments.overdrive));
  TIDELINE_TRY(fleet::Fleet parsed, fleet::load_fleet(arguments.file));
  const auto listens = [](const fleet::FleetTask& task) { return task.frames.listens(); };
  TIDELINE_CHECK_OK(http::check_files(arguments.page.http));
  TIDELINE_CHECK_OK(check_credentials_apply(arguments.page, parsed));
  if (arguments.page.address == "off" && std::ranges::none_of(parsed.tasks, listens)) {
    constexpr std::string_view kListener = "the dashboard or a task with `frames: {listen: ...}`";
    TIDELINE_CHECK_OK(refuse_http_options(arguments.page.http, kListener));
    if (!context.open_to.empty()) return Error{ErrorCode::kInvalidArgument, fmt::format("--open-to needs {}", kListener)};
  }
  const http::Protection protection{arguments.page.http, context.open_to};
  state_local_workers(parsed.cluster);
  TIDELINE_CHECK_OK(fleet::check_trial(parsed, settings));
  TIDELINE_TRY(const fleet::LoadedFleet loaded, load_fleet_to_run(caller_of(context), std::move(parsed), fleet::Profiling::kLocal,
                                                                  arguments.plan.profile_seconds));
  const fleet::Fleet fleet = fleet::stretched(loaded.fleet, arguments.time_scale);
  const fleet::FleetPlanOptions options = plan_options(fleet, arguments.plan, context.interrupted);
  TIDELINE_TRY(const fleet::FleetPlan plan, fleet::plan_fleet(fleet, loaded.profiles, options));
  TIDELINE_TRY(const TempFolder scratch, TempFolder::make("tideline-fleet"));
  TIDELINE_TRY(const LocalOptions nodes, trial_node_options(context, fleet, plan, arguments.nodes, scratch.path()));
  TIDELINE_TRY(const auto page, open_page(context, arguments.page, arguments.file, fleet, protection, arguments.time_scale));
  TIDELINE_TRY(const auto local, LocalCluster::start(fleet.cluster, nodes, context.interrupted));
  const auto transport = make_node_transport({});
  // Events that a sink has not taken wait for the next trial. A site's spools are beside its state file.
  fleet::CoordinatorSetup setup{.fleet = fleet,
                                .file_sha256 = "trial",
                                .profiles = loaded.profiles,
                                .models = loaded.models,
                                .groups = loaded.groups,
                                .plan = options,
                                .spool_prefix = arguments.file + ".answers",
                                .watcher = page ? page->watcher() : nullptr};
  const fleet::Trial trial{.plan = plan, .settings = settings};
  setup.fleet.cluster = local->cluster();
  setup.http = protection;
  std::vector<fleet::LoneRequest> alone;
  if (arguments.simulate) {
    TIDELINE_TRY(alone, fleet::calibrate_trial(setup, trial, *transport, StepBar(context).control()));
  }
  const auto show = [&](const fleet::Coordinator& coordinator) -> std::shared_ptr<void> {
    if (!page) return nullptr;
    return page->show(
        {.view = [&coordinator] { return coordinator.view(); }, .fleet = fleet, .profiles = loaded.profiles, .plan = options});
  };
  const auto report = [&](const std::vector<std::string>& news) { report_news(news, page.get()); };
  if (context.quiet) set_default_log_level(LogLevel::kWarning);
  TIDELINE_TRY(fleet::TrialResult run, fleet::run_trial(std::move(setup), trial, *transport,
                                                        {.on_start = show, .on_news = report}, StepBar(context).control()));
  note_unscaled_video(plan, arguments.time_scale, run);
  std::vector<fleet::TaskFigures> simulated;
  if (arguments.simulate) {
    TIDELINE_TRY(simulated, fleet::simulate_run(fleet, loaded.profiles, plan, settings, alone, context.interrupted));
  }
  return report_trial(context, arguments, {fleet, plan, run, simulated, alone, arguments.time_scale, arguments.verify}, *local);
}

}  // namespace

void add_local_fleet_command(CLI::App& local, Context& context) {
  auto* command = local.add_subcommand(
      "fleet", "Start local nodes, plan a fleet, run its tasks at their rates, and report which met their deadlines");
  const auto arguments = std::make_shared<LocalFleetArguments>();
  command->add_option("FILE", arguments->file, "Fleet file (docs/formats/fleet.md)")->required()->type_name("FLEET");
  command->add_option("--duration", arguments->duration, "How long the sources send, in wall-clock time")
      ->type_name("DURATION")
      ->capture_default_str();
  command
      ->add_option(
          "--time-scale", arguments->time_scale,
          "Slow everything down by this factor (rates, deadlines, links and nodes), for a machine that is too slow for the fleet")
      ->check(CLI::Range(1.0, 1e4))
      ->capture_default_str();
  command->add_flag("--verify", arguments->verify, "Compare every result with the unsplit model");
  command
      ->add_option("--overdrive", arguments->overdrive,
                   "Make a task send at a multiple of its declared rate, to check that other tasks are isolated from it")
      ->type_name("TASK=TIMES");
  command->add_flag("--simulate", arguments->simulate,
                    "Also show a simulation of the same run (profiled times, configured links)");
  command->add_flag("--no-shares", arguments->no_shares,
                    "Do not enforce the plan's reservations on the nodes: schedule requests by deadline only");
  command->add_option("--links", arguments->nodes.links, "How to emulate the links, as in `local run`")
      ->check(CLI::IsMember({"auto", "namespaces", "transport", "none"}))
      ->capture_default_str();
  command->add_option("--logs", arguments->nodes.logs, "Folder for the nodes' logs (default: a temporary one)")->type_name("DIR");
  add_page_option(*command, arguments->page);
  add_open_to_option(*command, context);
  add_report_option(*command, arguments->report, "deadlines met per task, predicted and measured latency, resource usage");
  command->add_option("--cameras", arguments->nodes.cameras, "Camera file for every local node, as in `tideline node --cameras`")
      ->type_name("FILE");
  command->add_option("--sinks", arguments->nodes.sinks, "Sink file for every local node, as in `tideline node --sinks`")
      ->type_name("FILE");
  add_fleet_plan_options(*command, arguments->plan);
  add_output_option(*command, context);
  add_log_level_option(*command);
  command->footer("Example:\n  tideline local fleet site/fleet.yaml --duration 60s --verify");
  on_run(*command, context, [arguments, &context] { return run_local_fleet(context, *arguments); });
}

}  // namespace tideline::app
