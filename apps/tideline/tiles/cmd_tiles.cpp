// tideline tiles: what a model takes in tiles, and its run over several nodes at once.
#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/api/found_config.h"
#include "core/base/text.h"
#include "core/report/table.h"
#include "models/load/block_names.h"
#include "models/tiles/tiling.h"
#include "options/hub_models.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "options/trust_option.h"
#include "planning/choose/tiled_choice.h"
#include "planning/plan/tiling.h"
#include "run/run_report.h"
#include "tiles_report.h"
#include "tiles_sources.h"

namespace tideline::app {
namespace {

using nlohmann::json;

constexpr std::uint32_t kTilesRequests = 10;

struct TilesArguments {
  RunArguments run;
  std::string grid;
  std::optional<std::string> last_block;
  std::vector<std::string> nodes;
  bool strips = false;
  std::string reuse = "no";
  TileSourceOptions shared;
  bool neurons = false;
  PlanNeurons layers;
  std::vector<std::string> divided;  // the blocks of `layers`
  std::string partition = "clusters";
};

Result<std::optional<std::uint32_t>> last_tiled_block(const TilesArguments& arguments, const LoadedModel& loaded) {
  if (!arguments.last_block) return std::optional<std::uint32_t>();
  const auto block = find_block(loaded.model.graph(), loaded.chain, *arguments.last_block);
  if (!block) return with_context(block.error(), "--last-block");
  return std::optional(*block);
}

Result<std::optional<TileGrid>> grid_of(const TilesArguments& arguments) {
  const std::optional<TileGrid> grid = parse_tile_grid(arguments.grid);
  if (grid || arguments.grid.empty()) return grid;
  return Error{ErrorCode::kInvalidArgument, fmt::format("--grid takes ROWSxCOLUMNS, each 1 to {}, as in 3x4; found '{}'",
                                                        kTileGridMax, printable(arguments.grid))};
}

// At least a tile for each node, as square as can be.
TileGrid grid_for(std::size_t nodes) {
  TileGrid grid;
  while (std::size_t{grid.rows} * grid.columns < nodes) ++(grid.columns <= grid.rows ? grid.columns : grid.rows);
  return grid;
}

std::string name_of(const TileGrid& grid) { return fmt::format("{}x{}", grid.rows, grid.columns); }

json tiling_json(const TileGrid& grid, const Tiling& tiling, const LoadedModel& loaded) {
  return {{"grid", name_of(grid)},
          {"tiles", tiling.part.tiles.size()},
          {"first_block", tiling.first_block},
          {"last_block", tiling.last_block},
          {"last_name", loaded.chain.blocks[tiling.last_block].name},
          {"tile_bytes", tiling.part.tile_bytes},
          {"whole_bytes", tiling.part.whole_bytes},
          {"parameter_bytes", tiling.part.parameter_bytes},
          {"work", tiling.part.work}};
}

// Without a cluster: what each grid takes.
Status print_grids(const Context& context, const TilesArguments& arguments, const std::optional<TileGrid>& given) {
  ModelArguments model = arguments.run.inputs.model;
  TIDELINE_CHECK_OK(fetch_model(context, model.model));
  TIDELINE_TRY(const FoundConfig found, FoundConfig::find(without_results(caller_of(context)), model));
  TIDELINE_TRY(const LoadedModel loaded, load_model(model, StepBar(context).control()));
  note_made_up(context, loaded.made_up_inputs);
  TIDELINE_TRY(const auto last_block, last_tiled_block(arguments, loaded));
  std::vector<TileGrid> grids{{2, 2}, {3, 3}, {4, 4}, {5, 5}};
  if (given) grids = {*given};
  report::Table table({{"grid", "grid", report::Table::kLeft},
                       {"blocks", "blocks", report::Table::kLeft},
                       {"weights", "parameter_bytes"},
                       {"per tile", "tile_bytes"},
                       {"whole", "whole_bytes"},
                       {"saved", "saved"},
                       {"work", "work"}});
  json list = json::array();
  for (const TileGrid& grid : grids) {
    const auto tiling = best_tiling(loaded.model, loaded.chain, grid, last_block, std::size_t{grid.rows} * grid.columns);
    if (!tiling && list.empty()) return tiling.error();
    if (!tiling) break;
    const TiledPart& part = tiling->part;
    const double saved = 1 - static_cast<double>(part.tile_bytes + part.parameter_bytes) /
                                 static_cast<double>(part.whole_bytes + part.parameter_bytes);
    list.push_back(tiling_json(grid, *tiling, loaded));
    const auto bytes = [](Bytes size) { return report::Table::Cell(format_bytes(size), std::to_string(size)); };
    table.add(
        {name_of(grid),
         fmt::format("{}-{} (to {})", tiling->first_block, tiling->last_block, loaded.chain.blocks[tiling->last_block].name),
         bytes(part.parameter_bytes),
         bytes(part.tile_bytes),
         bytes(part.whole_bytes),
         {fmt::format("{:.1f}%", 100 * saved), saved},
         {fmt::format("{:.2f}", part.work), part.work}});
  }
  if (context.output == Output::kJson) {
    fmt::print("{}\n", json{{"grids", std::move(list)}}.dump(2, ' ', false, json::error_handler_t::replace));
    return {};
  }
  print_table(context, table);
  if (is_prose(context))
    fmt::print(
        "\n"
        "\"per tile\" and \"whole\": peak memory of one op (inputs and outputs). \"work\": total computation relative to the "
        "untiled model;\n"
        "tile borders overlap. To run on nodes, add --cluster FILE.\n");
  return {};
}

// The tiling of the command line. `printed`: its keys that need no run.
Result<PlanTiling> tiling_by(const TilesArguments& arguments, const std::optional<TileGrid>& given, const LoadedModel& loaded,
                             const Cluster& cluster, json& printed) {
  TIDELINE_TRY(const auto last_block, last_tiled_block(arguments, loaded));
  if (arguments.neurons) {
    PlanTiling tiling{.kind = arguments.strips ? PlanTiling::Kind::kStrips : PlanTiling::Kind::kNeurons,
                      .last_block = last_block,
                      .nodes = arguments.nodes,
                      .neurons = arguments.layers};
    tiling.neurons->clusters = arguments.partition == "clusters";
    for (const std::string& layer : arguments.divided) {
      const auto block = find_block(loaded.model.graph(), loaded.chain, layer);
      if (!block) return with_context(block.error(), "--layers");
      tiling.neurons->blocks.push_back(*block);
    }
    std::ranges::sort(tiling.neurons->blocks);
    if (arguments.nodes.empty())
      for (const Node& node : cluster.nodes) tiling.nodes.push_back(node.name);
    return tiling;
  }
  if (arguments.strips) return PlanTiling{.kind = PlanTiling::Kind::kStrips, .last_block = last_block, .nodes = arguments.nodes};
  const std::size_t workers = arguments.nodes.empty() ? cluster.nodes.size() : arguments.nodes.size();
  const TileGrid grid = given.value_or(grid_for(workers));
  TIDELINE_TRY(const Tiling tiling, best_tiling(loaded.model, loaded.chain, grid, last_block, workers));
  printed = tiling_json(grid, tiling, loaded);
  return PlanTiling{.rows = grid.rows,
                    .columns = grid.columns,
                    .reuse = arguments.reuse == "yes",
                    .last_block = tiling.last_block,
                    .nodes = arguments.nodes};
}

// Larger tiles can exceed a node's memory, so a grid that divides evenly is only suggested. Reuse needs several tiles per node.
std::string uneven_tiles_note(const PlanTiling& tiling, const Cluster& cluster) {
  const std::size_t tiles = std::size_t{tiling.rows} * tiling.columns;
  const std::size_t nodes = tiling.nodes.empty() ? cluster.nodes.size() : tiling.nodes.size();
  if (tiling.kind != PlanTiling::Kind::kTiles || tiling.reuse || tiles % nodes == 0) return "";
  return fmt::format("{} tiles do not divide evenly among {} nodes; --grid 1x{} can be faster, but needs more memory", tiles,
                     nodes, nodes);
}

Status run_on_nodes(Context& context, TilesArguments arguments, const std::optional<TileGrid>& grid) {
  const bool has_sources = !arguments.shared.sources.empty();
  arguments.run.has_own_sources = has_sources;
  arguments.run.settings.requests_min = kTilesRequests;
  TIDELINE_TRY(RunSession session, RunSession::open(context, arguments.run));
  RunSettings& settings = session.settings;
  const Cluster& cluster = session.task->cluster;
  const LoadedModel& loaded = session.task->loaded;
  if (has_sources) {
    TIDELINE_TRY(arguments.nodes, shared_tile_nodes(arguments.shared, cluster, arguments.nodes));
  } else if (const auto reached = reached_from_source(cluster);
             arguments.nodes.empty() && std::ranges::count(reached, false) > 0) {
    for (std::size_t node = 0; node < reached.size(); ++node)
      if (reached[node]) arguments.nodes.push_back(cluster.nodes[node].name);
  }
  // Strips measure the nodes' speed from their second frame on.
  settings.warmup = arguments.strips ? 2 : 1;
  json printed;
  TIDELINE_TRY(PlanTiling tiling, tiling_by(arguments, grid, loaded, cluster, printed));
  if (has_sources) return run_tile_sources(context, arguments.shared, settings, *session.task, tiling, std::move(printed));
  const std::string advice = grid ? "" : uneven_tiles_note(tiling, cluster);
  session.task->chosen.plan = make_tiled_plan(std::move(tiling), cluster, loaded.chain.model_sha256, shape_of(loaded.chain));
  TilesReport figures;
  settings.observe = [&figures](const InferResponse& response) { figures.add(response); };
  TIDELINE_TRY(const RunReport report, session.measure({.nodes = cluster}));
  print_run_notes(context, report);
  print_note(context, advice);
  context.exit_code = exit_code_after(report);
  if (figures.is_empty())
    print_note(context, "the gates of model.yaml returned every result, so no tile was computed");
  else if (arguments.neurons && !arguments.strips)
    figures.print_neurons(context, loaded, report);
  else if (arguments.strips)
    figures.print_strips(context, loaded, report);
  else
    figures.print_tiles(context, loaded, report, std::move(printed));
  return {};
}

Status run(Context& context, const TilesArguments& arguments) {
  const RunArguments& of_run = arguments.run;
  if (arguments.strips && arguments.reuse == "yes")
    return Error{ErrorCode::kInvalidArgument, "--reuse does not apply to --strips, which computes nothing twice"};
  if (arguments.strips && (of_run.cluster.empty() || !arguments.grid.empty()))
    return Error{ErrorCode::kInvalidArgument, of_run.cluster.empty()
                                                  ? "--strips runs on nodes: name them with --cluster FILE"
                                                  : "--grid does not apply to --strips, which uses one strip per node"};
  TIDELINE_TRY(const std::optional<TileGrid> grid, grid_of(arguments));
  return of_run.cluster.empty() ? print_grids(context, arguments, grid) : run_on_nodes(context, arguments, grid);
}

void add_stealing_options(CLI::App& command, TileSourceOptions& options) {
  command.add_option("--sources", options.sources, "Nodes that all send frames at once, and share the nodes that compute tiles")
      ->delimiter(',')
      ->type_name("NAME,..");
  command.add_option("--gateway", options.gateway, "With --sources: the node that runs the blocks behind the tiles")
      ->type_name("NAME");
  command
      .add_option("--distribution", options.distribution,
                  "With --sources: idle nodes steal tiles (stealing), the gateway distributes all tiles (sharing), or each "
                  "source computes its own (none)")
      ->check(CLI::IsMember({"stealing", "sharing", "none"}))
      ->capture_default_str();
}

void add_neuron_options(CLI::App& command, TilesArguments& arguments) {
  command.add_flag("--neurons", arguments.neurons,
                   "Divide the fully connected layers among the nodes by output neurons, alone or behind --strips");
  command
      .add_option("--layers", arguments.divided,
                  "With --neurons: the blocks to divide, by name or number (default: all that can be)")
      ->delimiter(',')
      ->further([](const std::string& word) { return block_number(word).has_value(); })
      ->type_name("LAYER,..");
  command
      .add_option("--shares", arguments.layers.shares,
                  "With --neurons: each node's relative share of the neurons (default: its speed in the cluster file)")
      ->delimiter(',')
      ->type_name("X,..");
  command
      .add_option("--partition", arguments.partition,
                  "With --neurons: cluster sparse layers so that a node receives only the inputs that it reads, or send all "
                  "inputs to all nodes (rows)")
      ->check(CLI::IsMember({"clusters", "rows"}))
      ->capture_default_str();
  command
      .add_option("--outliers", arguments.layers.outliers,
                  "With --neurons: the largest share of a sparse layer's non-zero weights that this process multiplies itself")
      ->check(CLI::Range(0.0, 1.0))
      ->capture_default_str();
}

void refuse_neuron_conflicts(CLI::App& command, const TilesArguments& arguments) {
  const auto is_given = [&](const char* name) { return command.get_option(name)->count() > 0; };
  if (!arguments.neurons) {
    for (const char* name : {"--layers", "--shares", "--partition", "--outliers"})
      if (is_given(name)) CLI::refuse(name, "needs --neurons");
    return;
  }
  if (arguments.run.cluster.empty()) CLI::refuse("--neurons", "needs a run on nodes: add --cluster FILE");
  for (const char* name : {"--grid", "--reuse", "--sources"})
    if (is_given(name)) CLI::refuse(name, "applies to tiles, and cannot be used with --neurons");
  if (arguments.last_block && !arguments.strips)
    CLI::refuse("--last-block", "needs --strips; --layers names the blocks of --neurons");
  if (arguments.partition == "rows" && is_given("--outliers")) CLI::refuse("--outliers", "cannot be used with --partition rows");
}

void refuse_sources_conflicts(CLI::App& command, const TilesArguments& arguments) {
  const auto is_given = [&](const char* name) { return command.get_option(name)->count() > 0; };
  if (!is_given("--sources")) {
    for (const char* name : {"--gateway", "--distribution"})
      if (is_given(name)) CLI::refuse(name, "needs --sources");
    return;
  }
  if (is_given("--source")) CLI::refuse("--source", "cannot be used with --sources");
  if (arguments.shared.sources.empty()) CLI::refuse("--sources", "names no node");
  if (arguments.run.cluster.empty()) CLI::refuse("--sources", "needs a run on nodes: add --cluster FILE");
  if (arguments.strips) CLI::refuse("--strips", "cannot be used with --sources: only tiles can be stolen");
  for (const char* name : {"--save-output", "--events", "--zone"})
    if (is_given(name)) CLI::refuse(name, "takes the results of one source: use a fleet with `work_stealing` for several");
  if (is_live_input(arguments.run.inputs.model.input))
    CLI::refuse("--sources", "sends files or the sample: use a fleet with `work_stealing` for cameras and videos");
}

}  // namespace

void add_tiles_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand(
      "tiles", "Split an image into tiles and run them on several nodes in parallel, with less memory per node");
  const auto arguments = std::make_shared<TilesArguments>();
  add_model_options(command, arguments->run.inputs.model);
  command
      .add_option("--cluster", arguments->run.cluster,
                  "Run the tiles on this cluster's nodes (default: only show the cost of each grid)")
      ->type_name("FILE");
  command
      .add_option("--grid", arguments->grid, "Rows and columns of tiles (default: near square, with at least one tile per node)")
      ->type_name("ROWSxCOLUMNS");
  command.add_flag("--strips", arguments->strips,
                   "Split every layer into one strip per node instead; nodes exchange border rows and compute nothing twice");
  command
      .add_option("--last-block", arguments->last_block,
                  "Last tiled block, by name or number as `tideline inspect` lists it at the same --cut-width (default: the "
                  "fastest choice for the "
                  "number of nodes; with "
                  "--strips, the last block that can be split)")
      ->type_name("LAYER");
  command.add_option("--nodes", arguments->nodes, "Nodes that compute the tiles (default: all that the source reaches)")
      ->delimiter(',')
      ->type_name("NAME,..");
  command
      .add_option("-n,--requests", arguments->run.settings.requests,
                  "Number of images (default: each input once, and at least 10)")
      ->check(CLI::Range(1U, 1'000'000U))
      ->type_name("N");
  command
      .add_option("--reuse", arguments->reuse,
                  "Whether tiles share overlapping results with their neighbours: less computation, more network traffic")
      ->check(CLI::IsMember({"yes", "no"}))
      ->capture_default_str();
  command.add_flag("--verify", arguments->run.settings.verify,
                   "Compare every result with the unsplit model, run in this process");
  add_neuron_options(command, *arguments);
  add_stealing_options(command, arguments->shared);
  arguments->run.entry = kAtTiles;
  add_measured_task_options(command, arguments->run);
  add_output_option(command, context, true);
  command.footer(
      "Convolutions are local, so a tile needs only a region of the image. If a node fails or hangs, the other nodes take over "
      "its\n"
      "tiles (docs/guides/parallel.md). Unlike `run --tiles`, this command computes the other blocks in its own process.\n"
      "Examples:\n"
      "  tideline tiles yolov2.onnx --grid 5x5\n"
      "  tideline tiles yolov2.onnx --cluster boards.yaml --grid 3x3 --verify\n"
      "  tideline tiles yolov2.onnx --cluster boards.yaml --strips\n"
      "  tideline tiles yolov2.onnx --cluster boards.yaml --grid 5x5 --sources cam1,cam2 --gateway gw\n"
      "  tideline tiles vgg16.onnx --cluster boards.yaml --strips --neurons\n"
      "  tideline tiles vgg16.onnx --cluster boards.yaml --nodes left,right -n 50 -o json");
  add_trust_option(command, context);
  add_log_level_option(command);
  on_run(command, context, [&context, &command, arguments]() -> Status {
    for (const char* name :
         {"--rate", "--camera-timeout", "--duration", "--drop", "--save-output", "--events", "--trust", "--open-to", "--source"})
      if (arguments->run.cluster.empty() && command.get_option(name)->count() > 0)
        CLI::refuse(name, "needs a run on nodes: add --cluster FILE");
    refuse_neuron_conflicts(command, *arguments);
    refuse_sources_conflicts(command, *arguments);
    return run(context, *arguments);
  });
}

}  // namespace tideline::app
