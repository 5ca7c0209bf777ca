#include "tiles_sources.h"

#include <algorithm>
#include <latch>
#include <thread>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/guard.h"
#include "core/base/text.h"
#include "models/tiles/tile_crew.h"
#include "planning/plan/tiling.h"
#include "run/run_report.h"
#include "tiles_sources_report.h"

namespace tideline::app {
namespace {

// A thief's first tile is slow, and may outlast a frame that the others finish.
constexpr std::uint32_t kSharedWarmUps = 3;

Status check_tile_node_names(const std::vector<std::string>& names, std::string_view option, const Cluster& cluster) {
  for (const std::string& name : names) {
    if (node_index(cluster, name) == cluster.nodes.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: the cluster has no node '{}'", option, printable(name))};
    if (std::ranges::count(names, name) > 1)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: node '{}' is named twice", option, name)};
  }
  return {};
}

// Runs the sources on a thread each. They start together after their warm-up, and the first failure ends all.
class SourceRuns {
 public:
  SourceRuns(const Context& context, const Task& task, std::size_t count)
      : task_(task),
        interruption_(context.interrupted.watch([this] { cancel_.cancel(); })),
        warm_(static_cast<std::ptrdiff_t>(count)) {}

  Status run(std::vector<TileSourceRun>& runs, const RunSettings& settings) {
    std::vector<std::jthread> threads;
    threads.reserve(runs.size());
    for (TileSourceRun& each : runs)
      if (!guarded("starting a source", [&] { threads.emplace_back([&] { run_one(each, settings); }); })) {
        fail({ErrorCode::kOverloaded, "out of memory or threads"});
        warm_.count_down();
      }
    threads.clear();
    const MutexLock lock(mutex_);
    return failure_ ? Status(*failure_) : Status();
  }

 private:
  void run_one(TileSourceRun& run, RunSettings settings) {
    bool is_warm = false;
    settings.warmup = kSharedWarmUps;
    settings.on_start = [&] {
      is_warm = true;
      warm_.arrive_and_wait();
      run.began = std::chrono::steady_clock::now();
    };
    settings.observe = [&run](const InferResponse& response) { run.add(response); };
    Result<RunReport> report = Error{ErrorCode::kOverloaded, "out of memory or threads"};
    guarded("running a source", [&] {
      PlanAnswer chosen;
      chosen.plan = make_tiled_plan(run.tiling, run.cluster, task_.loaded.chain.model_sha256, shape_of(task_.loaded.chain));
      report = run_requests(settings, task_, {.nodes = run.cluster, .fixed = &chosen, .tile_sharing = run.sharing},
                            {.cancel = cancel_});
    });
    if (report)
      run.report = std::move(*report);
    else
      fail(with_context(report.error(), fmt::format("source '{}'", run.name)));
    if (!is_warm) warm_.count_down();
  }

  void fail(const Error& error) {
    {
      const MutexLock lock(mutex_);
      if (!failure_) failure_ = error;
    }
    cancel_.cancel();
  }

  const Task& task_;
  const CancelToken cancel_;
  const CancelToken::Watch interruption_;
  std::latch warm_;
  Mutex mutex_;
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace

Result<std::vector<std::string>> shared_tile_nodes(const TileSourceOptions& options, const Cluster& cluster,
                                                   std::vector<std::string> nodes) {
  TIDELINE_CHECK_OK(check_tile_node_names(options.sources, "--sources", cluster));
  TIDELINE_CHECK_OK(check_tile_node_names(nodes, "--nodes", cluster));
  if (!options.gateway.empty()) TIDELINE_CHECK_OK(check_tile_node_names({options.gateway}, "--gateway", cluster));
  if (options.distribution == "sharing" && options.gateway.empty())
    return Error{ErrorCode::kInvalidArgument, "--distribution sharing sends every frame to a gateway: name it with --gateway"};
  if (!nodes.empty()) return nodes;
  for (const Node& node : cluster.nodes)
    if (node.name != options.gateway || std::ranges::count(options.sources, node.name) > 0) nodes.push_back(node.name);
  return nodes;
}

Status run_tile_sources(Context& context, const TileSourceOptions& options, const RunSettings& settings, const Task& task,
                        const PlanTiling& tiling, nlohmann::json json) {
  const Cluster& cluster = task.cluster;
  const TileSharing sharing{
      .pool = std::make_shared<TilePool>(), .gateway = options.gateway, .through_gateway = options.distribution == "sharing"};
  std::vector<TileSourceRun> runs;
  for (const std::string& name : options.sources) {
    TileSourceRun& run = runs.emplace_back(TileSourceRun{.name = name, .cluster = cluster, .tiling = tiling, .sharing = sharing});
    run.cluster.source = static_cast<NodeId>(node_index(cluster, name));
    if (options.distribution == "none") run.tiling.nodes = {name};
  }
  TIDELINE_CHECK_OK(SourceRuns(context, task, runs.size()).run(runs, settings));
  for (const TileSourceRun& run : runs) {
    print_run_notes(context, run.report);
    if (context.exit_code == 0) context.exit_code = exit_code_after(run.report);
  }
  json["distribution"] = options.distribution;
  print_tile_sources(context, task.loaded, runs, std::move(json));
  return {};
}

}  // namespace tideline::app
