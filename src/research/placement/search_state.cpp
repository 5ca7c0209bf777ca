#include "research/placement/search_state.h"

#include <algorithm>
#include <cmath>
#include <numeric>

namespace tideline::placement {

SearchState::SearchState(const Problem& problem, const Solution& start)
    : problem_(problem),
      nodes_(start.nodes),
      routes_(problem.app.streams.size()),
      use_(2 * problem.network.size() + problem.network.arcs().size()),
      operators_(problem.network.size()),
      times_(nodes_.size()),
      finish_(nodes_.size()),
      delays_(routes_.size()) {
  for (const std::size_t op : problem.order)
    for (const std::size_t stream : problem.incoming[op]) steps_.push_back({problem.app.streams[stream].from, op, stream});
  for (std::size_t op = 0; op < nodes_.size(); ++op) count_operator(op, 1);
  for (std::size_t stream = 0; stream < routes_.size(); ++stream) {
    Routing route = routing(stream, problem.network);
    if (stream < start.paths.size()) route.path = start.paths[stream];
    add_stream(stream, std::move(route));
  }
}

Solution SearchState::solution() const {
  Solution solution{.nodes = nodes_};
  for (const Routing& route : routes_) {
    ArcPath& path = solution.paths.emplace_back(route.path);
    if (!path.empty()) continue;
    route.table->for_each_arc(route.from, route.to, [&](std::size_t arc) { path.push_back(arc); });
    std::ranges::reverse(path);
  }
  return solution;
}

void SearchState::move(std::size_t op, std::size_t node, const Network& table) {
  old_nodes_.emplace_back(op, nodes_[op]);
  set_node(op, node);
  for (const auto* streams : {&problem_.incoming[op], &problem_.outgoing[op]})
    for (const std::size_t stream : *streams) {
      remove_stream(stream);
      add_stream(stream, routing(stream, table));
    }
}

void SearchState::reroute(std::span<const std::size_t> streams, const Metrics& factors) {
  const Network& network = problem_.network;
  for (const std::size_t stream : streams) remove_stream(stream);
  for (const std::size_t stream : streams) {
    Routing route = routing(stream, network);
    if (route.from != route.to) {
      const double rate = problem_.app.streams[stream].bytes_per_s;
      std::vector<double> lengths = problem_.arc_lengths(factors, rate);
      const double beyond_any_route = std::accumulate(lengths.begin(), lengths.end(), 1.0);
      for (std::size_t arc = 0; arc < lengths.size(); ++arc)
        if (const double load = use_[2 * network.size() + arc] + rate / network.arcs()[arc].bytes_per_s; load > 1 + kSlack)
          lengths[arc] += load * beyond_any_route;
      route.path = network.shortest(route.from, route.to, lengths);
    }
    add_stream(stream, std::move(route));
  }
}

void SearchState::keep() {
  old_nodes_.clear();
  old_routes_.clear();
}

void SearchState::undo() {
  for (; !old_nodes_.empty(); old_nodes_.pop_back()) set_node(old_nodes_.back().first, old_nodes_.back().second);
  for (; !old_routes_.empty(); old_routes_.pop_back()) {
    auto& [stream, route] = old_routes_.back();
    count_stream(stream, -1);
    add_stream(stream, std::move(route));
  }
}

SearchState::Score SearchState::score() {
  Score score{.violation = broken_ > 0 ? std::max(overload_, kSlack) : 0};
  Metrics metrics = sums_;
  metrics[kResponseTime] = 0;
  if (problem_.matters(kResponseTime)) {
    finish_ = times_;
    for (const Step& step : steps_)
      finish_[step.to] = std::max(finish_[step.to], finish_[step.from] + delays_[step.stream] + times_[step.to]);
    for (const double finish : finish_) {
      metrics[kResponseTime] = std::max(metrics[kResponseTime], finish);
      score.guide += finish;
    }
    score.guide *= problem_.weights[kResponseTime] / static_cast<double>(finish_.size());
  }
  for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
    if (problem_.app.limits[metric] && problem_.excess(metric, metrics[metric]) > kSlack)
      score.violation += problem_.excess(metric, metrics[metric]);
  score.objective = problem_.objective(metrics);
  return score;
}

SearchState::Routing SearchState::routing(std::size_t stream, const Network& table) const {
  return {&table, nodes_[problem_.app.streams[stream].from], nodes_[problem_.app.streams[stream].to]};
}

void SearchState::set_node(std::size_t op, std::size_t node) {
  count_operator(op, -1);
  nodes_[op] = node;
  count_operator(op, 1);
}

void SearchState::remove_stream(std::size_t stream) {
  count_stream(stream, -1);
  old_routes_.emplace_back(stream, std::move(routes_[stream]));
}

void SearchState::add_stream(std::size_t stream, Routing route) {
  routes_[stream] = std::move(route);
  count_stream(stream, 1);
}

void SearchState::add_use(std::size_t resource, double share) {
  const double before = use_[resource], after = use_[resource] += share;
  overload_ += std::max(after - 1, 0.0) - std::max(before - 1, 0.0);
  broken_ += int{after > 1 + kSlack} - int{before > 1 + kSlack};
}

void SearchState::add_sums(const Metrics& terms, int sign) {
  for (const Metric metric : {kTraffic, kRisk, kCost}) sums_[metric] += sign * terms[metric];
}

void SearchState::count_operator(std::size_t op, int sign) {
  const Metrics terms = problem_.of_operator(op, nodes_[op]);
  times_[op] = terms[kResponseTime];
  add_sums(terms, sign);
  operators_[nodes_[op]] += sign;
  if (operators_[nodes_[op]] == (sign > 0 ? 1 : 0)) sums_[kCost] += sign * problem_.fixed_prices[nodes_[op]];
  add_use(2 * nodes_[op], sign * problem_.core_share(op, nodes_[op]));
  add_use(2 * nodes_[op] + 1, sign * problem_.memory_share(op, nodes_[op]));
}

void SearchState::count_stream(std::size_t stream, int sign) {
  const Routing& route = routes_[stream];
  const Network& network = *route.table;
  const RouteSums sums = route.path.empty() ? network.route(route.from, route.to) : network.sums_of(route.path);
  const Metrics terms = problem_.of_stream(stream, sums);
  delays_[stream] = terms[kResponseTime];
  add_sums(terms, sign);
  if (!sums.exists) {
    broken_ += sign;
    overload_ += sign;
  }
  const auto load = [&](std::size_t arc) {
    add_use(2 * network.size() + arc, sign * problem_.app.streams[stream].bytes_per_s / network.arcs()[arc].bytes_per_s);
  };
  if (route.path.empty()) network.for_each_arc(route.from, route.to, load);
  for (const std::size_t arc : route.path) load(arc);
}

Solution without_needless_detours(const Problem& problem, const Solution& solution) {
  constexpr double kRounding = 1e-12;
  SearchState state(problem, solution);
  for (std::size_t stream = 0; stream < problem.app.streams.size(); ++stream) {
    const SearchState::Score before = state.score();
    state.reroute({&stream, 1}, {});
    const SearchState::Score after = state.score();
    if (after.violation > before.violation || after.objective > before.objective + kRounding * std::abs(before.objective))
      state.undo();
    else
      state.keep();
  }
  return state.solution();
}

}  // namespace tideline::placement
