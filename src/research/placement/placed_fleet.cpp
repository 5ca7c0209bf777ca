#include "research/placement/placed_fleet.h"

#include <algorithm>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace tideline::placement {
namespace {

// A JSON string is one in YAML too.
std::string yaml_entry(std::string_view key, const std::string& text) {
  if (text.empty()) return "";
  return fmt::format(", {}: {}", key, nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

std::vector<std::vector<std::size_t>> inputs_of(const Application& application) {
  std::vector<std::vector<std::size_t>> inputs(application.operators.size());
  for (const Stream& stream : application.streams) inputs[stream.to].push_back(stream.from);
  return inputs;
}

// Why a task cannot be held to the route; empty: it can.
std::string route_obstacle(const Cluster& cluster, const std::vector<std::size_t>& route, bool has_noise) {
  if (route.size() > 3) return "a task crosses at most two links";
  if (route.size() == 3 && cluster.nodes[route[1]].tier != Tier::kEdge) return "only nodes of tier edge forward";
  if (route.size() == 3 && has_noise) return "a model with noise needs a direct link";
  for (std::size_t i = 1; i < route.size(); ++i) {
    const auto leads_there = [&](const Link& link) {
      return static_cast<std::size_t>(link.from) == route[i - 1] && static_cast<std::size_t>(link.to) == route[i];
    };
    if (std::ranges::none_of(cluster.links, leads_there)) return "a task follows links only in their direction";
  }
  return "";
}

// Without it, a fleet may take any route to the node.
std::string via_entry(const Cluster& cluster, const std::vector<std::size_t>& route, const Operator& op, bool has_noise,
                      std::vector<std::string>& notes) {
  if (route.front() == route.back()) return "";
  const std::string obstacle = route_obstacle(cluster, route, has_noise);
  if (obstacle.empty())
    return fmt::format(", via: [{}]", route.size() == 3 ? nlohmann::json(cluster.nodes[route[1]].name).dump() : "");
  notes.push_back(fmt::format("in the fleet, '{}' takes another route than the placed one, because {}", op.name, obstacle));
  return "";
}

}  // namespace

Status check_runs_as_fleet(const Application& application) {
  const std::vector<Operator>& operators = application.operators;
  const auto inputs = inputs_of(application);
  std::vector<bool> is_followed(operators.size());
  for (const std::size_t index : topological_order(application)) {
    const Operator& op = operators[index];
    const auto refuse = [&](std::string_view why) {
      return Error{ErrorCode::kUnsupported, fmt::format("a fleet cannot run '{}': {}", op.name, why)};
    };
    if (!op.model && (op.cores > 0 || op.time > Millis(0))) return refuse("it has cores or a time, but no `model`");
    if (!op.model) continue;
    if (inputs[index].size() != 1) return refuse("a model needs exactly one incoming stream");
    const std::size_t before = inputs[index].front();
    if (!operators[before].model) {
      if (!inputs[before].empty()) return refuse("its input must come from a source, or from a model");
      continue;
    }
    if (operators[inputs[before].front()].model || is_followed[before]) return refuse("only one model can follow another");
    if (!op.model->frames.empty()) return refuse("it takes the crops of the model before it, so remove its `frames`");
    is_followed[before] = true;
  }
  if (std::ranges::none_of(operators, [](const Operator& op) { return op.model.has_value(); }))
    return Error{ErrorCode::kUnsupported, "a fleet needs an operator with a `model`"};
  return {};
}

PlacedFleet write_placed_fleet(const Application& application, const Cluster& cluster, const Placement& placement,
                               const std::string& cluster_file, const PathRewriter& rewrite, const NoiseTest& has_noise) {
  const std::vector<Operator>& operators = application.operators;
  const auto inputs = inputs_of(application);
  const auto path = [&](std::string_view key, const std::string& file) {
    return yaml_entry(key, file.empty() ? file : rewrite(file));
  };
  const auto node_of = [&](std::size_t op) { return cluster.nodes[placement.nodes[op]].name; };
  const auto task_keys = [&](std::size_t op) {
    return yaml_entry("model", operators[op].name).substr(2) + yaml_entry("node", node_of(op)) +
           yaml_entry("rate", operators[op].model->rate) + yaml_entry("deadline", operators[op].model->deadline);
  };
  PlacedFleet fleet;
  // For each model, the route of its one incoming stream.
  std::vector<std::vector<std::size_t>> routes(operators.size());
  for (std::size_t i = 0; i < application.streams.size(); ++i) routes[application.streams[i].to] = placement.routes[i];
  const auto via = [&](std::size_t op, const std::vector<std::size_t>& route) {
    return via_entry(cluster, route, operators[op], has_noise(*operators[op].model), fleet.notes);
  };
  std::vector<std::string> then(operators.size());
  for (const Stream& stream : application.streams) {
    if (!operators[stream.from].model || !operators[stream.to].model) continue;
    // Crops are made at the source.
    std::vector<std::size_t> route = routes[stream.from];
    if (route.size() > 1)
      fleet.notes.push_back(fmt::format("in the fleet, the crops for '{}' are sent from the source '{}' and not from '{}'",
                                        operators[stream.to].name, cluster.nodes[route.front()].name, node_of(stream.from)));
    route.insert(route.end(), routes[stream.to].begin() + 1, routes[stream.to].end());
    then[stream.from] = ",\n     then: {" + task_keys(stream.to) + via(stream.to, route) + "}";
  }
  std::string models, tasks;
  for (std::size_t op = 0; op < operators.size(); ++op) {
    const auto& model = operators[op].model;
    if (!model) continue;
    const std::string name = yaml_entry("name", operators[op].name).substr(2);
    models += fmt::format("  - {{{}{}{}{}{}}}\n", name, path("file", model->file), path("config", model->config),
                          path("input", model->input), path("profiles", model->profiles));
    if (const std::size_t source = inputs[op].front(); !operators[source].model)
      tasks += fmt::format("  - {{{}{}, {}{}{}{}}}\n", name, yaml_entry("source", node_of(source)), task_keys(op),
                           via(op, routes[op]), path("frames", model->frames), then[op]);
  }
  fleet.yaml = fmt::format("version: 1\n{}\nmodels:\n{}tasks:\n{}", yaml_entry("cluster", cluster_file).substr(2), models, tasks);
  return fleet;
}

}  // namespace tideline::placement
