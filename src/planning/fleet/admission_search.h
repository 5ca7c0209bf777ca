// Chooses the tasks that run and the cut of each, so that as many as possible pass the test of schedulability.h
// (docs/internals/admission.md).
//
// By falling priority: an admitted task of a higher priority stays, though perhaps with another cut. The result is deterministic.
// Names decide only which of several equal tasks run, and the order of the file decides nothing. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "core/base/cancel.h"
#include "planning/fleet/cut_polish.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {

class AdmissionSearch {
 public:
  // The references must outlive it.
  AdmissionSearch(const Fleet& fleet, const Demands& demands, Schedulability& test, CancelToken cancel = {});

  // Admits as many tasks as it can. With an `effort` below 1 the same search ends earlier. REQUIRES: none runs.
  void admit_all(double effort = 1);
  // The steps of cut_polish.h. Tasks that contend with a refused one get no faster ways, so that they leave it the most room.
  void polish_cuts();
  // Moves one running task to a faster way, whoever is refused. Returns whether it has.
  bool lower_latency(std::size_t task);
  // One more task, and nothing else changes.
  bool admit(std::size_t task);
  // One more, with up to so many others moved to another cut.
  bool admit_with_moves(std::size_t task, std::uint32_t moves);
  // One more. If it does not fit beside the present cuts, any running task may get another one; none stops.
  bool admit_arrival(std::size_t task);
  // The running tasks that it could meet at an engine, a link or a power budget, those at the busiest places first.
  std::vector<std::size_t> neighbours(std::size_t task) const;

 private:
  // Tasks of one kind and priority, by name.
  using TaskClass = std::vector<std::size_t>;
  using Classes = std::vector<std::uint32_t>;
  using FavouriteCuts = std::map<std::uint32_t, std::set<std::uint32_t>>;  // by family
  // How a greedy pass ranks the cuts of all tasks.
  struct Pricing {
    bool is_steep = false;  // squares the price of each place
    double urgency = 0;     // the surcharge on cuts with little slack
    double noise = 0;
    std::uint64_t seed = 0;
    std::optional<std::uint32_t> last = {};     // a class that gets only what the others leave
    const FavouriteCuts* favourites = nullptr;  // the pass tries these and a few random cuts; null: all useful ones
  };
  struct Change {
    std::size_t task = 0;
    std::optional<std::uint32_t> before = {};
  };
  class Greedy;
  class Exhaustive;
  class LocalSearch;

  std::int64_t priority_of(std::uint32_t task_class) const { return fleet_.tasks[classes_[task_class].front()].priority; }
  double cost(std::size_t task, std::uint32_t cut, const Pricing& pricing) const;
  std::vector<std::uint32_t> cheapest_first(std::size_t task) const;
  std::vector<std::uint32_t> cheapest_first(std::size_t task, std::span<const std::uint32_t> numbers) const;
  std::vector<std::size_t> tasks_of(const Classes& classes) const;
  std::vector<std::vector<std::size_t>> running_families() const;
  std::vector<std::size_t> running_family_of(std::size_t task) const;
  std::size_t running(std::span<const std::uint32_t> classes) const;
  std::size_t size(std::span<const std::uint32_t> classes) const;
  void fill(std::span<const std::uint32_t> classes, const Pricing& pricing);
  void improve(const Classes& component, std::int64_t priority, double effort);
  void search_locally(const Classes& component, std::int64_t priority, double work);
  bool admit_with_new_cuts(std::size_t task);
  bool place_afresh(const Classes& component, std::size_t task, double work);
  CutPolish polish();
  bool refill(const Classes& classes, std::int64_t priority, std::size_t must_run, const Pricing& pricing);
  void give_to_first_names();

  // Changes go through these, so that they can be undone.
  bool try_add(std::span<const std::size_t> tasks, std::uint32_t cut, Schedulability::Check check);
  void remove(std::size_t task);
  void undo_to(std::size_t mark);

  const Fleet& fleet_;
  const Demands& demands_;
  Schedulability& test_;
  const CancelToken cancel_;
  std::vector<TaskClass> classes_;       // by falling priority, then the lightest first
  std::vector<std::uint32_t> class_of_;  // by task
  std::vector<std::size_t> rank_;        // by task: its position in all classes
  std::vector<bool> is_refused_;         // by task: for good, because its priority is done or another task is arriving
  std::vector<double> node_keys_;        // what tasks could ask of each node; decides ties before its name does
  std::vector<Change> journal_;
  std::size_t contested_ = 0;  // tasks of the priorities so far
};

}  // namespace tideline::fleet
