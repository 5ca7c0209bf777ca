#include "control/watch/stored_site.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/endpoints/camera_address.h"
#include "core/platform/files.h"
#include "core/platform/stored_variables.h"
#include "planning/fleet/fleet_loader.h"

namespace tideline::watch {
namespace {

std::string place_of_task(const fleet::FleetTask& task) {
  if (task.frames.kind == fleet::FrameOrigin::Kind::kReadings) return place_of(task.frames.readings);
  return task.frames.kind == fleet::FrameOrigin::Kind::kAddress ? place_of(task.frames.text) : "";
}

// camera1 is followed by camera2, and clip by clip_2.
std::string free_task_name(const std::string& wanted, const std::set<std::string>& taken) {
  const std::string stem = wanted.substr(0, wanted.find_last_not_of("0123456789") + 1);
  const bool is_numbered = stem == "camera" || stem == "sensor" || stem == "microphone";
  std::string name = wanted;
  for (std::size_t number = 2; taken.contains(name); ++number)
    name = is_numbered ? fmt::format("{}{}", stem, number) : fmt::format("{}_{}", wanted, number);
  return name;
}

}  // namespace

InputKind input_kind(const fleet::FleetModel& model) {
  if (model.features.has(Feature::kSound)) return InputKind::kSound;
  return model.features.has(Feature::kSeries) ? InputKind::kReadings : InputKind::kImages;
}

std::string origin_key(const std::string& model_entry) { return model_entry == "model" ? model_entry : "model " + model_entry; }

Result<StoredSite> StoredSite::open(const site::FolderEdit& edit) {
  const std::string& folder = edit.folder();
  StoredSite stored{.folder = folder};
  const std::string file = site::path_in(folder, site::kFleetFile);
  TIDELINE_TRY(stored.settings, site::read_settings(edit.view()));
  TIDELINE_TRY(stored.secrets, site::read_secrets(edit.view()));
  TIDELINE_TRY(stored.text, read_file(edit.staged(file), limits::kYamlFileBytesMax));
  TIDELINE_TRY(stored.fleet, fleet::load_partial_fleet(file, [&](const std::string& path) { return edit.staged(path); }));
  if (stored.fleet.models.empty()) return Error{ErrorCode::kInvalidArgument, file + ": expected at least one model"};
  store_variables(stored.secrets);
  return stored;
}

const fleet::FleetTask* StoredSite::task(const std::string& name) const {
  const auto found = std::ranges::find(fleet.tasks, name, &fleet::FleetTask::name);
  return found == fleet.tasks.end() ? nullptr : &*found;
}

Result<std::vector<std::string>> StoredSite::name_sources(const std::vector<std::string>& words,
                                                          std::vector<std::string>& named_tasks) const {
  std::vector<std::string> sources;
  std::set<std::string> claimed, taken;
  for (const std::string& word : words) {
    (task(word) != nullptr && !is_source(word) ? named_tasks : sources).push_back(word);
    claimed.insert(split_name(word).first);
  }
  taken = claimed;
  for (const fleet::FleetTask& each : fleet.tasks) taken.insert(each.name);
  TIDELINE_TRY(const Site parsed, site_of(sources, {}));
  for (std::size_t i = 0; i < sources.size(); ++i) {
    if (!split_name(sources[i]).first.empty()) continue;
    const Source& source = parsed.sources[i];
    const auto reader = std::ranges::find_if(fleet.tasks, [&](const fleet::FleetTask& each) {
      return !claimed.contains(each.name) && place_of_task(each) == source.place;
    });
    const std::string name = reader == fleet.tasks.end() ? free_task_name(source.task, taken) : reader->name;
    claimed.insert(name);
    taken.insert(name);
    sources[i] = fmt::format("{}={}", name, sources[i]);
  }
  return sources;
}

std::optional<std::size_t> StoredSite::model_named(const std::string& name, const std::string& file) const {
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const fleet::FleetModel& model = fleet.models[m];
    if (!model.variant.empty()) continue;
    const auto origin = settings.origins.find(origin_key(model.name));
    std::error_code ignored;
    if (model.file == file || std::filesystem::equivalent(model.file, file, ignored) ||
        (origin == settings.origins.end() ? std::filesystem::path(model.file).filename().string() : origin->second) == name)
      return m;
  }
  return std::nullopt;
}

std::optional<std::size_t> StoredSite::model_for(const Site& site) const {
  if (!site.model.empty()) return model_named(site.model_name, site.model);
  if (!site.named_tasks.empty()) return task(site.named_tasks.front())->model;
  const auto first_for = [&](InputKind kind) -> std::optional<std::size_t> {
    for (const fleet::FleetTask& each : fleet.tasks)
      if (each.frames.kind != fleet::FrameOrigin::Kind::kCrops && input_kind(fleet.models[each.model]) == kind) return each.model;
    // The last model outlasts its tasks.
    if (fleet.tasks.empty() && !fleet.models.empty() && input_kind(fleet.models.front()) == kind) return 0;
    return std::nullopt;
  };
  if (site.sources.empty()) return first_for(InputKind::kImages).value_or(fleet.tasks.empty() ? 0 : fleet.tasks.front().model);
  for (const Source& source : site.sources)
    if (const fleet::FleetTask* const known = task(source.task)) return known->model;
  const Source& source = site.sources.front();
  if (source.has_readings) return first_for(InputKind::kReadings);
  // A camera has sound too.
  const auto for_images = camera::is_sound_only(source.address) ? std::nullopt : first_for(InputKind::kImages);
  return for_images ? for_images : first_for(InputKind::kSound);
}

}  // namespace tideline::watch
