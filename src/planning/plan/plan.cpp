#include "planning/plan/plan.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "planning/plan/plan_file.h"
#include "planning/plan/tiling.h"

namespace tideline {
namespace {

constexpr std::int64_t kTilingVersion = 3;  // the latest; only plans with a tiling have it

Result<Sha256> read_hash(JsonMap& map, std::string_view key) {
  TIDELINE_TRY(const std::string hex, map.text(key));
  const auto hash = parse_sha256(hex);
  if (!hash) return map.error(key, hash.error().message);
  return *hash;
}

// `key` is where the list stands.
Result<std::vector<std::string>> names_in(const JsonMap& map, std::string_view key, const nlohmann::json& list, std::size_t max,
                                          std::size_t bytes_max) {
  if (!list.is_array()) return map.error(key, "expected a list of names");
  if (list.size() > max) return map.error(key, fmt::format("at most {} entries, found {}", max, list.size()));
  std::vector<std::string> names;
  for (std::size_t i = 0; i < list.size(); ++i) {
    const nlohmann::json& entry = list[i];
    if (!entry.is_string()) return map.error(fmt::format("{}[{}]", key, i), "expected text");
    names.push_back(entry.get<std::string>());
    if (names.back().empty() || names.back().size() > bytes_max)
      return map.error(fmt::format("{}[{}]", key, i), fmt::format("a name has 1 to {} characters", bytes_max));
  }
  return names;
}

Result<std::vector<std::string>> read_names(JsonMap& map, std::string_view key, std::size_t max, std::size_t bytes_max) {
  TIDELINE_TRY(const nlohmann::json* list, map.array(key));
  return names_in(map, key, *list, max, bytes_max);
}

Status read_inner_cuts(JsonMap& map, Plan& plan) {
  constexpr std::string_view kKey = "inner_cuts";
  if (!map.has(kKey)) return {};
  TIDELINE_TRY(const nlohmann::json* list, map.array(kKey));
  if (list->size() > limits::kPlanStagesMax)
    return map.error(kKey, fmt::format("at most {} cuts, found {}", limits::kPlanStagesMax, list->size()));
  for (std::size_t i = 0; i < list->size(); ++i) {
    const std::string at = fmt::format("{}[{}]", kKey, i);
    TIDELINE_TRY(std::vector<std::string> names, names_in(map, at, (*list)[i], limits::kFrameTensorsMax, limits::kNameBytesMax));
    if (names.empty()) return map.error(at, "name the tensors that cross the cut");
    plan.inner_cuts.push_back(std::move(names));
  }
  return {};
}

// Up a link or back down the one that the request came by, and back at the start in the end. Whether the links are there, only a
// cluster says.
Status check_route(const JsonMap& map, const std::vector<std::string>& route) {
  if (route.empty()) return map.error("route", "a route begins at the source: at least one name");
  std::vector<std::string_view> path{route[0]};
  for (std::size_t i = 1; i < route.size(); ++i) {
    if (path.size() > 1 && path[path.size() - 2] == route[i]) {
      path.pop_back();
      continue;
    }
    const std::string at = fmt::format("route[{}]", i);
    if (std::find(path.begin(), path.end(), route[i]) != path.end())
      return map.error(at, fmt::format("the request passed through '{}', but not directly before '{}': a request goes up a link, "
                                       "or back down the link that it came by",
                                       printable(route[i]), printable(route[i - 1])));
    path.push_back(route[i]);
    if (path.size() > limits::kPlanHopsMax) return map.error(at, fmt::format("more than {} nodes deep", limits::kPlanHopsMax));
  }
  if (path.size() > 1)
    return map.error("route", fmt::format("it ends at '{}', but a result returns to the source, '{}'", printable(route.back()),
                                          printable(route.front())));
  return {};
}

Result<PlanSegment> read_segment(const nlohmann::json& json, std::string_view name, std::size_t index, const Plan& plan) {
  constexpr auto kBlockMax = static_cast<std::int64_t>(limits::kOpsMax);
  JsonMap map(json, std::string(name), fmt::format("segments[{}]", index));
  PlanSegment segment;
  if (!plan.route.empty()) {
    TIDELINE_TRY(const std::int64_t at, map.integer("at", 0, static_cast<std::int64_t>(plan.route.size()) - 1));
    segment.at = static_cast<std::uint32_t>(at);
  }
  TIDELINE_TRY(segment.node, map.text("node"));
  if (!is_cluster_name(segment.node)) return map.error("node", fmt::format("a node's name must be {}", kClusterNameRule));
  TIDELINE_TRY(const std::int64_t first, map.integer("first_block", 0, kBlockMax));
  TIDELINE_TRY(const std::int64_t last, map.integer("last_block", 0, kBlockMax));
  TIDELINE_CHECK_OK(map.finish());
  if (last < first) return map.error("last_block", fmt::format("{} lies before first_block {}", last, first));
  segment.first_block = static_cast<std::uint32_t>(first);
  segment.last_block = static_cast<std::uint32_t>(last);
  if (!plan.route.empty() && segment.node != plan.route[segment.at])
    return map.error("node", fmt::format("the route is at '{}' there, not at '{}'", printable(plan.route[segment.at]),
                                         printable(segment.node)));
  if (!plan.route.empty() && !plan.segments.empty() && segment.at <= plan.segments.back().at)
    return map.error("at", fmt::format("{} does not come after {}: list segments in the order of the route", segment.at,
                                       plan.segments.back().at));
  return segment;
}

Status read_segments(JsonMap& map, const nlohmann::json& list, std::string_view name, Plan& plan) {
  const std::size_t max = plan.route.empty() ? limits::kPlanHopsMax : limits::kPlanStagesMax;
  if (list.empty()) return map.error("segments", "a plan needs at least one segment");
  if (list.size() > max) return map.error("segments", fmt::format("at most {} segments, found {}", max, list.size()));
  std::uint32_t next_block = 0;
  for (std::size_t i = 0; i < list.size(); ++i) {
    TIDELINE_TRY(PlanSegment segment, read_segment(list[i], name, i, plan));
    if (segment.first_block != next_block)
      return map.error("segments",
                       fmt::format("segment {} begins with block {}, expected {}: together they cover every block once", i,
                                   segment.first_block, next_block));
    if (plan.route.empty())
      for (const PlanSegment& other : plan.segments)
        if (other.node == segment.node)
          return map.error("segments",
                           fmt::format("node '{}' has two segments; in version 1 a node has one", printable(segment.node)));
    next_block = segment.last_block + 1;
    plan.segments.push_back(std::move(segment));
  }
  return {};
}

Status read_tiling_nodes(JsonMap& map, PlanTiling& tiling) {
  if (!map.has("nodes")) return {};
  TIDELINE_TRY(tiling.nodes, read_names(map, "nodes", limits::kClusterNodesMax, kClusterNameBytesMax));
  for (const std::string& node : tiling.nodes) {
    if (!is_cluster_name(node)) return map.error("nodes", fmt::format("a node's name must be {}", kClusterNameRule));
    if (std::count(tiling.nodes.begin(), tiling.nodes.end(), node) > 1)
      return map.error("nodes", fmt::format("'{}' is named twice", node));
  }
  return {};
}

Result<PlanNeurons> read_neurons(JsonMap& parent) {
  TIDELINE_TRY(const nlohmann::json* json, parent.object("neurons"));
  JsonMap map(*json, parent.file(), "tiling.neurons");
  PlanNeurons neurons;
  if (map.has("blocks")) {
    TIDELINE_TRY(const std::vector<double> blocks, map.numbers("blocks", {.min = 0, .max = limits::kOpsMax}));
    for (const double block : blocks) {
      neurons.blocks.push_back(static_cast<std::uint32_t>(block));
      if (neurons.blocks.back() != block) return map.error("blocks", "expected whole numbers");
    }
  }
  if (map.has("shares")) {
    TIDELINE_TRY(neurons.shares, map.numbers("shares"));
  }
  TIDELINE_TRY(neurons.clusters, map.boolean_or("clusters", neurons.clusters));
  if (!neurons.clusters && map.has("outliers")) return map.error("outliers", "there are none without `clusters`");
  TIDELINE_TRY(neurons.outliers, map.number_or("outliers", neurons.outliers));
  TIDELINE_CHECK_OK(map.finish());
  return neurons;
}

Result<PlanTiling> read_tiling(JsonMap& parent) {
  TIDELINE_TRY(const nlohmann::json* json, parent.object("tiling"));
  JsonMap map(*json, parent.file(), "tiling");
  PlanTiling tiling;
  TIDELINE_TRY(const std::string kind, map.text("kind"));
  if (kind == "tiles") {
    TIDELINE_TRY(const std::int64_t rows, map.integer("rows", 1, kTileGridMax));
    TIDELINE_TRY(const std::int64_t columns, map.integer("columns", 1, kTileGridMax));
    tiling.rows = static_cast<std::uint32_t>(rows);
    tiling.columns = static_cast<std::uint32_t>(columns);
    TIDELINE_TRY(tiling.reuse, map.boolean_or("reuse", false));
  } else if (kind == "strips") {
    tiling.kind = PlanTiling::Kind::kStrips;
  } else if (kind == "neurons") {
    tiling.kind = PlanTiling::Kind::kNeurons;
    tiling.neurons.emplace();
  } else {
    return map.error("kind", fmt::format("expected tiles, strips or neurons, found '{}'", printable(kind)));
  }
  if (map.has("last_block")) {
    TIDELINE_TRY(const std::int64_t last, map.integer("last_block", 0, static_cast<std::int64_t>(limits::kOpsMax)));
    tiling.last_block = static_cast<std::uint32_t>(last);
  }
  if (map.has("neurons")) {
    TIDELINE_TRY(tiling.neurons, read_neurons(map));
  }
  TIDELINE_CHECK_OK(read_tiling_nodes(map, tiling));
  TIDELINE_CHECK_OK(map.finish());
  return tiling;
}

nlohmann::ordered_json tiling_object(const PlanTiling& tiling) {
  const bool is_tiles = tiling.kind == PlanTiling::Kind::kTiles;
  nlohmann::ordered_json json{{"kind", kind_name(tiling)}};
  if (is_tiles) json.update({{"rows", tiling.rows}, {"columns", tiling.columns}, {"reuse", tiling.reuse}});
  if (tiling.last_block) json["last_block"] = *tiling.last_block;
  if (!tiling.nodes.empty()) json["nodes"] = tiling.nodes;
  if (const auto& neurons = tiling.neurons) {
    json["neurons"] = {{"clusters", neurons->clusters}};
    if (neurons->clusters) json["neurons"]["outliers"] = neurons->outliers;
    if (!neurons->blocks.empty()) json["neurons"]["blocks"] = neurons->blocks;
    if (!neurons->shares.empty()) json["neurons"]["shares"] = neurons->shares;
  }
  return json;
}

Result<std::optional<PlanScope>> read_scope(JsonMap& parent) {
  if (!parent.has("scope")) return std::optional<PlanScope>();
  TIDELINE_TRY(const nlohmann::json* json, parent.object("scope"));
  JsonMap map(*json, parent.file(), "scope");
  PlanScope scope;
  TIDELINE_TRY(scope.structure_sha256, read_hash(map, "structure_sha256"));
  if (map.has("graph_sha256") || map.has("blocks_sha256")) {
    TIDELINE_TRY(scope.graph_sha256, read_hash(map, "graph_sha256"));
    TIDELINE_TRY(scope.blocks_sha256, read_hash(map, "blocks_sha256"));
  }
  TIDELINE_TRY(scope.weight_limits, read_names(map, "weight_limits", kWeightLimits.size(), limits::kNameBytesMax));
  for (const std::string& limit : scope.weight_limits)
    if (std::ranges::count(kWeightLimits, limit) == 0)
      return map.error("weight_limits",
                       fmt::format("expected one of {}, found '{}'", fmt::join(kWeightLimits, ", "), printable(limit)));
  TIDELINE_TRY(scope.keeps_input, map.boolean_or("keeps_input", false));
  TIDELINE_CHECK_OK(map.finish());
  return std::optional(std::move(scope));
}

nlohmann::ordered_json scope_object(const PlanScope& scope) {
  nlohmann::ordered_json json;
  if (scope.graph_sha256) json["graph_sha256"] = scope.graph_sha256->hex();
  if (scope.blocks_sha256) json["blocks_sha256"] = scope.blocks_sha256->hex();
  json["structure_sha256"] = scope.structure_sha256.hex();
  json["weight_limits"] = scope.weight_limits;
  if (scope.keeps_input) json["keeps_input"] = true;
  return json;
}

}  // namespace

Result<ResultTo> result_to_from(std::string_view word) {
  if (is_cluster_name(word)) return ResultTo{std::string(word)};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("a result goes to 'source', 'nowhere' or a node, not to '{}'", printable(word))};
}

std::string write_plan(const Plan& plan) { return write_plan_file({plan}); }

std::string write_plan_file(const PlanFile& file) {
  const Plan& plan = file.plan;
  if (plan.tiling && plan.route.empty() && !plan.segments.empty()) {
    Plan complete = plan;
    complete.route = {plan.segments.front().node};
    return write_plan_file({complete, file.scope});
  }
  const bool has_route = !plan.route.empty();
  const std::int64_t version = has_route ? 2 : 1;
  nlohmann::ordered_json segments = nlohmann::ordered_json::array();
  for (const PlanSegment& segment : plan.segments) {
    nlohmann::ordered_json entry;
    if (has_route) entry["at"] = segment.at;
    entry["node"] = segment.node;
    entry["first_block"] = segment.first_block;
    entry["last_block"] = segment.last_block;
    segments.push_back(std::move(entry));
  }
  nlohmann::ordered_json json{{"version", plan.tiling ? kTilingVersion : version},
                              {"planner", plan.planner},
                              {"model_sha256", plan.model_sha256.hex()},
                              {"chain_sha256", plan.chain_sha256.hex()}};
  if (has_route) json["route"] = plan.route;
  if (has_route && !plan.codecs.empty()) json["codecs"] = plan.codecs;
  json["segments"] = std::move(segments);
  if (has_route && plan.tolerance) json["tolerance"] = *plan.tolerance;
  if (!plan.variant.empty()) json["variant"] = plan.variant;
  if (plan.exit) json["exit"] = *plan.exit;
  if (!plan.inner_cuts.empty()) json["inner_cuts"] = plan.inner_cuts;
  if (plan.result_to != ResultTo::kSource) json["result_to"] = plan.result_to.place;
  if (plan.tiling) json["tiling"] = tiling_object(*plan.tiling);
  if (file.scope) json["scope"] = scope_object(*file.scope);
  return json.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
}

Result<Plan> parse_plan(std::string_view json, std::string_view name) {
  TIDELINE_TRY(PlanFile file, parse_plan_file(json, name));
  return std::move(file.plan);
}

Result<PlanFile> parse_plan_file(std::string_view json, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(json, name));
  JsonMap map(document, std::string(name), "");
  TIDELINE_TRY(const std::int64_t version, map.integer("version", 0, 1'000'000));
  if (version < 1 || version > kTilingVersion)
    return map.error("version", fmt::format("this build reads versions 1 to {}, found {}", kTilingVersion, version));
  Plan plan;
  TIDELINE_TRY(plan.planner, map.text("planner"));
  TIDELINE_TRY(plan.model_sha256, read_hash(map, "model_sha256"));
  TIDELINE_TRY(plan.chain_sha256, read_hash(map, "chain_sha256"));
  TIDELINE_TRY(const nlohmann::json* list, map.array("segments"));
  if (version > 1) {
    TIDELINE_TRY(plan.route, read_names(map, "route", limits::kPlanStagesMax, kClusterNameBytesMax));
    for (const std::string& node : plan.route)
      if (!is_cluster_name(node)) return map.error("route", fmt::format("a node's name must be {}", kClusterNameRule));
    TIDELINE_CHECK_OK(check_route(map, plan.route));
    if (map.has("codecs")) {
      TIDELINE_TRY(plan.codecs, read_names(map, "codecs", limits::kPlanStagesMax, limits::kCodecNameBytesMax));
      if (!plan.codecs.empty() && plan.codecs.size() + 1 != plan.route.size() && version != kTilingVersion)
        return map.error("codecs", fmt::format("one for each of the {} moves of the route, or none; found {}",
                                               plan.route.size() - 1, plan.codecs.size()));
      for (const std::string& codec : plan.codecs)
        if (const auto found = find_hop_codec(codec); !found) return map.error("codecs", found.error().message);
    }
    if (map.has("tolerance")) {
      TIDELINE_TRY(plan.tolerance, map.number("tolerance", {.min = 0}));
    }
  }
  if (map.has("exit")) {
    TIDELINE_TRY(plan.exit, map.text("exit"));
    if (plan.exit->empty() || plan.exit->size() > limits::kNameBytesMax)
      return map.error("exit", fmt::format("an output's name has 1 to {} characters", limits::kNameBytesMax));
  }
  if (map.has("variant")) {
    TIDELINE_TRY(plan.variant, map.text("variant"));
    if (!is_name(plan.variant)) return map.error("variant", fmt::format("a variant's name must be {}", kNameRule));
    if (plan.exit || map.has("inner_cuts") || version == kTilingVersion)
      return map.error("variant", "a plan that runs a variant has no exit, inner_cuts or tiling");
  }
  TIDELINE_CHECK_OK(read_inner_cuts(map, plan));
  if (plan.exit && !plan.inner_cuts.empty()) return map.error("inner_cuts", "a plan that takes an exit has none");
  if (map.has("result_to")) {
    TIDELINE_TRY(const std::string word, map.text("result_to"));
    const auto result_to = result_to_from(word);
    if (!result_to) return map.error("result_to", result_to.error().message);
    plan.result_to = *result_to;
  }
  if (version == kTilingVersion) {
    TIDELINE_TRY(plan.tiling, read_tiling(map));
  }
  TIDELINE_TRY(std::optional<PlanScope> scope, read_scope(map));
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_CHECK_OK(read_segments(map, *list, name, plan));
  if (const std::string conflict = tiling_conflict(plan); !conflict.empty()) return map.error("tiling", conflict);
  return PlanFile{std::move(plan), std::move(scope)};
}

}  // namespace tideline
