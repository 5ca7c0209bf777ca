#include "control/coordinator/scaled_profiles.h"

#include <algorithm>

#include "control/api/profile_cache.h"
#include "core/base/device.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "planning/choose/profile_file.h"

namespace tideline::fleet {
namespace {

// No node reports it, so the cache never takes an estimate for that node's measurement.
constexpr const char* kNoMachine = "00000000";

// `file`: the variant's profile on the node `from`.
std::optional<Profile> scale_to_node(const std::string& file, const FleetModel& original, const Node& from, const Node& to) {
  if (!original.profiles.contains(from.name) || !original.profiles.contains(to.name)) return std::nullopt;
  const auto variant = read_profile_file(file);
  const auto here = read_profile_file(original.profiles.at(from.name)), there = read_profile_file(original.profiles.at(to.name));
  if (!variant || !here || !there || device_of_engine(here->engine) != device_of_engine(there->engine) ||
      std::min(here->whole, there->whole) <= Millis(0))
    return std::nullopt;
  Profile profile = scaled(*variant, there->whole / here->whole);
  profile.host = there->host;
  profile.threads = there->threads;
  profile.workers = there->workers;
  profile.speeds = there->speeds;
  profile.power = there->power;
  profile.whole_wall = {};
  return profile;
}

}  // namespace

void scale_deferred_profiles(const Fleet& fleet, std::size_t model, const LoadedModel& loaded,
                             const std::vector<std::size_t>& nodes, std::vector<SiteProfile>& found) {
  const FleetModel& variant = fleet.models[model];
  const auto measured = std::ranges::find_if(found, [](const SiteProfile& each) { return !each.error; });
  if (!variant.is_fitted || !variant.variant.starts_with(std::string("bottleneck") + kSceneSeparator) || measured == found.end())
    return;
  const Node& from = fleet.cluster.nodes[nodes[static_cast<std::size_t>(measured - found.begin())]];
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!found[i].is_deferred) continue;
    const Node& to = fleet.cluster.nodes[nodes[i]];
    const std::optional<Profile> profile = scale_to_node(measured->file, fleet.models[variant.full_model], from, to);
    if (!profile) continue;
    if (const auto entry = ProfileCache(profiles_folder(fleet.cluster_file), loaded, to.name, {}).store(kNoMachine, *profile))
      found[i] = {.file = entry->file,
                  .note = "the times of " + variant.name + " on node '" + to.name + "' are scaled from the original's",
                  .error = {}};
  }
}

}  // namespace tideline::fleet
