#include "control/trial/stretched.h"

namespace tideline::fleet {

Fleet stretched(Fleet fleet, double factor) {
  for (Node& node : fleet.cluster.nodes) node.slowdown *= factor;
  for (Link& link : fleet.cluster.links) {
    link.bytes_per_s /= factor;
    link.back_bytes_per_s /= factor;
    link.rtt *= factor;
  }
  for (FleetTask& task : fleet.tasks) {
    task.rate_hz /= factor;
    task.frames.video_bytes_per_s /= factor;
    task.deadline *= factor;
    task.devices_take *= factor;
  }
  return fleet;
}

}  // namespace tideline::fleet
