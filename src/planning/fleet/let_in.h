// Lets tasks in: keeps a plan in which all are in time, and makes it larger (docs/internals/admission.md).
//
// By falling priority; what runs of a higher one stays, though perhaps with another cut. First each task, the lightest first,
// with the cut that leaves the most room. Then, where tasks are left out: a dozen that meet are tried in every way, so that no
// other choice has more of them; of more than that, some are cut anew, or put out for two others. Each step asks in_time.h, and
// none looks at tasks that do not run. The answer does not depend on the order of the file.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/base/cancel.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/in_time.h"

namespace tideline::fleet {

class LetIn {
 public:
  // The references must outlive it.
  LetIn(const Fleet& fleet, const Demands& demands, InTime& now, CancelToken cancel = {});

  // Of all tasks as many as it finds.
  void all();
  // One more, and nothing else changes.
  bool one(std::size_t task);
  // One more with up to so many of the others cut anew.
  bool one_with_moves(std::size_t task, std::uint32_t moves);
  // Those that share an engine or a link with it, those that take the most first.
  std::vector<std::size_t> neighbours(std::size_t task) const;

 private:
  struct Search;

  std::vector<std::uint32_t> by_room(std::size_t task) const;
  double cost(const Cut& cut) const;
  void each_lightest_first(const std::vector<std::size_t>& tasks);
  std::vector<std::vector<std::size_t>> groups() const;
  void every_way(const std::vector<std::size_t>& group, std::int64_t priority);
  void descend(Search& search, std::size_t at, std::size_t in);
  void exchange(const std::vector<std::size_t>& group, std::int64_t priority);
  bool exchange_for(std::size_t task, const std::vector<std::size_t>& left_out);

  const Fleet& fleet_;
  const Demands& demands_;
  InTime& now_;
  const CancelToken cancel_;
  std::vector<std::size_t> order_;  // all tasks
  std::vector<std::size_t> place_in_order_;
  std::size_t steps_ = 0;  // of trying every way, for all groups
};

}  // namespace tideline::fleet
