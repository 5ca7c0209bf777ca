#include "research/placement/relaxation.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <span>
#include <utility>

namespace tideline::placement {
namespace {

// Of all iterations together, each of which takes streams x nodes x nodes steps.
constexpr double kBoundStepsMax = 1.2e10;
// Each also searches for the routes from every node.
constexpr double kStepsPerArc = 20;
constexpr double kBoundIterationsMax = 1'500;

double log_add(double a, double b) {
  const double larger = std::max(a, b);
  return std::isinf(larger) ? larger : larger + std::log1p(std::exp(std::min(a, b) - larger));
}

// A convex combination of the paths from sources to sinks. Its length is at most the response time, and is a plain sum.
class PathMix {
 public:
  explicit PathMix(const Problem& problem)
      : of_operator(problem.order.size()),
        of_stream(problem.app.streams.size()),
        problem_(problem),
        operator_logs_(of_operator.size()),
        stream_logs_(of_stream.size()) {
    spread();
  }

  // Multiplies the share of each path by exp(rate x its length under `nodes`).
  void favour_long_paths(const Assignment& nodes, const std::vector<std::size_t>& stream_ends, double rate) {
    for (std::size_t op = 0; op < nodes.size(); ++op)
      operator_logs_[op] += rate * problem_.of_operator(op, nodes[op])[kResponseTime];
    for (std::size_t stream = 0; stream < of_stream.size(); ++stream)
      stream_logs_[stream] +=
          rate * problem_.network.route(nodes[problem_.app.streams[stream].from], stream_ends[stream]).delay_ms;
    spread();
  }

  std::vector<double> of_operator, of_stream;  // the share of the paths through it

 private:
  void spread() {
    const std::vector<Stream>& streams = problem_.app.streams;
    std::vector<double> up_to(of_operator.size());
    double all = -HUGE_VAL;
    for (const std::size_t op : problem_.order) {
      double before = problem_.incoming[op].empty() ? 0 : -HUGE_VAL;
      for (const std::size_t stream : problem_.incoming[op])
        before = log_add(before, up_to[streams[stream].from] + stream_logs_[stream]);
      up_to[op] = before + operator_logs_[op];
      if (problem_.outgoing[op].empty()) all = log_add(all, up_to[op]);
    }
    for (std::size_t i = problem_.order.size(); i-- > 0;) {
      const std::size_t op = problem_.order[i];
      of_operator[op] = problem_.outgoing[op].empty() ? std::exp(up_to[op] - all) : 0;
      for (const std::size_t stream : problem_.outgoing[op]) of_operator[op] += of_stream[stream];
      for (const std::size_t stream : problem_.incoming[op])
        of_stream[stream] =
            of_operator[op] * std::exp(up_to[streams[stream].from] + stream_logs_[stream] + operator_logs_[op] - up_to[op]);
    }
  }

  const Problem& problem_;
  std::vector<double> operator_logs_, stream_logs_;
};

// The problem with prices in place of its constraints. A spanning forest of the streams is solved exactly; each other stream ends
// at a copy of its operator, and a price for each node pulls the two together. A stream may take one route for its delay, another
// for its risk and a third for what depends on its rate; no single route costs less.
class Relaxation {
 public:
  Relaxation(const Problem& problem, const Metrics& weights)
      : nodes(problem.order.size()),
        stream_ends(problem.app.streams.size()),
        paths(problem),
        problem_(problem),
        size_(problem.network.size()),
        weights_(weights),
        prices_(2 * size_ + problem.network.arcs().size() + kMetricCount),
        safest_(problem.network),
        cheapest_(problem.network),
        rents_(size_),
        is_rented_(size_) {
    safest_.route_by(problem.arc_lengths({0, 0, 1, 0}, 0));
    for (std::size_t node = 0; node < size_; ++node)
      if (problem.fixed_prices[node] > 0 && problem.matters(kCost)) rents_[node].resize(nodes.size());
    span_forest();
    pulls_.resize(copied_.size() * size_);
  }

  // The least priced objective, which is a lower bound; sets `nodes` and `stream_ends`.
  double solve() {
    const double constant = price_routes();
    fill_own_costs();
    for (std::size_t k = 0; k < copied_.size(); ++k) {
      const Stream& stream = problem_.app.streams[copied_[k]];
      add_least(copied_[k], kForward, copy_costs(k), row(stream.from));
      for (std::size_t node = 0; node < size_; ++node) row(stream.to)[node] -= pulls_[k * size_ + node];
    }
    for (std::size_t i = branches_.size(); i-- > 0;)
      if (const Branch& branch = branches_[i]; branch.parent != branch.op)
        add_least(branch.stream, branch.direction, row(branch.op), row(branch.parent));
    double value = constant + rent_nodes();
    for (const Branch& branch : branches_) {
      const std::span<const double> costs = row(branch.op);
      const bool is_root = branch.parent == branch.op;
      nodes[branch.op] = is_root ? cheapest(branch.op, [&](std::size_t node) { return costs[node]; })
                                 : best_end(branch.op, branch.stream, branch.direction, nodes[branch.parent], costs);
      if (is_root) value += costs[nodes[branch.op]];
    }
    for (std::size_t stream = 0; stream < stream_ends.size(); ++stream)
      stream_ends[stream] = nodes[problem_.app.streams[stream].to];
    for (std::size_t k = 0; k < copied_.size(); ++k) {
      const Stream& stream = problem_.app.streams[copied_[k]];
      stream_ends[copied_[k]] = best_end(stream.to, copied_[k], kForward, nodes[stream.from], copy_costs(k));
    }
    return value;
  }

  // One subgradient step after solve(), which would raise a linear bound by `gain`.
  void raise_prices(double gain) {
    std::vector<double> slopes = excesses();
    double norm = 0;
    for (std::size_t i = 0; i < slopes.size(); ++i)
      if (slopes[i] > 0 || prices_[i] > 0) norm += slopes[i] * slopes[i];
    for (const std::size_t stream : copied_) norm += stream_ends[stream] != nodes[problem_.app.streams[stream].to] ? 2 : 0;
    for_each_rent([&](double rent, double slope) { norm += slope > 0 || rent > 0 ? slope * slope : 0; });
    const double step = gain / std::max(norm, 1.0);
    for_each_rent([&](double& rent, double slope) { rent = std::max(0.0, rent + step * slope); });
    for (std::size_t i = 0; i < slopes.size(); ++i) prices_[i] = std::max(0.0, prices_[i] + step * slopes[i]);
    for (std::size_t k = 0; k < copied_.size(); ++k) {
      pulls_[k * size_ + stream_ends[copied_[k]]] += step;
      pulls_[k * size_ + nodes[problem_.app.streams[copied_[k]].to]] -= step;
    }
  }

  Assignment nodes;
  std::vector<std::size_t> stream_ends;  // the node of each stream's operator, or of its copy
  PathMix paths;

 private:
  enum Direction : std::size_t { kForward, kBackward };  // from the parent to the child
  struct Branch {
    std::size_t op, parent, stream;  // a root is its own parent
    Direction direction;
  };
  // By the child's node, then the parent's. A stream costs its path share x delay + its rate x per_rate + fixed.
  struct RouteCosts {
    std::vector<double> delay, per_rate, fixed;
  };

  std::span<double> row(std::size_t op) { return std::span(costs_).subspan(op * size_, size_); }
  std::span<const double> copy_costs(std::size_t k) const { return std::span(pulls_).subspan(k * size_, size_); }
  double& limit_price(Metric metric) { return prices_[prices_.size() - kMetricCount + metric]; }

  // The fastest streams first, since a copy weakens the bound.
  void span_forest() {
    const std::vector<Stream>& streams = problem_.app.streams;
    std::vector<std::size_t> by_rate(streams.size()), tree(nodes.size());
    std::iota(by_rate.begin(), by_rate.end(), 0);
    std::iota(tree.begin(), tree.end(), 0);
    std::ranges::stable_sort(by_rate, std::greater<>(), [&](std::size_t stream) { return streams[stream].bytes_per_s; });
    const auto root_of = [&](std::size_t op) {
      while (tree[op] != op) op = tree[op] = tree[tree[op]];
      return op;
    };
    std::vector<std::vector<std::size_t>> at(nodes.size());
    for (const std::size_t stream : by_rate) {
      const std::size_t a = root_of(streams[stream].from), b = root_of(streams[stream].to);
      if (a == b) {
        copied_.push_back(stream);
        continue;
      }
      tree[a] = b;
      at[streams[stream].from].push_back(stream);
      at[streams[stream].to].push_back(stream);
    }
    for (std::size_t op = 0; op < nodes.size(); ++op)
      if (tree[op] == op) branches_.push_back({op, op, streams.size(), kForward});
    for (std::size_t i = 0; i < branches_.size(); ++i) {
      const Branch branch = branches_[i];
      for (const std::size_t stream : at[branch.op]) {
        const bool is_forward = streams[stream].from == branch.op;
        if (stream != branch.stream)
          branches_.push_back(
              {is_forward ? streams[stream].to : streams[stream].from, branch.op, stream, is_forward ? kForward : kBackward});
      }
    }
  }

  template <typename Visit>
  void for_each_rent(const Visit& visit) {
    for (std::size_t node = 0; node < size_; ++node)
      for (std::size_t op = 0; op < rents_[node].size(); ++op)
        visit(rents_[node][op], (nodes[op] == node ? 1.0 : 0.0) - (is_rented_[node] ? 1.0 : 0.0));
  }

  // A node is rented if the prices of its capacities and the operators' rents cover its fixed price. Returns their part of the
  // bound.
  double rent_nodes() {
    double sum = 0;
    for (std::size_t node = 0; node < size_; ++node) {
      const double income = std::accumulate(rents_[node].begin(), rents_[node].end(), prices_[2 * node] + prices_[2 * node + 1]);
      const double loss = priced_[kCost] * problem_.fixed_prices[node] - income;
      is_rented_[node] = loss <= 0;
      sum += std::min(loss, 0.0);
    }
    return sum;
  }

  // Returns the part of the bound that depends on no operator or node.
  double price_routes() {
    double constant =
        -std::accumulate(prices_.begin() + static_cast<std::ptrdiff_t>(2 * size_), prices_.end() - kMetricCount, 0.0);
    priced_ = weights_;
    for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
      if (limit_price(metric) > 0) {
        priced_[metric] += limit_price(metric) / problem_.limit_unit(metric);
        constant += limit_price(metric) * problem_.excess(metric, 0);
      }
    const Network& network = problem_.network;
    std::vector<double> lengths = problem_.arc_lengths({0, priced_[kTraffic], 0, priced_[kCost]}, 1);
    for (std::size_t arc = 0; arc < lengths.size(); ++arc)
      lengths[arc] += prices_[2 * size_ + arc] / network.arcs()[arc].bytes_per_s;
    if (lengths != lengths_ && network.has_alternatives()) cheapest_.route_by(lengths);
    lengths_ = std::move(lengths);
    for (RouteCosts& costs : routes_)
      for (std::vector<double>* table : {&costs.delay, &costs.per_rate, &costs.fixed}) table->resize(size_ * size_);
    for (std::size_t from = 0; from < size_; ++from)
      for (std::size_t to = 0; to < size_; ++to) {
        const RouteSums& route = network.route(from, to);
        double per_rate = 0;
        cheapest_.for_each_arc(from, to, [&](std::size_t arc) { per_rate += lengths_[arc]; });
        for (const auto& [direction, at] : {std::pair{kForward, to * size_ + from}, {kBackward, from * size_ + to}}) {
          routes_[direction].delay[at] = priced_[kResponseTime] * route.delay_ms;
          routes_[direction].per_rate[at] = per_rate;
          routes_[direction].fixed[at] = route.exists ? priced_[kRisk] * safest_.route(from, to).risk : HUGE_VAL;
        }
      }
    return constant;
  }

  void fill_own_costs() {
    costs_.assign(nodes.size() * size_, HUGE_VAL);
    for (std::size_t op = 0; op < nodes.size(); ++op)
      for (const std::size_t node : problem_.candidates[op]) {
        Metrics own = problem_.of_operator(op, node);
        own[kResponseTime] *= paths.of_operator[op];
        row(op)[node] = std::inner_product(own.begin(), own.end(), priced_.begin(), 0.0) +
                        prices_[2 * node] * problem_.core_share(op, node) +
                        prices_[2 * node + 1] * problem_.memory_share(op, node) + (rents_[node].empty() ? 0 : rents_[node][op]);
      }
  }

  // Adds to each of the parent's costs the least cost of the stream and the child.
  void add_least(std::size_t stream, Direction direction, std::span<const double> child, std::span<double> parent) {
    const Stream& ends = problem_.app.streams[stream];
    const double share = paths.of_stream[stream], rate = ends.bytes_per_s;
    least_.assign(size_, HUGE_VAL);
    double* const least = least_.data();
    for (const std::size_t node : problem_.candidates[direction == kForward ? ends.to : ends.from]) {
      const RouteCosts& costs = routes_[direction];
      const double *delay = &costs.delay[node * size_], *per_rate = &costs.per_rate[node * size_],
                   *fixed = &costs.fixed[node * size_];
      const double behind = child[node];
      for (std::size_t i = 0, count = size_; i < count; ++i)
        least[i] = std::min(least[i], share * delay[i] + rate * per_rate[i] + fixed[i] + behind);
    }
    for (std::size_t i = 0; i < size_; ++i) parent[i] += least[i];
  }

  template <typename Cost>
  std::size_t cheapest(std::size_t op, const Cost& cost) const {
    return *std::ranges::min_element(problem_.candidates[op], {}, cost);
  }

  std::size_t best_end(std::size_t op, std::size_t stream, Direction direction, std::size_t parent,
                       std::span<const double> child) const {
    const RouteCosts& costs = routes_[direction];
    return cheapest(op, [&](std::size_t node) {
      const std::size_t at = node * size_ + parent;
      return paths.of_stream[stream] * costs.delay[at] + problem_.app.streams[stream].bytes_per_s * costs.per_rate[at] +
             costs.fixed[at] + child[node];
    });
  }

  // In the order of prices_.
  std::vector<double> excesses() const {
    std::vector<double> excess(prices_.size(), -1);
    Metrics sums{};
    for (std::size_t node = 0; node < size_; ++node)
      if (is_rented_[node])
        sums[kCost] += problem_.fixed_prices[node];
      else
        excess[2 * node] = excess[2 * node + 1] = 0;
    const auto add = [&](Metrics terms, double share) {
      terms[kResponseTime] *= share;
      for (std::size_t metric = 0; metric < kMetricCount; ++metric) sums[metric] += terms[metric];
    };
    for (std::size_t op = 0; op < nodes.size(); ++op) {
      excess[2 * nodes[op]] += problem_.core_share(op, nodes[op]);
      excess[2 * nodes[op] + 1] += problem_.memory_share(op, nodes[op]);
      add(problem_.of_operator(op, nodes[op]), paths.of_operator[op]);
    }
    for (std::size_t index = 0; index < stream_ends.size(); ++index) {
      const Stream& stream = problem_.app.streams[index];
      const std::size_t from = nodes[stream.from], to = stream_ends[index];
      RouteSums route = cheapest_.route(from, to);
      route.delay_ms = problem_.network.route(from, to).delay_ms;
      route.risk = safest_.route(from, to).risk;
      add(problem_.of_stream(index, route), paths.of_stream[index]);
      cheapest_.for_each_arc(from, to, [&](std::size_t arc) {
        excess[2 * size_ + arc] += stream.bytes_per_s / problem_.network.arcs()[arc].bytes_per_s;
      });
    }
    for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
      if (problem_.app.limits[metric]) excess[excess.size() - kMetricCount + metric] = problem_.excess(metric, sums[metric]);
    return excess;
  }

  const Problem& problem_;
  const std::size_t size_;
  const Metrics weights_;
  Metrics priced_{};            // with the prices of the limits
  std::vector<double> prices_;  // of the cores and the memory of each node, the arcs, and the limits
  std::vector<double> pulls_;   // for each of copied_ and each node
  std::vector<std::size_t> copied_;
  std::vector<Branch> branches_;  // parents first
  std::array<RouteCosts, 2> routes_;
  std::vector<double> costs_;  // for each operator and node: of it and its subtree
  std::vector<double> least_;
  Network safest_, cheapest_;
  std::vector<double> lengths_;             // by which cheapest_ is routed
  std::vector<std::vector<double>> rents_;  // for each node with a fixed price: what each operator pays to run there
  std::vector<bool> is_rented_;
};

// The earliest time at which each operator can finish on each node, if each of its successors may choose its place anew.
double least_response_time(const Problem& problem) {
  const std::size_t size = problem.network.size();
  std::vector<std::vector<double>> finish(problem.order.size(), std::vector<double>(size));
  double longest = 0;
  for (const std::size_t op : problem.order) {
    for (const std::size_t stream : problem.incoming[op]) {
      const std::size_t before = problem.app.streams[stream].from;
      std::vector<double> arrival(size, HUGE_VAL);
      for (const std::size_t from : problem.candidates[before])
        for (const std::size_t to : problem.candidates[op])
          if (const RouteSums& route = problem.network.route(from, to); route.exists)
            arrival[to] = std::min(arrival[to], finish[before][from] + route.delay_ms);
      for (const std::size_t to : problem.candidates[op]) finish[op][to] = std::max(finish[op][to], arrival[to]);
    }
    double earliest = HUGE_VAL;
    for (const std::size_t node : problem.candidates[op])
      earliest = std::min(earliest, finish[op][node] += problem.of_operator(op, node)[kResponseTime]);
    longest = std::max(longest, earliest);
  }
  return longest;
}

}  // namespace

double least_possible(const Problem& problem, Metric metric) {
  if (metric == kResponseTime) return least_response_time(problem);
  Metrics weights{};
  weights[metric] = 1;
  return Relaxation(problem, weights).solve();
}

Assignment relaxed_assignment(const Problem& problem) {
  Relaxation relaxation(problem, problem.weights);
  relaxation.solve();
  return std::move(relaxation.nodes);
}

double lower_bound(const Problem& problem, double feasible, const Control& control) {
  const double response_time = least_response_time(problem);
  double best = problem.weights[kResponseTime] * response_time;
  Relaxation relaxation(problem, problem.weights);
  const auto nodes = static_cast<double>(problem.network.size());
  const double steps = (static_cast<double>(problem.app.streams.size()) + 20) * nodes * nodes +
                       kStepsPerArc * nodes * static_cast<double>(problem.network.arcs().size());
  const auto iterations = static_cast<std::size_t>(std::clamp(kBoundStepsMax / steps, 1.0, kBoundIterationsMax));
  for (std::size_t i = 0; i < iterations && best < feasible * (1 - kSlack) && !control.cancel.cancelled(); ++i) {
    control.report({"placing", i, iterations, "bounding"});
    const double value = relaxation.solve();
    best = std::max(best, value);
    const double pace = std::pow(0.003, static_cast<double>(i) / static_cast<double>(iterations));
    relaxation.raise_prices(pace * (feasible - best));
    if (response_time > 0)
      relaxation.paths.favour_long_paths(relaxation.nodes, relaxation.stream_ends, 3 * std::sqrt(pace) / response_time);
  }
  return best;
}

}  // namespace tideline::placement
