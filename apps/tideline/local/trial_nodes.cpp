#include "trial_nodes.h"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "node/streams/cameras_file.h"
#include "options/model_options.h"

namespace tideline::app {
namespace {

// Checks that the nodes will have the cameras of all tasks, and returns whether they read any over the network.
Result<bool> reads_network_cameras(const fleet::Fleet& fleet, const fleet::FleetPlan& plan, const std::string& file) {
  streams::NamedCameras cameras;
  if (!file.empty()) {
    TIDELINE_TRY(cameras, streams::load_cameras(file));
  }
  bool is_on_network = false;
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const fleet::FleetTask& task = fleet.tasks[j];
    if (task.frames.kind != fleet::FrameOrigin::Kind::kCamera || (file.empty() && !plan.tasks[j].admitted)) continue;
    if (file.empty())
      return Error{ErrorCode::kUnsupported,
                   fmt::format("task '{}' uses a node's camera: give the local nodes a camera file with --cameras "
                               "cameras.yaml",
                               task.name)};
    const auto found = cameras.find(task.frames.text);
    if (found == cameras.end()) {
      std::vector<std::string_view> names;
      for (const auto& [name, settings] : cameras) names.push_back(name);
      return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}': {} has no camera '{}'{}", task.name, printable(file, 400),
                                                            task.frames.text, instead_of(task.frames.text, names))};
    }
    // Also an address that only the environment completes may be a URL.
    const camera::AddressKind kind = camera::address_kind(found->second.address);
    is_on_network = is_on_network || (kind != camera::AddressKind::kFile && kind != camera::AddressKind::kDevice);
  }
  return is_on_network;
}

}  // namespace

Result<LocalOptions> trial_node_options(const Context& context, const fleet::Fleet& fleet, const fleet::FleetPlan& plan,
                                        const TrialNodeArguments& arguments, const std::string& folder) {
  TIDELINE_TRY(const bool has_network_cameras, reads_network_cameras(fleet, plan, arguments.cameras));
  LocalOptions options{.store_folder = folder + "/segments",
                       .log_folder = arguments.logs.empty() ? folder + "/logs" : arguments.logs,
                       .cameras = arguments.cameras,
                       .sinks = arguments.sinks};
  std::size_t sources = 0;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::FleetTask& task = fleet.tasks[j];
    if (!plan.tasks[j].admitted) continue;
    sources += task.sources.size();
    if (task.parties && !options.dealer.empty() && options.dealer != task.parties->dealer)
      return Error{ErrorCode::kUnsupported, "`local fleet` starts one dealer, and the tasks name several"};
    if (task.parties) options.dealer = task.parties->dealer;
    if (!task.node_sinks.empty() && arguments.sinks.empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}' publishes to a node's sink: give the local nodes a sink file with --sinks "
                               "sinks.yaml",
                               task.name)};
  }
  // Of every source whose requests go on to the cloud there are three connections from its gateway, all from one address.
  options.connections = limits::kNodeConnectionsMax + 4 * std::min(sources, limits::kCoordinatedTasksMax);
  options.emulation = emulation_of(arguments.links);
  if ((has_network_cameras || !arguments.sinks.empty()) && options.emulation != LinkEmulation::kNone) {
    if (options.emulation == LinkEmulation::kNamespaces)
      print_note(context, "using --links transport: a node in a network namespace cannot reach network cameras or sinks");
    options.emulation = LinkEmulation::kTransport;
  }
  if (!options.dealer.empty() && options.emulation != LinkEmulation::kNone) {
    print_note(context, "using --links transport, which does not shape the source's links of a task with `private`");
    options.emulation = LinkEmulation::kTransport;
  }
  return options;
}

}  // namespace tideline::app
