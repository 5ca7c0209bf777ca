#include "research/placement/exact.h"

#include <algorithm>
#include <array>
#include <utility>

#include <fmt/format.h>

#include "research/placement/cbc.h"

namespace tideline::placement {
namespace {

// CBC's tolerances are absolute, so the objective is scaled to about this.
constexpr double kProgrammeObjective = 1e4;
// The unit of the response time in those of the finish times. With 1, CBC 2.10 takes the response time for a whole number, and
// stops up to one unit above the optimum.
constexpr double kResponseUnit = 0.00731;

std::string operator_variable(std::size_t op, std::size_t node) { return fmt::format("x{}_{}", op, node); }
std::string flow_variable(std::size_t stream, std::size_t arc) { return fmt::format("f{}_{}", stream, arc); }
std::string finish_variable(std::size_t op) { return fmt::format("t{}", op); }

class ProgrammeWriter {
 public:
  ProgrammeWriter(const Problem& problem, double factor)
      : problem_(problem),
        factor_(factor),
        time_unit_(problem.typical[kResponseTime] / 100),
        capacities_(2 * problem.network.size() + problem.network.arcs().size()),
        needs_paths_(problem.matters(kResponseTime)),
        has_alternatives_(problem.network.has_alternatives()) {}

  Programme write() {
    for (const std::size_t op : problem_.order) add_operator(op);
    for (std::size_t node = 0; node < problem_.network.size(); ++node)
      if (problem_.fixed_prices[node] > 0) add_fixed_price(node);
    for (const Programme::Terms& shares : capacities_) programme_.require(shares, "<=", 1);
    if (needs_paths_) add_terms("response", {kResponseUnit * time_unit_, 0, 0, 0});
    for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
      if (problem_.app.limits[metric]) programme_.require(limited_[metric], "<=", -problem_.excess(metric, 0));
    return std::move(programme_);
  }

 private:
  void add_terms(const std::string& variable, const Metrics& terms) {
    programme_.add_cost(variable, factor_ * problem_.objective(terms));
    for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
      if (problem_.app.limits[metric]) limited_[metric][variable] = terms[metric] / problem_.limit_unit(metric);
  }
  // Adds the sums, and returns the time.
  double add_sums(const std::string& variable, Metrics terms) {
    const double time = std::exchange(terms[kResponseTime], 0);
    add_terms(variable, terms);
    return time / time_unit_;
  }

  void add_operator(std::size_t op) {
    Programme::Terms once, start{{finish_variable(op), 1}};
    for (const std::size_t node : problem_.candidates[op]) {
      const std::string x = operator_variable(op, node);
      programme_.add_binary(x);
      once[x] = 1;
      start[x] = -add_sums(x, problem_.of_operator(op, node));
      capacities_[2 * node][x] = problem_.core_share(op, node);
      capacities_[2 * node + 1][x] = problem_.memory_share(op, node);
    }
    programme_.require(once, "=", 1);
    for (const std::size_t stream : problem_.incoming[op]) add_stream(stream, start);
    if (needs_paths_ && problem_.incoming[op].empty()) programme_.require(start, ">=", 0);
    if (needs_paths_ && problem_.outgoing[op].empty())
      programme_.require({{"response", kResponseUnit}, {finish_variable(op), -1}}, ">=", 0);
  }

  void add_fixed_price(std::size_t node) {
    const std::string used = fmt::format("z{}", node);
    programme_.add_binary(used);
    add_terms(used, {0, 0, 0, problem_.fixed_prices[node]});
    for (const auto& [x, share] : capacities_[2 * node]) programme_.require({{x, 1}, {used, -1}}, "<=", 0);
    for (const std::size_t resource : {2 * node, 2 * node + 1}) {
      capacities_[resource][used] = -1;
      programme_.require(std::exchange(capacities_[resource], {}), "<=", 0);
    }
  }

  // One unit flows from the node of the first operator to that of the second. `wait`: the time at which the second starts.
  void add_stream(std::size_t index, Programme::Terms wait) {
    const Stream& stream = problem_.app.streams[index];
    const Network& network = problem_.network;
    std::vector<Programme::Terms> balance(network.size()), forwarded(network.size());
    for (const std::size_t node : problem_.candidates[stream.from]) balance[node][operator_variable(stream.from, node)] = 1;
    for (const std::size_t node : problem_.candidates[stream.to])
      balance[node][operator_variable(stream.to, node)] = forwarded[node][operator_variable(stream.to, node)] = -1;
    for (std::size_t i = 0; i < network.arcs().size(); ++i) {
      const Arc& arc = network.arcs()[i];
      const double share = stream.bytes_per_s / arc.bytes_per_s;
      if (share > 1 + kSlack) continue;
      const std::string flow = flow_variable(index, i);
      if (has_alternatives_) programme_.add_binary(flow);
      balance[arc.from][flow] = -1;
      balance[arc.to][flow] = forwarded[arc.to][flow] = 1;
      wait[flow] = -add_sums(flow, problem_.of_stream(index, network.sums_of({i})));
      capacities_[2 * network.size() + i][flow] = share;
    }
    for (std::size_t node = 0; node < network.size(); ++node) {
      programme_.require(balance[node], "=", 0);
      if (network.node_risk(node) <= 0 || !problem_.matters(kRisk)) continue;
      const std::string forwards = fmt::format("g{}_{}", index, node);
      add_terms(forwards, {0, 0, network.node_risk(node), 0});
      forwarded[node][forwards] = -1;
      programme_.require(forwarded[node], "<=", 0);
    }
    wait[finish_variable(stream.from)] = -1;
    if (needs_paths_) programme_.require(wait, ">=", 0);
  }

  const Problem& problem_;
  const double factor_;
  const double time_unit_;
  std::vector<Programme::Terms> capacities_;
  const bool needs_paths_;
  const bool has_alternatives_;  // otherwise the nodes determine the flows
  std::array<Programme::Terms, kMetricCount> limited_;
  Programme programme_;
};

}  // namespace

std::size_t programme_variables(const Problem& problem) {
  std::size_t count = 0;
  for (const std::vector<std::size_t>& nodes : problem.candidates) count += nodes.size();
  return count + problem.app.streams.size() * problem.network.arcs().size();
}

Result<ExactResult> place_exactly(const Problem& problem, double scale, double seconds, const CancelToken& cancel) {
  const double factor = kProgrammeObjective / scale;
  TIDELINE_TRY(const CbcResult solved, solve_with_cbc(ProgrammeWriter(problem, factor).write(), seconds, cancel));
  ExactResult result{.bound = std::max(0.0, solved.bound / factor), .is_proven = solved.is_proven};
  if (!solved.has_solution) return result;
  Solution& solution = result.solution.emplace();
  for (std::size_t op = 0; op < problem.candidates.size(); ++op) {
    const std::vector<std::size_t>& nodes = problem.candidates[op];
    const auto found = std::ranges::find_if(nodes, [&](std::size_t node) { return solved.is_set(operator_variable(op, node)); });
    if (found == nodes.end()) return ExactResult{.bound = result.bound};
    solution.nodes.push_back(*found);
  }
  // A flow may contain cycles where they cost nothing; a shortest path within it has none.
  std::vector<double> lengths(problem.network.arcs().size());
  for (std::size_t index = 0; index < problem.app.streams.size(); ++index) {
    const Stream& stream = problem.app.streams[index];
    for (std::size_t arc = 0; arc < lengths.size(); ++arc) lengths[arc] = solved.is_set(flow_variable(index, arc)) ? 0 : 1;
    solution.paths.push_back(problem.network.shortest(solution.nodes[stream.from], solution.nodes[stream.to], lengths));
  }
  return result;
}

}  // namespace tideline::placement
