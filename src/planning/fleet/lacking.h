// What a task lacks that was left out of a plan of the queueing model: with so much more of it, it is in time beside all that
// run.
//
// Found by trying: a faster link, gateway or cloud, the one that has to grow least; a longer deadline; all of them together. On
// large sites only the task's gateway and its uplink are tried, and in large steps. Not thread-safe. Leaves the plan as it was.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "planning/fleet/demand.h"
#include "planning/fleet/in_time.h"
#include "planning/fleet/let_in.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

struct Refusal {
  std::string why;
  std::vector<FleetNeed> needs;
};

class Lacking {
 public:
  // The references must outlive it; `steps` is on `now`.
  Lacking(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, InTime& now, LetIn& steps);
  // REQUIRES: it does not run. Tasks of one kind lack the same.
  const Refusal& of(std::size_t task);

 private:
  // A node, or both directions of a link.
  struct Part {
    bool is_link = false;
    std::size_t index = 0;
    double times = 1;  // as fast as it is
  };
  Refusal find(std::size_t task);
  std::vector<Part> parts_of(std::size_t task) const;
  // The blocks on the gateway with which the task is in time when the parts are so fast; nothing: it is not.
  std::optional<std::uint32_t> try_with(std::size_t task, const std::vector<Part>& parts);
  // The least speed, within a hundredth, with which it is; `most` is known to do.
  double least(std::size_t task, std::vector<Part> parts, std::size_t which, double most);
  Refusal say(std::size_t task, const std::vector<Part>& parts, std::uint32_t blocks) const;
  std::optional<Refusal> with_more_time(std::size_t task);

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const Demands& demands_;
  InTime& now_;
  LetIn& steps_;
  std::map<std::uint32_t, Refusal> known_;  // by kind
};

}  // namespace tideline::fleet
