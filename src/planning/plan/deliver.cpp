// Where an answer goes when it is not wanted at the source.
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "planning/cluster/routes.h"
#include "planning/plan/program.h"

namespace tideline {
namespace {

// The place of a walk that has come to position `at` of the route; nothing where the cluster has no such way.
std::optional<std::uint32_t> place_at(const Plan& plan, std::size_t at, const Cluster& cluster, const Routes& routes) {
  const auto name = [&](std::uint32_t place) -> const std::string& {
    return cluster.nodes[std::size_t(routes.places[place].node)].name;
  };
  std::uint32_t place = 0;
  if (plan.route[0] != name(0)) return std::nullopt;
  for (std::size_t i = 1; i <= at; ++i) {
    const std::uint32_t parent = routes.places[place].parent;
    if (place != 0 && name(parent) == plan.route[i]) {
      place = parent;
      continue;
    }
    std::uint32_t child = 1;
    while (child < routes.places.size() && (routes.places[child].parent != place || name(child) != plan.route[i])) ++child;
    if (child == routes.places.size()) return std::nullopt;
    place = child;
  }
  return place;
}

}  // namespace

Result<ResultTo> result_to_in(const Cluster& cluster, std::string_view word) {
  TIDELINE_TRY(ResultTo result_to, result_to_from(word));
  if (!result_to.is_node()) return result_to;
  const std::size_t node = node_index(cluster, word);
  if (node == std::size_t(cluster.source)) return ResultTo::kSource;
  if (node < cluster.nodes.size()) return result_to;
  std::vector<std::string> names{"source", "nowhere"};
  for (const Node& known : cluster.nodes) names.push_back(known.name);
  return Error{ErrorCode::kNotFound,
               fmt::format("a result cannot go to '{}': there are {}", printable(word), fmt::join(names, ", "))};
}

Result<Plan> deliver_to(Plan plan, const Cluster& cluster, const ResultTo& result_to) {
  TIDELINE_TRY(ResultTo to, result_to_in(cluster, result_to.place));
  // Behind the last segment the route is the answer's way: of an answer that was wanted elsewhere before, it is another one.
  const bool is_new = plan.result_to != to;
  plan.result_to = std::move(to);
  if (plan.segments.empty() || plan.tiling || (!is_new && !plan.result_to.is_node())) return plan;
  const std::size_t last = plan.segments.back().at;
  const std::string& wanted = plan.result_to.is_node() ? plan.result_to.place : cluster.nodes[std::size_t(cluster.source)].name;
  if (!is_new && std::find(plan.route.begin() + static_cast<std::ptrdiff_t>(last), plan.route.end(), wanted) != plan.route.end())
    return plan;
  TIDELINE_TRY(const Routes routes, routes_of(cluster));
  const std::optional<std::uint32_t> from = place_at(plan, last, cluster, routes);
  if (!from && !plan.result_to.is_node()) return plan;  // what is wrong with the route is said where it is lowered
  std::optional<std::vector<std::uint32_t>> best;
  for (std::uint32_t place = 0; from && place < routes.places.size(); ++place) {
    if (cluster.nodes[std::size_t(routes.places[place].node)].name != wanted) continue;
    std::vector<std::uint32_t> way = places_between(routes.places, *from, place);
    const std::vector<std::uint32_t> home = places_between(routes.places, place, 0);
    way.insert(way.end(), home.begin(), home.end());
    if (!best || way.size() < best->size()) best = std::move(way);
  }
  if (!best)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the result must go to '{}', but no link leads there from '{}'", wanted,
                                                          cluster.nodes[std::size_t(cluster.source)].name)};
  plan.route.resize(last + 1);
  for (const std::uint32_t place : *best) plan.route.push_back(cluster.nodes[std::size_t(routes.places[place].node)].name);
  if (!plan.codecs.empty()) {
    plan.codecs.resize(last);
    plan.codecs.resize(plan.route.size() - 1, "raw");
  }
  return plan;
}

}  // namespace tideline
