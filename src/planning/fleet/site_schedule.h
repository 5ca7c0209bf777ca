// A site's instance with what each task was given on it, and what those lack that were given nothing. Values; thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site.h"
#include "planning/schedule/extended/extended.h"

namespace tideline::fleet {

// A scheduled instance: what each task was given, in the paper's units.
struct SiteSchedule {
  static constexpr std::uint32_t kNoChoice = 0xffffffff;
  std::vector<schedule::Grant> grants;
  std::vector<std::vector<schedule::Grant>> choices;  // all that would do, if there were room
  std::vector<std::uint32_t> choices_of;              // by task: which of them; kNoChoice: nothing would
  schedule::Multipliers multipliers;
  double upper_bound = 0;
};

// The fewest of what is free that a task lacks, over all of its choices; empty when it has none.
struct Shortage {
  std::vector<FleetNeed> needs;
  std::uint32_t blocks = 0;
};
class Shortages {
 public:
  // The references must outlive it.
  Shortages(const Fleet& fleet, const SiteInstance& site, const SiteSchedule& schedule);
  Shortage of(std::size_t task) const;

 private:
  // Calls add(is_link, server, needed) for all that a task with this grant would need.
  template <class Add>
  void each_need(std::size_t task, const schedule::Grant& grant, const Add& add) const;

  const Fleet& fleet_;
  const SiteInstance& site_;
  const SiteSchedule& schedule_;
  // What is free, by server: Mbit/s, milliseconds per second.
  std::vector<double> mbit_s_, work_;
};

std::string link_name(const Cluster& cluster, std::size_t link);
// What `needs` says in one sentence.
std::string why_refused(const std::vector<FleetNeed>& needs, const std::string& cut);

}  // namespace tideline::fleet
