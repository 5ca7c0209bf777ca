#include "plan_group.h"

#include <algorithm>
#include <filesystem>
#include <vector>

#include <fmt/format.h>

#include "control/api/site_profiles.h"
#include "control/coordinator/fleet_groups.h"
#include "models/load/multi_view.h"
#include "models/load/sample_picture.h"
#include "planning/choose/profile_file.h"

namespace tideline::app {
namespace {

// Of a node that cannot be asked this host's, as everywhere in `plan`.
Result<Profile> profile_at(const std::string& found, const Cluster& cluster, std::size_t node, const LoadedModel& loaded,
                           const SiteProfileOptions& options, const Control& control) {
  std::string file = found;
  if (file.empty()) {
    TIDELINE_TRY(const std::vector<SiteProfile> here, local_profiles(cluster, {node}, loaded, options, control));
    if (here.front().error) return *here.front().error;
    file = here.front().file;
  }
  return read_profile_file(file);
}

}  // namespace

Result<std::optional<GroupInPlan>> find_group(const Context& context, PlanInputArguments& arguments, const Cluster& cluster,
                                              const std::string& cluster_file) {
  if (cluster_file.empty() || cluster_file == "-" || !is_multi_view(arguments.model.model)) return std::optional<GroupInPlan>();
  const SiteProfileOptions options{
      .folder = profiles_folder(cluster_file), .time = Millis{arguments.profile_seconds * 1e3}, .codecs = {}};
  fleet::FleetModel model{.name = std::filesystem::path(arguments.model.model).stem().string(),
                          .file = arguments.model.model,
                          .config = arguments.model.config};
  TIDELINE_TRY(const fleet::FleetGroup group, fleet::take_group_apart(model, options.folder, StepBar(context).control()));
  PlanInputArguments device = arguments;
  device.model = group.device;
  TIDELINE_TRY(const LoadedModel loaded, group.model->input ? load_camera_model(device.model, StepBar(context).control())
                                                            : load_model(device.model, StepBar(context).control()));
  std::vector<std::size_t> nodes;
  std::vector<const Link*> links;
  for (const Link& link : cluster.links)
    if (link.from == cluster.source && cluster.nodes[static_cast<std::size_t>(link.to)].tier == Tier::kDevice) {
      nodes.push_back(static_cast<std::size_t>(link.to));
      links.push_back(&link);
    }
  GroupInPlan seen{.devices = group.model->devices.size(), .slowest = {}};
  if (nodes.size() < seen.devices)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the model is built for {} devices, but the source '{}' has links to {} nodes of tier device",
                             seen.devices, cluster.nodes[static_cast<std::size_t>(cluster.source)].name, nodes.size())};
  std::vector<std::string> found(nodes.size());
  if (arguments.find_profiles) {
    TIDELINE_TRY(found, arguments.find_profiles(cluster, nodes, device, loaded, StepBar(context).control()));
  }
  const GroupDevice& part = group.model->parts.devices.front();
  const auto bytes_of = [](const TensorSpec& spec) {
    const auto bytes = byte_size(spec.dtype, spec.shape);
    return bytes ? static_cast<double>(*bytes) : 0;
  };
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    TIDELINE_TRY(const Profile profile, profile_at(found[i], cluster, nodes[i], loaded, options, StepBar(context).control()));
    const Node& node = cluster.nodes[nodes[i]];
    const Millis busy = node.slowdown * segment_time(profile, 0, static_cast<std::uint32_t>(profile.blocks.size()) - 1);
    const auto back = [&](const TensorSpec& spec) {
      return links[i]->rtt + Millis(1e3 * bytes_of(spec) / links[i]->back_bytes_per_s);
    };
    if (busy > seen.slowest_takes) {
      seen.slowest = node.name;
      seen.slowest_takes = busy;
    }
    seen.scores_after = std::max(seen.scores_after, busy + back(part.scores));
    seen.features_take = std::max(seen.features_take, back(part.bits));
  }
  arguments.model = {.model = model.file, .config = model.config};
  return std::optional(seen);
}

std::string GroupInPlan::text(const PlanAnswer& answer) const {
  return fmt::format(
      "multi-view model with {} devices; this plan covers the upstream part. The device part takes up to {} (on {}), so the "
      "first exit responds after about {} and the upstream part after about {}",
      devices, format_millis(slowest_takes), slowest, format_millis(scores_after),
      format_millis(scores_after + features_take + answer.estimate.latency));
}

}  // namespace tideline::app
