// tideline tiles: what a model takes in tiles, and its run over several nodes at once.
#include <algorithm>
#include <charconv>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "core/base/statistics.h"
#include "core/base/text.h"
#include "core/report/table.h"
#include "model_options.h"
#include "picture_runs.h"
#include "planning/choose/read_inputs.h"
#include "runtime/executors/tiled_model.h"
#include "strips_run.h"

namespace tideline::app {
namespace {

using nlohmann::json;

constexpr std::uint32_t kGridMax = 64;

struct TilesArguments {
  ModelArguments model;
  std::string cluster;
  std::string grid;
  int last_block = -1;
  std::vector<std::string> nodes;
  bool strips = false;
  PictureRuns runs;
  std::string reuse = "no";
};

// "3x4": rows and columns.
Result<TileGrid> parse_grid(std::string_view text) {
  TileGrid grid;
  const char* const end = text.data() + text.size();
  const auto rows = std::from_chars(text.data(), end, grid.rows);
  const bool has_columns = rows.ec == std::errc() && rows.ptr != end && *rows.ptr == 'x';
  const auto columns = has_columns ? std::from_chars(rows.ptr + 1, end, grid.columns) : rows;
  if (!has_columns || columns.ec != std::errc() || columns.ptr != end || std::min(grid.rows, grid.columns) < 1 ||
      std::max(grid.rows, grid.columns) > kGridMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--grid takes ROWSxCOLUMNS, each 1 to {}, as in 3x4; found '{}'", kGridMax, printable(text))};
  return grid;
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
Status print_grids(const Context& context, const TilesArguments& arguments, const LoadedModel& loaded, TilingChoice choice) {
  std::vector<TileGrid> grids{{2, 2}, {3, 3}, {4, 4}, {5, 5}};
  if (!arguments.grid.empty()) grids = {choice.grid};
  report::Table table({{"grid", "grid", report::Table::kLeft},
                       {"blocks", "blocks", report::Table::kLeft},
                       {"weights", "parameter_bytes"},
                       {"per tile", "tile_bytes"},
                       {"whole", "whole_bytes"},
                       {"saved", "saved"},
                       {"work", "work"}});
  json list = json::array();
  for (const TileGrid& grid : grids) {
    choice.grid = grid;
    const auto tiling = best_tiling(loaded, choice, std::size_t{grid.rows} * grid.columns);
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

struct TiledRun {
  std::vector<double> latencies_ms;
  std::vector<double> in_tiles_ms;
  std::vector<TileCrew::Share> shares;  // of all pictures together
  std::size_t taken_over = 0;
  double work = 0;  // of all pictures together
  std::size_t shared = 0;
  std::size_t tiles = 0;  // of each
  Verification verification;
};

void add_picture(TiledRun& run, const TiledModel::Answer& answer) {
  run.latencies_ms.push_back(answer.latency.count());
  run.in_tiles_ms.push_back(answer.in_tiles.count());
  run.taken_over += answer.taken_over;
  if (run.shares.empty())
    for (const TileCrew::Share& share : answer.shares) run.shares.push_back({.worker = share.worker, .failure = {}});
  for (std::size_t i = 0; i < run.shares.size(); ++i) {
    run.shares[i].tiles += answer.shares[i].tiles;
    run.shares[i].busy += answer.shares[i].busy;
    if (!answer.shares[i].failure.empty()) run.shares[i].failure = answer.shares[i].failure;
  }
  run.work += answer.work;
  run.shared += answer.shared;
  run.tiles = 0;
  for (const TileCrew::Share& share : answer.shares) run.tiles += share.tiles;
}

void print_run(Context& context, const TileGrid& grid, const Tiling& tiling, const LoadedModel& loaded, const TiledRun& run) {
  const bool is_verified = run.verification.done;
  if (is_verified && !run.verification.holds()) context.exit_code = kExitThresholdMissed;
  const double latency = median(run.latencies_ms);
  const double in_tiles = median(run.in_tiles_ms);
  if (context.output == Output::kJson) {
    json printed = tiling_json(grid, tiling, loaded);
    printed["latency_ms"] = latency;
    printed["in_tiles_ms"] = in_tiles;
    printed["taken_over"] = run.taken_over;
    printed["work"] = run.work / static_cast<double>(run.latencies_ms.size());
    printed["shared"] = run.shared;
    printed["tiles"] = run.tiles;
    printed["nodes"] = json::array();
    for (const TileCrew::Share& share : run.shares)
      printed["nodes"].push_back({{"node", share.worker},
                                  {"tiles", share.tiles},
                                  {"busy_ms", share.busy.count()},
                                  {"failure", share.failure.empty() ? json(nullptr) : json(share.failure)}});
    if (is_verified) {
      printed["verified"] = run.verification.holds();
      printed["bit_identical"] = run.verification.difference.is_identical;
      printed["max_rel_diff"] = run.verification.difference.relative;
    }
    fmt::print("{}\n", printed.dump(2, ' ', false, json::error_handler_t::replace));
    return;
  }
  if (is_prose(context))
    fmt::print("{}: {}, {} of it in {} tiles (blocks {}-{})\n\n", loaded.chain.model_name, format_millis(Millis(latency)),
               format_millis(Millis(in_tiles)), run.tiles, tiling.first_block, tiling.last_block);
  report::Table table({{"node", "node", report::Table::kLeft},
                       {"tiles", "tiles"},
                       {"per tile", "tile_ms"},
                       {"", "failure", report::Table::kLeft}});
  for (const TileCrew::Share& share : run.shares) {
    const Millis each = share.busy / static_cast<double>(std::max<std::size_t>(share.tiles, 1));
    table.add({share.worker, std::to_string(share.tiles), {format_millis(each), each.count()}, printable(share.failure, 200)});
  }
  print_table(context, table);
  if (is_prose(context) && is_verified) fmt::print("\n{}\n", verdict_of(run.verification));
}

// Tiles end with one tensor. Where the automatic cut width lets several cross there, the model is loaded again with width 1.
Result<LoadedModel> load_for_tiles(const Context& context, ModelArguments arguments, std::optional<std::uint32_t> last_block) {
  {
    TIDELINE_TRY(LoadedModel loaded, load_model(arguments, StepBar(context).control()));
    const Chain& chain = loaded.chain;
    if (arguments.cut_width || loaded.cut_width == 1) return loaded;
    const std::uint32_t first = chain.blocks.front().step ? kInputSteps : 0;
    const std::uint32_t last = last_block ? *last_block : last_tiled_block(loaded.model, chain, first).value_or(first);
    const bool ends_wide = last < chain.block_count() && chain.cuts[last + 1].tensors.size() > 1;
    std::error_code unreadable;
    // A pipe cannot be read twice.
    if (!ends_wide || !std::filesystem::is_regular_file(arguments.model, unreadable)) return loaded;
  }
  print_note(context, "a tiled section must end in one tensor, so blocks are numbered as with --cut-width 1");
  arguments.cut_width = 1;
  return load_model(arguments, StepBar(context).control());
}

Status run(Context& context, const TilesArguments& arguments) {
  if (arguments.strips && arguments.reuse == "yes")
    return Error{ErrorCode::kInvalidArgument, "--reuse does not apply to --strips, which computes nothing twice"};
  if (arguments.strips && (arguments.cluster.empty() || !arguments.grid.empty()))
    return Error{ErrorCode::kInvalidArgument, arguments.cluster.empty()
                                                  ? "--strips runs on nodes: name them with --cluster FILE"
                                                  : "--grid does not apply to --strips, which uses one strip per node"};
  TilingChoice choice{.grid = {}, .nodes = arguments.nodes, .reuse = arguments.reuse == "yes"};
  if (arguments.last_block >= 0) choice.last_block = static_cast<std::uint32_t>(arguments.last_block);
  if (!arguments.grid.empty()) {
    TIDELINE_TRY(choice.grid, parse_grid(arguments.grid));
  }
  std::optional<Cluster> cluster;
  if (!arguments.cluster.empty()) {
    TIDELINE_TRY(cluster, read_cluster(arguments.cluster));
    if (arguments.grid.empty()) choice.grid = grid_for(choice.nodes.empty() ? cluster->nodes.size() : choice.nodes.size());
  }
  TIDELINE_TRY(const LoadedModel loaded, load_for_tiles(context, arguments.model, choice.last_block));
  note_made_up(context, loaded.made_up_inputs);
  if (!cluster) return print_grids(context, arguments, loaded, choice);
  if (arguments.strips)
    return run_strips(context, loaded, *cluster, {.last_block = choice.last_block, .nodes = choice.nodes}, arguments.runs);
  const auto transport = make_tcp_transport({});
  TIDELINE_TRY(const auto tiled, TiledModel::open(loaded, *cluster, *transport, choice, StepBar(context).control()));
  TiledRun done;
  const auto run_one = [&](SteadyTime deadline, const CancelToken& cancel, bool counts) -> Result<std::vector<Tensor>> {
    TIDELINE_TRY(TiledModel::Answer answer, tiled->run(loaded.sample, deadline, cancel));
    if (counts) add_picture(done, answer);
    return std::move(answer.outputs);
  };
  TIDELINE_TRY(done.verification, run_pictures(arguments.runs, loaded, StepBar(context).control(), run_one));
  print_run(context, choice.grid, tiled->tiling(), loaded, done);
  return {};
}

}  // namespace

void add_tiles_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand(
      "tiles", "Split an image into tiles and run them on several nodes in parallel, with less memory per node");
  const auto arguments = std::make_shared<TilesArguments>();
  add_model_options(command, arguments->model);
  command
      .add_option("--cluster", arguments->cluster,
                  "Run the tiles on this cluster's nodes (default: only show the cost of each grid)")
      ->type_name("FILE");
  command.add_option("--grid", arguments->grid, "Rows and columns of tiles (default: one tile per node)")
      ->type_name("ROWSxCOLUMNS");
  command.add_flag("--strips", arguments->strips,
                   "Split every layer into one strip per node instead; nodes exchange border rows and compute nothing twice");
  command
      .add_option("--last-block", arguments->last_block,
                  "Last tiled block, as listed by `tideline inspect` (default: the fastest choice for the number of nodes; with "
                  "--strips, the last block that can be split)")
      ->check(CLI::Range(0, 1'000'000))
      ->type_name("N");
  command.add_option("--nodes", arguments->nodes, "Nodes that compute the tiles (default: all)")
      ->delimiter(',')
      ->type_name("NAME,..");
  command.add_option("-n,--requests", arguments->runs.requests, "Number of images")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str();
  command.add_option("--timeout", arguments->runs.timeout, "Timeout per image")->type_name("TIME")->capture_default_str();
  command
      .add_option("--reuse", arguments->reuse,
                  "Whether tiles share overlapping results with their neighbours: less computation, more network traffic")
      ->check(CLI::IsMember({"yes", "no"}))
      ->capture_default_str();
  command.add_flag("--verify", arguments->runs.verify, "Compare every result with the unsplit model, run in this process");
  add_output_option(command, context, true);
  command.footer(
      "Convolutions are local, so a tile needs only a region of the image. If a node fails or hangs, the other nodes take over "
      "its\n"
      "tiles (docs/internals/tiles.md).\n"
      "Examples:\n"
      "  tideline tiles yolov2.onnx --grid 5x5\n"
      "  tideline tiles yolov2.onnx --cluster boards.yaml --grid 3x3 --verify\n"
      "  tideline tiles yolov2.onnx --cluster boards.yaml --strips\n"
      "  tideline tiles vgg16.onnx --cluster boards.yaml --nodes left,right -n 50 -o json");
  on_run(command, context, [&context, arguments] { return run(context, *arguments); });
}

}  // namespace tideline::app
