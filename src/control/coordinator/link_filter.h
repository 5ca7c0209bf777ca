// LinkFilter: makes samples of a link's speed from single measurements. The fleet's own traffic and a busy host can only make a
// measurement worse than the link is, so a sample is among the best of the latest ones. It has no clock. Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "runtime/adapt/conditions.h"

namespace tideline::fleet {

class LinkFilter {
 public:
  // `memory`: for how long a measurement or an upload counts.
  explicit LinkFilter(Millis memory) : memory_(memory) {}

  // Echoes get only what an upload leaves, so they count as bounds unless requests measure the link too.
  void note_upload(Millis now, std::uint32_t link) { uploaded_[link] = now; }
  // Nothing for a bound that does not improve on `estimate`. REQUIRES: a bandwidth or a round trip.
  std::optional<adapt::Sample> add(Millis now, adapt::Sample measured, const adapt::LinkCondition& estimate);

 private:
  struct Measurement {
    Millis at{0};
    double value = 0;
    bool is_bound = false;
  };

  const Millis memory_;
  std::map<std::pair<adapt::Sample::Kind, std::uint32_t>, std::deque<Measurement>> latest_;
  std::map<std::uint32_t, Millis> uploaded_;
};

}  // namespace tideline::fleet
