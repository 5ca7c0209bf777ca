#include "tiles_sources_report.h"

#include <algorithm>
#include <tuple>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/statistics.h"
#include "core/report/table.h"
#include "planning/choose/tile_demand.h"
#include "planning/choose/tile_offer.h"
#include "planning/cluster/routes.h"
#include "tiles_report.h"

namespace tideline::app {
namespace {

// Of each source. Longer runs repeat themselves.
constexpr std::size_t kSimulatedFramesMax = 1000;

// Of some sources, measured or simulated.
struct SourceFigures {
  std::size_t frames = 0;
  Millis time{0};
  std::vector<double> latencies_ms;
  StealCounts counts;

  void add(const SourceFigures& other) {
    frames += other.frames;
    time = std::max(time, other.time);
    latencies_ms.insert(latencies_ms.end(), other.latencies_ms.begin(), other.latencies_ms.end());
    counts += other.counts;
  }
  double per_s() const { return 1e3 * static_cast<double>(frames) / time.count(); }
  double stolen_share() const {
    return static_cast<double>(counts.stolen) / static_cast<double>(std::max<std::uint64_t>(counts.own + counts.stolen, 1));
  }
  nlohmann::json json() const {
    return {{"frames", frames},
            {"throughput_per_s", per_s()},
            {"latency_ms", median(latencies_ms)},
            {"own_tiles", counts.own},
            {"stolen_tiles", counts.stolen}};
  }
};

SourceFigures measured_figures(const TileSourceRun& run) {
  SourceFigures figures{.frames = run.report.answered, .time = run.ended - run.began, .latencies_ms = {}, .counts = run.counts};
  for (const RunAnswer& answer : run.report.answers) figures.latencies_ms.push_back(answer.latency.count());
  return figures;
}

// The first of the shortest routes, which requests take. REQUIRES: there is one.
std::vector<std::size_t> path_between(Cluster cluster, const std::string& from, const std::string& to) {
  cluster.source = static_cast<NodeId>(node_index(cluster, from));
  const Routes routes = routes_of(cluster).value();
  const auto place = std::ranges::find(routes.places, static_cast<NodeId>(node_index(cluster, to)), &Place::node);
  std::vector<std::size_t> path;
  for (const std::string& name : names_along(cluster, routes, static_cast<std::uint32_t>(place - routes.places.begin())))
    path.push_back(node_index(cluster, name));
  return path;
}

double bytes_at_cut(const Chain& chain, std::uint32_t cut) { return static_cast<double>(chain.cuts[cut].bytes); }

// With the links of the cluster file, and the mean compute times of this run. A node that computed nothing is left out.
TileLoad measured_load(const TileSourceRun& run, const std::map<std::string, TileSourceRun::Work>& nodes, const Chain& chain,
                       std::uint32_t first_block) {
  const TileSharing& sharing = run.sharing;
  const std::string& origin = sharing.through_gateway ? sharing.gateway : run.name;
  TileLoad load{.tiles = static_cast<std::size_t>(run.counts.own + run.counts.stolen) / run.tiled_frames};
  for (const std::string& name : run.tiling.nodes) {
    const TileSourceRun::Work& work = nodes.at(name);
    if (work.requests == 0) continue;
    const auto requests = static_cast<double>(work.requests);
    if (name == run.name && !sharing.through_gateway) load.home = load.workers.size();
    load.workers.push_back(step_along(run.cluster, path_between(run.cluster, origin, name), work.compute / requests,
                                      static_cast<double>(work.sent_bytes) / requests,
                                      static_cast<double>(work.returned_bytes) / requests));
  }
  if (sharing.through_gateway)
    load.before.push_back(
        step_along(run.cluster, path_between(run.cluster, run.name, origin), Millis(0), bytes_at_cut(chain, first_block), 0));
  const std::uint32_t cut = *run.tiling.last_block + 1;
  if (cut == chain.block_count()) return load;
  const Millis behind = run.behind / static_cast<double>(run.tiled_frames);
  load.behind.push_back(sharing.gateway.empty()
                            ? TileLoad::Step{.node = std::nullopt, .compute = behind}
                            : step_along(run.cluster, path_between(run.cluster, origin, sharing.gateway), behind,
                                         bytes_at_cut(chain, cut), bytes_at_cut(chain, chain.block_count())));
  return load;
}

// Empty where the simulation would be of another run: with dropped frames, gates, or a run that ended early.
std::vector<SourceFigures> simulated_figures(const std::vector<TileSourceRun>& runs,
                                             const std::map<std::string, TileSourceRun::Work>& nodes, const Chain& chain,
                                             std::uint32_t first_block) {
  std::vector<TileLoad> loads;
  std::vector<std::vector<Millis>> arrivals;
  const double rate = runs.front().report.settings.rate_per_s;
  for (const TileSourceRun& run : runs) {
    if (run.report.dropped > 0 || run.report.ended || run.tiled_frames < run.report.answered) return {};
    loads.push_back(measured_load(run, nodes, chain, first_block));
    std::vector<Millis>& times = arrivals.emplace_back();
    for (std::size_t frame = 0; frame < std::min(run.tiled_frames, kSimulatedFramesMax); ++frame)
      times.emplace_back(rate > 0 ? 1e3 * static_cast<double>(frame) / rate : 0);
  }
  const auto frames = simulate_tiles(loads, arrivals);
  std::vector<SourceFigures> all(runs.size());
  for (std::size_t source = 0; source < runs.size(); ++source)
    for (const SimulatedFrame& frame : frames[source]) {
      SourceFigures& figures = all[source];
      figures.latencies_ms.push_back((frame.finished - (rate > 0 ? arrivals[source][figures.frames] : frame.started)).count());
      ++figures.frames;
      figures.time = frame.finished;
      for (std::size_t worker = 0; worker < frame.tiles.size(); ++worker) {
        const bool is_own = loads[source].workers[worker].node == static_cast<std::size_t>(runs[source].cluster.source);
        (is_own ? figures.counts.own : figures.counts.stolen) += frame.tiles[worker];
      }
    }
  return all;
}

std::tuple<bool, bool, double> deviation_of(const TileSourceRun& run) {
  const Verification& verification = run.report.verification;
  return {!verification.holds(), !verification.difference.is_identical, verification.difference.relative};
}

// The sums over all sources.
struct SharedRun {
  std::vector<SourceFigures> sources;
  SourceFigures total;
  std::optional<SourceFigures> simulated;
  std::map<std::string, TileSourceRun::Work> nodes;
  std::map<std::pair<std::string, std::string>, std::pair<Bytes, Bytes>> links;
  Bytes link_bytes = 0;
  const Verification& verification;  // the worst

  SharedRun(const std::vector<TileSourceRun>& runs, const Chain& chain, std::uint32_t first_block)
      : verification(std::ranges::max_element(runs, {}, deviation_of)->report.verification) {
    for (const TileSourceRun& run : runs) {
      total.add(sources.emplace_back(measured_figures(run)));
      for (const auto& [name, work] : run.nodes) {
        TileSourceRun::Work& sum = nodes[name];
        sum = {sum.tiles + work.tiles, sum.requests + work.requests, sum.compute + work.compute, sum.sent_bytes + work.sent_bytes,
               sum.returned_bytes + work.returned_bytes};
      }
      for (const auto& [ends, bytes] : run.links) {
        links[ends].first += bytes.first;
        links[ends].second += bytes.second;
        link_bytes += bytes.first + bytes.second;
      }
    }
    for (const SourceFigures& figures : simulated_figures(runs, nodes, chain, first_block)) {
      if (!simulated) simulated.emplace();
      simulated->add(figures);
    }
  }
};

void print_sources_json(const std::vector<TileSourceRun>& runs, const SharedRun& sum, nlohmann::json report) {
  report.update(sum.total.json());
  report.update({{"taken_over", sum.total.counts.repeated},
                 {"link_bytes", sum.link_bytes},
                 {"links", nlohmann::json::array()},
                 {"nodes", nlohmann::json::array()},
                 {"simulated", sum.simulated ? sum.simulated->json() : nlohmann::json(nullptr)}});
  for (std::size_t i = 0; i < runs.size(); ++i) {
    nlohmann::json source = sum.sources[i].json();
    source.update({{"source", runs[i].name}, {"dropped", runs[i].report.dropped}});
    report["sources"].push_back(std::move(source));
  }
  for (const auto& [name, work] : sum.nodes)
    report["nodes"].push_back({{"node", name},
                               {"tiles", work.tiles},
                               {"requests", work.requests},
                               {"sent_bytes", work.sent_bytes},
                               {"returned_bytes", work.returned_bytes}});
  for (const auto& [ends, bytes] : sum.links)
    report["links"].push_back(
        {{"from", ends.first}, {"to", ends.second}, {"sent_bytes", bytes.first}, {"returned_bytes", bytes.second}});
  add_tiles_verdict(sum.verification, report);
  fmt::print("{}\n", report.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
}

}  // namespace

void TileSourceRun::add(const InferResponse& response) {
  ended = std::chrono::steady_clock::now();
  const auto* details = std::any_cast<TilingDetails>(&response.details);
  if (details == nullptr) return;
  ++tiled_frames;
  counts += steal_counts(*details, name);
  for (const TilingDetails::NodeWork& work : details->nodes) {
    Work& sum = nodes[work.node];
    sum.tiles += work.tiles;
    sum.requests += work.requests;
    sum.sent_bytes += work.sent_bytes;
    sum.returned_bytes += work.returned_bytes;
  }
  for (const TilingDetails::Transfer& transfer : details->transfers) {
    auto& [sent, returned] = links[{transfer.from, transfer.to}];
    sent += transfer.sent_bytes;
    returned += transfer.returned_bytes;
  }
  for (const StageReport& stage : response.stages)
    if (stage.stage == kStageBehindTiles)
      behind += sharing.gateway.empty() ? response.latency - details->until_merged : stage.compute;
    else if (stage.stage != kStageBeforeTiles)
      nodes[stage.node].compute += stage.compute;
}

void print_tile_sources(const Context& context, const LoadedModel& loaded, const std::vector<TileSourceRun>& runs,
                        nlohmann::json report) {
  const SharedRun sum(runs, loaded.chain, report.at("first_block").get<std::uint32_t>());
  if (context.output == Output::kJson) return print_sources_json(runs, sum, std::move(report));
  if (is_prose(context))
    fmt::print("{}: {} tiles (blocks {}-{}), distribution: {}; {} on links per frame\n\n", loaded.chain.model_name,
               report.at("grid").get<std::string>(), report.at("first_block").get<int>(), report.at("last_block").get<int>(),
               report.at("distribution").get<std::string>(), format_bytes(sum.link_bytes / sum.total.frames));
  report::Table table({{"source", "source", report::Table::kLeft},
                       {"frames", "frames"},
                       {"per second", "throughput_per_s"},
                       {"latency", "latency_ms"},
                       {"tiles on other nodes", "stolen_share"}});
  const auto add_row = [&](const std::string& name, const SourceFigures& figures) {
    const double latency_ms = median(figures.latencies_ms);
    table.add({name,
               figures.frames,
               {fmt::format("{:.2f}", figures.per_s()), figures.per_s()},
               {format_millis(Millis(latency_ms)), latency_ms},
               {fmt::format("{:.0f}%", 100 * figures.stolen_share()), figures.stolen_share()}});
  };
  for (std::size_t i = 0; i < runs.size(); ++i) add_row(runs[i].name, sum.sources[i]);
  add_row("(all)", sum.total);
  if (sum.simulated) add_row("(simulated)", *sum.simulated);
  print_table(context, table);
  print_tiles_verdict(context, sum.verification);
}

}  // namespace tideline::app
