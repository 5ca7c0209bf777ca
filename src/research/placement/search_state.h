// SearchState: a placement and its routes, with sums that follow each change. Changes can be undone. Not thread-safe.
#pragma once

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

#include "research/placement/problem.h"

namespace tideline::placement {

class SearchState {
 public:
  // The problem must outlive it. Streams without a path take the route of least delay.
  SearchState(const Problem& problem, const Solution& start);

  const Assignment& nodes() const { return nodes_; }
  Solution solution() const;

  // The operator's streams take their routes from `table`, which must outlive this.
  void move(std::size_t op, std::size_t node, const Network& table);
  // Removes all these streams. Then gives each in turn the route with the least weighted metrics among those with room for it,
  // or else one with little overload. REQUIRES: no stream appears twice.
  void reroute(std::span<const std::size_t> streams, const Metrics& factors);
  // Both apply to the changes since the last call of either.
  void keep();
  void undo();

  struct Score {
    double objective = 0;
    double guide = 0;      // the weighted mean finish time
    double violation = 0;  // in shares of capacities and limits; 0: feasible
  };
  Score score();

 private:
  struct Step {
    std::size_t from, to, stream;
  };
  struct Routing {
    const Network* table = nullptr;
    std::size_t from = 0, to = 0;
    ArcPath path = {};  // empty: the table's, which saves a copy in most moves
  };

  Routing routing(std::size_t stream, const Network& table) const;
  void set_node(std::size_t op, std::size_t node);
  void remove_stream(std::size_t stream);
  void add_stream(std::size_t stream, Routing route);
  void add_use(std::size_t resource, double share);
  void add_sums(const Metrics& terms, int sign);
  void count_operator(std::size_t op, int sign);
  void count_stream(std::size_t stream, int sign);

  const Problem& problem_;
  Assignment nodes_;
  std::vector<Routing> routes_;
  std::vector<double> use_;     // cores and memory of each node, then the arcs
  std::vector<int> operators_;  // on each node
  std::vector<double> times_, finish_, delays_;
  std::vector<Step> steps_;  // in topological order
  Metrics sums_{};
  double overload_ = 0;
  int broken_ = 0;
  std::vector<std::pair<std::size_t, std::size_t>> old_nodes_;
  std::vector<std::pair<std::size_t, Routing>> old_routes_;
};

// Gives each stream the route of least delay that has room for it, unless that harms the objective or a limit.
Solution without_needless_detours(const Problem& problem, const Solution& solution);

}  // namespace tideline::placement
