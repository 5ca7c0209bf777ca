// Ending: tells when the fleet of `watch` has ended with its files. Not thread-safe.
#pragma once

#include "control/coordinator/fleet_view.h"
#include "runtime/sinks/last_deliveries.h"

namespace tideline::watch {

class Ending {
 public:
  // `is_lasting`: a file that cannot be read does not end the other sources.
  Ending(bool is_lasting, SteadyTime now) : is_lasting_(is_lasting), last_active_(now) {}

  // kDisconnected for a file that has given no frame.
  Result<bool> has_ended(const fleet::FleetView& view, SteadyTime now);

 private:
  bool is_lasting_;
  SteadyTime last_active_;
  answers::LastDeliveries deliveries_;
};

}  // namespace tideline::watch
