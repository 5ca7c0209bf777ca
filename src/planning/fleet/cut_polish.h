// Improves the cuts of running tasks without changing which tasks run: fewer different cuts, smaller tensors and lower latencies
// (docs/internals/admission.md). All tasks pass the admission test after each step. Deterministic; not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <vector>

#include "core/base/cancel.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {

// Equal tasks on equal machines get more different cuts than this only where that admits more.
inline constexpr std::size_t kFamilyCutsMax = 2;

// A `family` is the running tasks of one Demands::family(), in an order that does not depend on the file's.
class CutPolish {
 public:
  using Tasks = std::span<const std::size_t>;
  // The useful cuts of a task, in the order that breaks ties.
  using CutOrder = std::function<std::vector<std::uint32_t>(std::size_t task)>;

  // The references must outlive it. `work`: the budget of all calls, in Schedulability::work().
  CutPolish(const Fleet& fleet, const Demands& demands, Schedulability& test, CutOrder order, double work, CancelToken cancel);

  // Reduces the different cuts to kFamilyCutsMax, as far as it can.
  void merge_cuts(Tasks family);
  // Gives up a negligible saving of server time for a much smaller tensor.
  void shrink_tensors(Tasks family);
  // Each move costs a deployment. Equal tasks that have only exchanged their cuts return to those that they had `before`, and so
  // do tasks whose move has freed nothing on a server.
  void undo_needless_moves(Tasks family, const std::map<std::size_t, std::uint32_t>& before);
  // Moves the tasks of each cut together, and then singly.
  void lower_latencies(Tasks family);
  // Moves tasks of one cut to a way with a lower latency, or the same latency and less traffic. Returns whether it has.
  bool lower_latency(Tasks moved, Tasks family);
  // Whether that cut for the `moved` tasks, which need not run, would be one too many for the family.
  bool is_extra_cut(Tasks moved, std::uint32_t cut, Tasks family) const;

 private:
  bool may_go_on() const { return test_.work() < work_limit_ && !cancel_.cancelled(); }
  std::vector<std::vector<std::size_t>> by_cut(Tasks family) const;
  std::size_t different_cuts(Tasks family) const;
  bool try_move(Tasks tasks, std::uint32_t cut);
  bool move_to_one_cut(Tasks tasks);
  bool move_to_two_cuts(Tasks family);
  double sum_of_bounds(Tasks tasks);

  const Fleet& fleet_;
  const Demands& demands_;
  Schedulability& test_;
  const CutOrder order_;
  const std::uint64_t work_limit_;
  const CancelToken cancel_;
};

}  // namespace tideline::fleet
