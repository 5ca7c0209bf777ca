// tideline local fleet: a whole fleet on this machine, planned and run.
#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <map>
#include <memory>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/dashboard/run_watch.h"
#include "control/local/local_cluster.h"
#include "control/tasks/fleet_events.h"
#include "control/tasks/run_fleet.h"
#include "control/tasks/simulate_run.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/temp_folder.h"
#include "core/platform/wall_time.h"
#include "fleet_cameras.h"
#include "fleet_page.h"
#include "fleet_print.h"
#include "fleet_run_page.h"
#include "found_config.h"
#include "missing_profiles.h"
#include "page_file.h"

namespace tideline::app {
namespace {

using FleetJson = nlohmann::ordered_json;

// What a person reads; -o json has all.
constexpr std::size_t kTasksShownMax = 60;

struct LocalFleetArguments {
  std::string file;
  std::string duration = "60s";
  std::string links = "auto";
  std::string logs;
  PageArguments page;
  std::string report;
  std::string cameras;
  double time_scale = 1;
  bool verify = false;
  bool no_shares = false;
  bool simulate = false;
  std::vector<std::string> overdrive;
  FleetPlanArguments plan;
};

FleetJson latency_json(const fleet::TaskFigures& seen, double scale) {
  if (seen.answered == 0) return nullptr;
  return {{"median", seen.median_ms / scale}, {"p95", seen.p95_ms / scale}, {"p99", seen.p99_ms / scale}};
}

// `simulated`: empty, or one per task.
using Simulated = std::vector<fleet::TaskFigures>;

// What a request of each task took that met no other, of its slowest source; empty when it was not measured.
std::vector<double> alone_by_task(const fleet::Fleet& fleet, const fleet::FleetPlan& plan, const fleet::FleetRun& run) {
  std::vector<double> alone_ms(run.alone.empty() ? 0 : plan.tasks.size());
  std::size_t source = 0;
  for (std::size_t j = 0; j < alone_ms.size(); ++j)
    for (std::size_t i = 0; plan.tasks[j].admitted && i < fleet.tasks[j].sources.size(); ++i)
      alone_ms[j] = std::max(alone_ms[j], run.alone[source++].total().count());
  return alone_ms;
}

// How far a run was from its simulation, over the tasks that ran.
struct SimulatedDifference {
  double late_points_max = 0;  // of the shares of requests that were late or dropped, in percent of all
  double median_error = 0;     // relative, of the median latency: of half of the tasks
  double median_error_max = 0;
};

SimulatedDifference difference_of(const fleet::FleetPlan& plan, const fleet::FleetRun& run, const Simulated& simulated) {
  SimulatedDifference difference;
  std::vector<double> medians;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    const fleet::TaskFigures& should = simulated[j];
    if (!plan.tasks[j].admitted || seen.answered == 0 || should.answered == 0) continue;
    const auto share = [](const fleet::TaskFigures& figures) {
      return static_cast<double>(figures.late + figures.dropped) / static_cast<double>(figures.requests);
    };
    difference.late_points_max = std::max(difference.late_points_max, 100 * std::abs(share(seen) - share(should)));
    medians.push_back(std::abs(seen.median_ms / should.median_ms - 1));
  }
  std::sort(medians.begin(), medians.end());
  if (!medians.empty()) {
    difference.median_error = medians[medians.size() / 2];
    difference.median_error_max = medians.back();
  }
  return difference;
}

FleetJson frames_json(const std::optional<FrameCounts>& frames) {
  if (!frames) return nullptr;
  return {{"read", frames->read},
          {"bad", frames->bad},
          {"dropped", frames->dropped},
          {"ended", frames->ended},
          {"why", frames->why.empty() ? FleetJson(nullptr) : FleetJson(frames->why)},
          {"away_since", frames->is_away ? FleetJson(time_text(frames->away_since)) : FleetJson(nullptr)}};
}

// Why a run is no success: nobody had an answer in time of those who were promised one.
std::optional<Error> nothing_in_time(const fleet::Fleet& fleet, const fleet::FleetPlan& plan, const fleet::FleetRun& run) {
  std::uint64_t requests = 0, answered = 0, in_time = 0;
  bool is_promised = false;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    requests += seen.requests;
    answered += seen.answered;
    in_time += seen.answered - (seen.late - seen.failed);
    is_promised = is_promised || plan.tasks[j].bound.has_value();
  }
  if (in_time > 0) return std::nullopt;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::FleetTaskRun& task = run.tasks[j];
    if (requests == 0 && task.frames && task.frames->ended)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}' had no frame to send: {}", fleet.tasks[j].name,
                               !task.frames->why.empty()                                        ? printable(task.frames->why, 400)
                               : fleet.tasks[j].frames.kind == fleet::FrameOrigin::Kind::kModel ? "standard input was empty"
                                                                                                : "its video has no frames")};
    if (requests == 0 && task.frames && task.frames->is_away)
      return Error{ErrorCode::kDisconnected,
                   fmt::format("task '{}' had no frame to send: {}", fleet.tasks[j].name, printable(task.frames->why, 400))};
    if (answered == 0 && !task.first_failure.empty())
      return Error{ErrorCode::kDisconnected, fmt::format("no request succeeded; first error of '{}': {}", fleet.tasks[j].name,
                                                         printable(task.first_failure, 400))};
  }
  // Other models let in what will be late.
  if (requests == 0 || !is_promised) return std::nullopt;
  return Error{ErrorCode::kDeadlineExceeded,
               "no request met its deadline: this machine may be too slow for the fleet, see --time-scale"};
}

// Everything in the time of the fleet file, whatever the run was stretched by.
FleetJson fleet_run_json(const fleet::Fleet& fleet, const fleet::FleetPlan& plan, const fleet::FleetRun& run,
                         const Simulated& simulated, const LocalFleetArguments& arguments) {
  const double scale = arguments.time_scale;
  const auto own_time = [scale](const std::optional<Millis>& time) {
    return time ? FleetJson(time->count() / scale) : FleetJson(nullptr);
  };
  FleetJson json{
      {"policy", plan.policy},       {"model", to_string(plan.model)},
      {"admitted", plan.admitted()}, {"refused", plan.tasks.size() - plan.admitted()},
      {"on_time", run.on_time},      {"upper_bound", plan.upper_bound ? FleetJson(*plan.upper_bound) : FleetJson(nullptr)},
      {"duration_s", run.seconds},   {"time_scale", scale},
      {"tasks", FleetJson::array()}, {"links", FleetJson::array()},
      {"nodes", FleetJson::array()}};
  if (!simulated.empty()) {
    const SimulatedDifference difference = difference_of(plan, run, simulated);
    json["simulated"] = {{"late_points_max", difference.late_points_max},
                         {"median_error", difference.median_error},
                         {"median_error_max", difference.median_error_max}};
  }
  const std::vector<double> alone_ms = alone_by_task(fleet, plan, run);
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::FleetTaskPlan& task = plan.tasks[j];
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    json["tasks"].push_back(
        {{"name", fleet.tasks[j].name},
         {"admitted", task.admitted},
         {"cut", task.admitted ? FleetJson(task.cut) : FleetJson(nullptr)},
         {"requests", seen.requests},
         {"late", seen.late},
         {"dropped", seen.dropped},
         {"failed", seen.failed},
         {"on_time", task.admitted && seen.on_time()},
         {"latency_ms", latency_json(seen, scale)},
         {"predicted_ms", own_time(task.predicted)},
         {"bound_ms", own_time(task.bound)},
         {"deadline_ms", fleet.tasks[j].deadline.count() / scale},
         {"verified", arguments.verify && task.admitted ? FleetJson(run.tasks[j].verified) : FleetJson(nullptr)},
         {"first_failure", run.tasks[j].first_failure.empty() ? FleetJson(nullptr) : FleetJson(run.tasks[j].first_failure)},
         {"why", task.admitted ? FleetJson(nullptr) : FleetJson(task.why)},
         {"frames", frames_json(run.tasks[j].frames)},
         {"gates", gates_json(run.tasks[j].gates)}});
    if (simulated.empty()) continue;
    const fleet::TaskFigures& should = simulated[j];
    json["tasks"].back()["simulated"] = {{"requests", should.requests},
                                         {"late", should.late},
                                         {"dropped", should.dropped},
                                         {"latency_ms", latency_json(should, scale)},
                                         {"alone_ms", task.admitted ? FleetJson(alone_ms[j] / scale) : FleetJson(nullptr)}};
  }
  for (std::size_t r = 0; r < plan.resources.size(); ++r) {
    const fleet::FleetResource& resource = plan.resources[r];
    // A link stretched in time carries so much less per second.
    if (resource.is_link)
      json["links"].push_back({{"name", resource.name},
                               {"capacity_mbit_s", resource.capacity * scale},
                               {"reserved_mbit_s", resource.reserved * scale},
                               {"used_mbit_s", run.resources[r].mbit_s * scale}});
    else
      json["nodes"].push_back({{"name", resource.name},
                               {"capacity_cores", resource.capacity},
                               {"reserved_cores", resource.reserved},
                               {"used_cores", run.resources[r].cores}});
  }
  return json;
}

void print_fleet_run(const fleet::Fleet& fleet, const fleet::FleetPlan& plan, const fleet::FleetRun& run,
                     const Simulated& simulated, const LocalFleetArguments& arguments) {
  const double scale = arguments.time_scale;
  const auto shown = [scale](double ms) { return format_millis(Millis(ms / scale)); };
  if (scale != 1)
    fmt::print("time        scaled by {:g} (rates, deadlines, links and nodes); figures are converted back to unscaled time\n",
               scale);
  fmt::print("admitted    {} of {} tasks ({}, {} model)\n", plan.admitted(), plan.tasks.size(), plan.policy,
             to_string(plan.model));
  fmt::print("on time     {} of them: at most 1 % of their requests late or dropped, in {:.0f} s\n\n", run.on_time, run.seconds);
  if (!simulated.empty()) {
    const SimulatedDifference difference = difference_of(plan, run, simulated);
    fmt::print(
        "simulated   late-request rates differ by at most {:.1f} points; median latencies by {:.1f} % (typical task), {:.1f} % "
        "at most\n\n",
        difference.late_points_max, 100 * difference.median_error, 100 * difference.median_error_max);
  }
  fmt::print("{:<20} {:<24} {:>8} {:>6} {:>7} {:>10} {:>10} {:>10} {:>10} {:>10} {}\n", "task", "placement", "requests", "late",
             "dropped", "predicted", "median", "p95", "p99", "deadline",
             std::string(simulated.empty() ? "" : " simulated") + (arguments.verify ? " verified" : ""));
  std::size_t lines = 0;
  for (std::size_t j = 0; j < plan.tasks.size() && lines < kTasksShownMax; ++j) {
    if (!plan.tasks[j].admitted) continue;
    ++lines;
    const fleet::TaskFigures& seen = run.tasks[j].figures;
    fmt::print("{:<20} {:<24} {:>8} {:>6} {:>7} {:>10} {:>10} {:>10} {:>10} {:>10} {}\n", fleet.tasks[j].name,
               placement_text(plan.tasks[j].cut).substr(0, 24), seen.requests, seen.late, seen.dropped,
               shown(plan.tasks[j].predicted->count()), shown(seen.median_ms), shown(seen.p95_ms), shown(seen.p99_ms),
               shown(fleet.tasks[j].deadline.count()),
               (simulated.empty() ? std::string() : fmt::format("{:>10}", shown(simulated[j].median_ms))) +
                   (!arguments.verify       ? ""
                    : run.tasks[j].verified ? " yes"
                                            : " NO"));
  }
  if (lines < plan.admitted()) fmt::print("and {} more (-o json has all tasks)\n", plan.admitted() - lines);
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    if (const auto& frames = run.tasks[j].frames)
      fmt::print("\n{}: {} frames received{}{}, {} of them bad{}{}\n", fleet.tasks[j].name, frames->read,
                 fleet.tasks[j].frames.kind == fleet::FrameOrigin::Kind::kModel ? " on standard input" : "",
                 frames->ended ? ", which has ended" : "", frames->bad, frames->why.empty() ? "" : ": ",
                 printable(frames->why, 400));
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    for (const GateCount& gate : run.tasks[j].gates) fmt::print("\n{}: {}", fleet.tasks[j].name, gate_text(gate));
  fmt::print("\n{:<32} {:>10} {:>10} {:>10}\n", "link or node", "used", "reserved", "capacity");
  for (std::size_t r = 0; r < plan.resources.size(); ++r) {
    const fleet::FleetResource& resource = plan.resources[r];
    const double factor = resource.is_link ? scale : 1;
    fmt::print("{:<32} {:>10.3f} {:>10.3f} {:>10.3f} {}\n", resource.name,
               resource.is_link ? run.resources[r].mbit_s * factor : run.resources[r].cores, resource.reserved * factor,
               resource.capacity * factor, resource.is_link ? "Mbit/s" : "cores");
  }
  for (std::size_t j = 0; j < plan.tasks.size(); ++j)
    if (!run.tasks[j].first_failure.empty()) {
      fmt::print("\nfirst failure of {}: {}\n", fleet.tasks[j].name, run.tasks[j].first_failure);
      break;
    }
}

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

Status run_local_fleet(Context& context, const LocalFleetArguments& arguments) {
  TIDELINE_TRY(const Millis duration, parse_duration(arguments.duration));
  TIDELINE_TRY(const auto overdrive, overdrive_of(arguments.overdrive));
  TIDELINE_TRY(fleet::Fleet fleet, fleet::load_fleet(arguments.file));
  if (!arguments.cameras.empty()) TIDELINE_CHECK_OK(read_cameras_here(fleet, arguments.cameras));
  TIDELINE_TRY(const FoundConfig found, FoundConfig::find(context, fleet));
  TIDELINE_CHECK_OK(add_missing_profiles(context, fleet, true, arguments.plan.profile_seconds));
  TIDELINE_TRY(const fleet::FleetProfiles profiles, fleet::load_profiles(fleet));
  fleet = fleet::stretched(std::move(fleet), arguments.time_scale);
  TIDELINE_TRY(const std::vector<LoadedModel> models, fleet::load_models(fleet, profiles, StepBar(context).control()));
  TIDELINE_TRY(const fleet::FleetPlan plan,
               fleet::plan_fleet(fleet, profiles, plan_options(fleet, arguments.plan, context.interrupted)));
  warn_of_listeners(fleet);
  TIDELINE_TRY(const auto page, open_page(context, arguments.page, arguments.file, fleet, arguments.time_scale));
  const page::RunWatch watch(fleet, plan);
  const auto showing = page ? page->show({.view = [&] { return watch.view(); },
                                          .fleet = fleet,
                                          .profiles = profiles,
                                          .plan = plan_options(fleet, arguments.plan, context.interrupted)})
                            : nullptr;
  TIDELINE_TRY(const TempFolder scratch, TempFolder::make("tideline-fleet"));
  LocalOptions options{.store_folder = scratch.path() + "/segments",
                       .log_folder = arguments.logs.empty() ? scratch.path() + "/logs" : arguments.logs};
  // Of every source whose requests go on to the cloud there are three connections from its gateway, all from one address.
  std::size_t sources = 0;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) sources += plan.tasks[j].admitted ? fleet.tasks[j].sources.size() : 0;
  options.connections = limits::kNodeConnectionsMax + 4 * std::min(sources, limits::kCoordinatedTasksMax);
  options.emulation = arguments.links == "namespaces"  ? LinkEmulation::kNamespaces
                      : arguments.links == "transport" ? LinkEmulation::kTransport
                      : arguments.links == "none"      ? LinkEmulation::kNone
                                                       : LinkEmulation::kAuto;
  TIDELINE_TRY(const auto local, LocalCluster::start(fleet.cluster, options, context.interrupted));
  const auto transport = make_tcp_transport({});
  fleet::FleetRunSettings settings{.duration = duration,
                                   .verify = arguments.verify,
                                   .shares = !arguments.no_shares,
                                   .overdrive = overdrive,
                                   .answers_store = arguments.file + ".answers",
                                   .measure_alone = arguments.simulate};
  if (page) {
    settings.watcher = page->watcher();
    settings.watch = [&](std::size_t task) { return watch.sink(task); };
  }
  TIDELINE_TRY(const fleet::FleetRun run, fleet::run_fleet(fleet, profiles, plan, models, local->cluster(), *transport, settings,
                                                           StepBar(context).control()));
  Simulated simulated;
  if (arguments.simulate) {
    TIDELINE_TRY(simulated, fleet::simulate_run(fleet, profiles, plan, settings, run.alone, context.interrupted));
  }
  if (context.output == Output::kJson)
    fmt::print("{}\n",
               fleet_run_json(fleet, plan, run, simulated, arguments).dump(-1, ' ', false, FleetJson::error_handler_t::replace));
  else
    print_fleet_run(fleet, plan, run, simulated, arguments);
  TIDELINE_CHECK_OK(write_fleet_page(context, arguments.report, arguments.file,
                                     {fleet, plan, run, simulated, arguments.time_scale, arguments.verify}));
  if (const auto failed = nothing_in_time(fleet, plan, run)) {
    fmt::print(stderr, "tideline: {}\n", failed->message);
    context.exit_code = failed->code == ErrorCode::kDeadlineExceeded ? kExitThresholdMissed : exit_code_of(failed->code);
  }
  if (!context.quiet)
    for (const std::string& line : run.left_out) fmt::print(stderr, "note: {}\n", printable(line, kMessageBytesMax));
  if (!context.quiet)
    for (const std::string& line : run.answers) fmt::print(stderr, "events to {}\n", printable(line, kMessageBytesMax));
  for (const std::string& news : local->news()) {
    fmt::print(stderr, "tideline: {}\n", news);
    context.exit_code = kExitUnreachable;
  }
  if (arguments.verify)
    for (std::size_t j = 0; j < plan.tasks.size(); ++j)
      if (plan.tasks[j].admitted && run.tasks[j].figures.answered > 0 && !run.tasks[j].verified) context.exit_code = kExitFailure;
  return {};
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
  command->add_option("--links", arguments->links, "How to emulate the links, as in `local run`")
      ->check(CLI::IsMember({"auto", "namespaces", "transport", "none"}))
      ->capture_default_str();
  command->add_option("--logs", arguments->logs, "Folder for the nodes' logs (default: a temporary one)")->type_name("DIR");
  add_page_option(*command, arguments->page);
  add_report_option(*command, arguments->report, "deadlines met per task, predicted and measured latency, resource usage");
  command
      ->add_option(
          "--cameras", arguments->cameras,
          "Camera file as for `tideline node --cameras`, for tasks with {camera: NAME}; the cameras are read on this machine")
      ->type_name("FILE");
  add_fleet_plan_options(*command, arguments->plan);
  add_output_option(*command, context);
  command->footer("Example:\n  tideline local fleet site/fleet.yaml --duration 60s --verify");
  on_run(*command, context, [arguments, &context] { return run_local_fleet(context, *arguments); });
}

}  // namespace tideline::app
