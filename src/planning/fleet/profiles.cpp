#include "planning/fleet/profiles.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "planning/choose/profile_file.h"
#include "planning/cost/workers.h"
#include "planning/fleet/all_cores.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/plan/image_cuts.h"
#include "planning/profile/variant_profiles.h"

namespace tideline::fleet {
namespace {

Error asked(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

Status check_one(const FleetModel& model, const Profile& profile) {
  if (profile.blocks.empty() || profile.cuts.size() != profile.blocks.size() + 1 || profile.cuts.front().bytes == 0)
    return asked(fmt::format("the profile of model '{}' has no blocks or no input bytes", model.name));
  if (profile.blocks.size() > limits::kInstanceLayersMax)
    return asked(
        fmt::format("model '{}' has {} blocks; at most {}", model.name, profile.blocks.size(), limits::kInstanceLayersMax));
  return {};
}

// Empty: none.
const std::string& profile_file(const FleetModel& model, const Node& node) {
  const auto own = model.profiles.find(node.name);
  return own != model.profiles.end() ? own->second : model.profile;
}

}  // namespace

Status check_profiles(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  const FleetModel& model = fleet.models[task.model];
  for (std::size_t i = 0; i < task.sources.size(); ++i) {
    const std::vector<SitePath> paths = paths_of(fleet, task, i);
    if (paths.empty())
      return Error{ErrorCode::kInfeasible, fmt::format("task '{}' has no working link from '{}' to a node that can run it",
                                                       task.name, fleet.cluster.nodes[task.sources[i].node].name)};
    // The first path must be measured and the others are optional. After a failure, any measured one will do.
    if (!fleet.down.empty() && !measured_paths_of(fleet, profiles, task, i).empty()) continue;
    const SitePath& way = paths.front();
    for (const std::size_t node : {way.gateway_computes ? way.gateway : way.cloud, way.cloud}) {
      const Profile* profile = profiles.of[task.model][node];
      const std::string& name = fleet.cluster.nodes[node].name;
      if (profile == nullptr)
        return asked(
            fmt::format("no profile of model '{0}' for node '{1}', which task '{2}' needs: measure one there with "
                        "`tideline profile {3} --out FILE` and write profiles: {{{1}: FILE}}, or profiles: FILE for all "
                        "nodes of one speed",
                        model.name, name, task.name, model.file));
      if (is_image_codec(task.codec) && profile->blocks.front().name != to_string(InputStep::kDecode))
        return asked(fmt::format("task '{}' uses the codec {}, which encodes images, but model '{}' has no input section",
                                 task.name, task.codec, model.name));
      if (task.codec != "raw" && codec_profile(*profile, task.codec) == nullptr)
        return asked(
            fmt::format("the profile of model '{}' for node '{}' has no data for codec '{}', which task '{}' uses: measure it "
                        "with `tideline profile {} --codecs {}`",
                        model.name, name, task.codec, task.name, model.file, task.codec));
    }
  }
  return {};
}

Status check_profiles(const Fleet& fleet, const FleetProfiles& profiles) {
  for (const FleetTask& task : fleet.tasks) TIDELINE_CHECK_OK(check_profiles(fleet, profiles, task));
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const Profile* first = nullptr;
    for (const Profile* profile : profiles.of[m]) {
      if (profile == nullptr) continue;
      TIDELINE_CHECK_OK(check_one(fleet.models[m], *profile));
      if (first == nullptr) first = profile;
      if (profile->model_sha256 != first->model_sha256 || profile->chain_sha256 != first->chain_sha256 ||
          profile->blocks.size() != first->blocks.size())
        return asked(
            fmt::format("the profiles of model '{}' are of different models, or cut differently: measure them again from "
                        "one file",
                        fleet.models[m].name));
    }
  }
  return {};
}

int workers_of(const Fleet& fleet, const FleetProfiles& profiles, std::size_t node) {
  std::optional<int> reported;
  for (const std::vector<const Profile*>& of_model : profiles.of) {
    const Profile* profile = node < of_model.size() ? of_model[node] : nullptr;
    if (profile != nullptr && profile->workers) reported = std::min(*profile->workers, reported.value_or(*profile->workers));
  }
  return tideline::workers_of(fleet.cluster.nodes[node], reported);
}

Result<FleetProfiles> load_profiles(const Fleet& fleet) {
  FleetProfiles profiles;
  std::map<std::string, const Profile*> read;
  const auto load = [&](const std::string& file) -> Result<const Profile*> {
    if (const auto known = read.find(file); known != read.end()) return known->second;
    TIDELINE_TRY(Profile profile, read_profile_file(file));
    profiles.owned.push_back(std::make_unique<Profile>(std::move(profile)));
    return read[file] = profiles.owned.back().get();
  };
  for (const FleetModel& model : fleet.models) {
    std::vector<const Profile*>& of = profiles.of.emplace_back(fleet.cluster.nodes.size());
    for (std::size_t node = 0; node < of.size(); ++node) {
      const std::string& file = profile_file(model, fleet.cluster.nodes[node]);
      if (file.empty()) continue;
      TIDELINE_TRY(of[node], load(file));
      // A file that the fleet names holds the model's variants too. Those that nodes have measured are of one file each.
      if (model.variant.empty() || file != profile_file(fleet.models[model.full_model], fleet.cluster.nodes[node])) continue;
      of[node] = variant_profile(*of[node], model.variant);
      const auto may_run_it = [&](const FleetTask& task) { return may_run_model(fleet, task, profiles.of.size() - 1); };
      if (of[node] == nullptr && std::ranges::any_of(fleet.tasks, may_run_it))
        return asked(fmt::format("{} has no data for the variant '{}': measure it again with `tideline profile {} --config {}`",
                                 file, model.variant, fleet.models[model.full_model].file, model.config));
    }
    for (std::size_t node = 0; node < of.size(); ++node) {
      if (of[node] == nullptr || !of[node]->speeds) continue;
      // Equal nodes keep sharing one profile.
      Profile planned = as_planned(fleet, node, *of[node]);
      const auto same = std::ranges::find_if(profiles.owned, [&](const auto& known) { return *known == planned; });
      of[node] =
          (same != profiles.owned.end() ? *same : profiles.owned.emplace_back(std::make_shared<Profile>(std::move(planned))))
              .get();
    }
  }
  TIDELINE_CHECK_OK(check_profiles(fleet, profiles));
  return profiles;
}

}  // namespace tideline::fleet
