// tideline local: a whole cluster on this machine.
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>

#include "commands.h"
#include "control/local/local_cluster.h"
#include "control/local/trace_player.h"
#include "core/base/units.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "fixed_plans.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "planning/choose/read_inputs.h"
#include "run/run_session.h"
#include "runtime/executors/private_executor.h"
#include "trial_nodes.h"

namespace tideline::app {
namespace {

struct LocalArguments {
  RunArguments run;
  std::string cluster;
  std::string store;
  std::string logs;
  std::string out;
  std::string links = "auto";
  std::string reach = "all";
  std::string cameras;
  std::string sinks;
  std::string trace;
  std::vector<std::string> compare;
  std::string dealer;  // of --private
};

std::string describe(LinkEmulation emulation) {
  switch (emulation) {
    case LinkEmulation::kNamespaces: return "network namespaces; bandwidth by tbf, round-trip time by the transport";
    case LinkEmulation::kTransport: return "loopback; bandwidth and round-trip time by the transport";
    default: return "loopback, unshaped";
  }
}

Result<std::unique_ptr<LocalCluster>> start(const LocalArguments& arguments, const Cluster& cluster, const Context& context,
                                            const TempFolder& scratch) {
  LocalOptions options;
  options.emulation = emulation_of(arguments.links);
  options.is_traced = !arguments.trace.empty();
  if (options.is_traced) options.emulation = LinkEmulation::kTransport;
  options.reach_all = arguments.reach == "all";
  options.cameras = arguments.cameras;
  options.sinks = arguments.sinks;
  options.dealer = arguments.dealer;
  options.store_folder = arguments.store.empty() ? scratch.path() + "/segments" : arguments.store;
  options.log_folder = arguments.logs.empty() ? scratch.path() + "/logs" : arguments.logs;
  TIDELINE_TRY(auto local, LocalCluster::start(cluster, options, context.interrupted));
  if (!context.quiet) fmt::print(stderr, "{} nodes are up ({})\n", cluster.nodes.size(), describe(local->emulation()));
  return local;
}

// The cluster file that works from here, wherever it is kept.
std::string running_cluster(Cluster cluster) {
  for (Node& node : cluster.nodes)
    if (!node.profile.empty()) node.profile = std::filesystem::absolute(node.profile).string();
  return write_cluster(cluster);
}

Status up(const LocalArguments& arguments, Context& context) {
  TIDELINE_TRY(const TempFolder scratch, TempFolder::make("tideline-local"));
  TIDELINE_TRY(const Cluster cluster, read_cluster(arguments.cluster));
  TIDELINE_TRY(const auto local, start(arguments, cluster, context, scratch));
  const std::string yaml = running_cluster(local->cluster());
  if (!arguments.out.empty()) TIDELINE_CHECK_OK(write_file_atomic(arguments.out, yaml));
  fmt::print("{}", yaml);
  std::fflush(stdout);
  if (!context.quiet) fmt::print(stderr, "Ctrl-C stops them\n");
  // The others go on: who kills a node on purpose wants to see what they do.
  constexpr std::chrono::milliseconds kLook{200};
  while (!context.interrupted.wait_for(kLook))
    for (const std::string& news : local->news()) {
      fmt::print(stderr, "tideline: {}\n", news);
      context.exit_code = kExitUnreachable;
    }
  return {};
}

Status run(LocalArguments arguments, Context& context) {
  if (arguments.cluster.empty()) return run_task(context, arguments.run);
  // The device of private inference is this process, which is in no namespace, so the transport shapes all links.
  if (arguments.run.is_private && arguments.links == "namespaces")
    return Error{ErrorCode::kUnsupported, "--private needs --links transport or none"};
  if (arguments.run.is_private && arguments.links == "auto") arguments.links = "transport";
  TIDELINE_TRY(const TempFolder scratch, TempFolder::make("tideline-local"));
  TIDELINE_TRY(RunSession session, RunSession::open(context, arguments.run));
  Task& task = *session.task;
  RunSettings& settings = session.settings;
  Cluster& file = task.cluster;
  state_local_workers(file);
  if (task.two_party) arguments.dealer = task.two_party->roles.dealer.name;
  if (!arguments.compare.empty() && (settings.duration.count() == 0 || settings.requests > 0 || task.live))
    return Error{ErrorCode::kInvalidArgument, "--compare needs --duration without -n, and files as --input"};
  Replay replay{.deadline_ms = task.spec.choice.question.limits.of(Objective::kLatency)};
  if (!arguments.trace.empty()) {
    if (arguments.links != "auto" && arguments.links != "transport")
      return Error{ErrorCode::kInvalidArgument, "--trace needs --links transport"};
    TIDELINE_TRY(replay.trace, load_trace(arguments.trace, file));
  }
  ask_for_fixed_plans(arguments.compare, file, task.spec.choice);
  // Plan before the nodes come up: profiling wants the machine for itself.
  TIDELINE_CHECK_OK(session.plan());
  TIDELINE_TRY(const std::vector<PlanAnswer> fixed, fixed_plans(arguments.compare, file, task.chosen));
  std::string emulation;
  // Each run has new nodes and its own replay of the trace.
  const auto on_new_nodes = [&](const std::function<Status(const Cluster&)>& measure) -> Status {
    TIDELINE_TRY(const auto local, start(arguments, file, context, scratch));
    emulation = describe(local->emulation());
    TracePlayer player(*local, replay.trace);
    if (!replay.trace.empty()) settings.on_start = [&] { player.start(); };
    const Status measured = measure(local->cluster());
    settings.on_start = {};
    return measured ? player.stop() : measured;
  };
  RunReport report;
  TIDELINE_CHECK_OK(on_new_nodes([&](const Cluster& nodes) -> Status {
    TIDELINE_TRY(report, session.measure({.nodes = nodes, .shapes_links = arguments.links != "none"}));
    return {};
  }));
  Status compared;
  for (std::size_t i = 0; compared && i < fixed.size() && !context.interrupted.cancelled(); ++i) {
    if (!context.quiet) fmt::print(stderr, "repeating the run with {}\n", fixed[i].name);
    compared = on_new_nodes([&](const Cluster& nodes) -> Status {
      const auto run_plan = [&](const RunSettings& how) {
        return run_requests(how, task, {.nodes = nodes, .fixed = &fixed[i]}, StepBar(context).control());
      };
      TIDELINE_TRY(Timeline timeline, measure_fixed_plan(fixed[i].name, settings, context.interrupted, run_plan));
      replay.compared.push_back(std::move(timeline));
      return {};
    });
  }
  // What was measured is reported even if a comparison has failed.
  TIDELINE_CHECK_OK(session.finish(report, emulation, replay));
  return compared;
}

void add_local_options(CLI::App& command, LocalArguments& arguments) {
  command.add_option("cluster-file", arguments.cluster, "The cluster file; its addresses are replaced")
      ->required()
      ->type_name("CLUSTER");
  command
      .add_option("--links", arguments.links,
                  "How to emulate the links: auto (namespaces where root, else transport), namespaces, transport, none")
      ->check(CLI::IsMember({"auto", "namespaces", "transport", "none"}))
      ->capture_default_str();
  command
      .add_option("--reach", arguments.reach,
                  "With namespaces, which nodes this process can reach: all (deployment bypasses the emulated links), or only "
                  "the source (deployment uses the links, as for machines behind a gateway)")
      ->check(CLI::IsMember({"all", "source"}))
      ->capture_default_str();
  command.add_option("--store", arguments.store, "Folder for the nodes' segments (default: a temporary one)")->type_name("DIR");
  command.add_option("--logs", arguments.logs, "Folder for the nodes' logs (default: a temporary one)")->type_name("DIR");
  add_log_level_option(command);
}

}  // namespace

CLI::App& add_local_command(CLI::App& app, Context& context) {
  auto* local = app.add_subcommand("local", "Emulate a cluster on this machine, with one daemon per node");
  local->require_subcommand(1);

  auto* up_command =
      local->add_subcommand("up", "Start the nodes, print the cluster file with their addresses, run until Ctrl-C");
  const auto up_arguments = std::make_shared<LocalArguments>();
  add_local_options(*up_command, *up_arguments);
  up_command->add_option("--cameras", up_arguments->cameras, "Camera file for every node, as for `tideline node --cameras`")
      ->type_name("FILE");
  up_command->add_option("--sinks", up_arguments->sinks, "Sink file for every node, as for `tideline node --sinks`")
      ->type_name("FILE");
  up_command->add_option("--out", up_arguments->out, "Also write that cluster file here")->type_name("FILE");
  up_command->footer(
      "Example:\n  tideline local up cluster.yaml --out /tmp/local.yaml\n"
      "  tideline run model.onnx --cluster /tmp/local.yaml   # in a second terminal");
  on_run(*up_command, context, [up_arguments, &context] { return up(*up_arguments, context); });

  auto* run_command = local->add_subcommand("run", "Start the nodes, run a model on them as `tideline run` does, and stop them");
  const auto run_arguments = std::make_shared<LocalArguments>();
  add_local_options(*run_command, *run_arguments);
  add_model_options(*run_command, run_arguments->run.inputs.model);
  // `local run MODEL --cluster FILE`, as `run` has it, has one word.
  run_command->get_option("cluster-file")->required(false);
  run_command->get_option("model")->required(false);
  run_command
      ->add_option("--cluster", run_arguments->run.cluster, "Cluster file, as an alternative to the argument before the model")
      ->type_name("FILE");
  run_command
      ->add_option("--trace", run_arguments->trace,
                   "Replay changes of bandwidth, round trip, load and failures (docs/guides/plan-and-run.md)")
      ->type_name("FILE");
  auto* compare = run_command
                      ->add_option("--compare", run_arguments->compare,
                                   "Repeat the run and its trace with a fixed plan as a baseline (repeatable): everything on "
                                   "this node (NODE=jpeg:75 sets a codec), or a plan "
                                   "file. Needs --duration")
                      ->type_name("NODE|FILE");
  add_run_options(*run_command, run_arguments->run);
  run_arguments->run.profile_source = ProfileSource::kEmulation;
  compare->excludes("--deadline")->excludes("--then");
  add_output_option(*run_command, context, true);
  run_command->footer("Example:\n  tideline local run cluster.yaml det.onnx --config det.yaml --input photo.jpg -n 20 --verify");
  on_run(*run_command, context, [run_arguments, run_command, &context]() -> Status {
    std::string& model = run_arguments->run.inputs.model.model;
    settle_words(std::string(run_arguments->cluster), std::string(model), true, model, run_arguments->run.cluster);
    run_arguments->cluster = run_arguments->run.cluster;
    return checked_run(*run_command, run_arguments->run, [&] { return run(*run_arguments, context); });
  });
  return *local;
}

}  // namespace tideline::app
