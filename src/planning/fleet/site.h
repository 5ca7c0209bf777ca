// A fleet as an instance of the scheduling problem (planning/schedule/instance.h), and back. Pure functions; thread-safe.
//
// Servers are the gateways, in the order of the cluster's nodes: the bandwidth of their uplink, and a processor of 1000
// milliseconds per second, so that work is in milliseconds of that gateway and not in GFLOP. A request of a task carries the
// model's whole input, at any of its gateways; with several, each has room for the task's full rate. The cloud works 1000
// milliseconds per second too.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/cost/cost.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/task_routes.h"
#include "planning/plan/plan.h"
#include "planning/schedule/instance.h"

namespace tideline::fleet {

inline constexpr double kMsPerSecond = 1000;

struct SiteInstance {
  schedule::Instance instance;
  std::vector<std::size_t> gateways;        // by server: its node
  std::vector<std::size_t> uplinks;         // by server: its link
  std::vector<std::uint32_t> first_blocks;  // by task: blocks that its model's first layer stands for
  // Of the model, for so many layers of the instance.
  std::uint32_t blocks_of(std::size_t task, std::uint32_t layers) const {
    return layers == 0 ? 0 : first_blocks[task] + layers - 1;
  }
};

// Of the default paths (site_path_of()). kInvalidArgument for a task that has none or is pinned, and the errors of check_alone().
Result<SiteInstance> site_instance(const Fleet& fleet, const FleetProfiles& profiles);
// The same also where a task could not even run alone, or with a power budget, which it leaves out.
Result<SiteInstance> unchecked_site_instance(const Fleet& fleet, const FleetProfiles& profiles);

// Milliseconds of a node's engine for blocks first .. last - 1 of a task's model; 0 for none.
double run_ms(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::size_t node, std::uint32_t first,
              std::uint32_t last);
// How the pictures of a task travel before a node decodes them: as its camera's own video (core/codec/video.h) where that may be
// and is not much larger, else as JPEGs or pixels, which is "raw".
struct PictureForm {
  std::string codec = "raw";
  double bytes = 0;  // of one request
};
PictureForm picture_form(const FleetTask& task, const Profile& profile);
// Bytes of one request of the task as video; 0: it has none, or a node reads the camera and must decode it for gates or sinks.
double video_bytes(const FleetTask& task);
// How what a task's first blocks leave crosses to the cloud: in the task's codec where the gateway's profile says that it is
// smaller then and that the answer keeps to the task's tolerance; otherwise, and for the input, as it is.
struct Crossing {
  std::string codec = "raw";
  double bytes = 0;
  double encode_ms = 0;  // of the gateway
  double decode_ms = 0;  // of the cloud
};
Crossing crossing_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const SitePath& way,
                     std::uint32_t blocks);
// The plan of a task's requests on a route. REQUIRES: the route is valid, as for the next two.
Plan plan_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route);
// What such a request takes alone on the site: planning/cost/cost.h. kInfeasible when its blocks do not fit their nodes.
// The nodes of its bill are the source, the gateway and the server, each once.
Result<Estimate> estimate_alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route);
Result<Millis> alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route);
// The block whose output crosses, "the input", or "the output" when nothing goes to the cloud.
std::string cut_name(const Profile& profile, std::uint32_t blocks);

}  // namespace tideline::fleet
