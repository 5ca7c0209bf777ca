#include "control/watch/previous_model.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <set>
#include <span>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/site/yaml_lists.h"
#include "control/watch/fleet_text.h"
#include "control/watch/site_import.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/series/kept_readings.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/autoconfig/reading.h"
#include "models/load/configured.h"
#include "models/model/hub_origin.h"

namespace tideline::watch {
namespace {

constexpr const char* kPreviousRecord = "previous/version.json";

std::string previous_copy_of(const std::string& name) { return "previous/files/" + name; }

struct PreviousModel {
  std::string entry;  // under `models`, that has replaced it
  std::string name;   // by which it was given; may be empty
  std::string file;   // these two as the fleet file had them
  std::string config;
  site::Texts files = {};  // within the site, each with its entry in Settings::origins or an empty text
};

bool is_within_site(const std::string& name) {
  const std::filesystem::path path(name);
  return !name.empty() && path.is_relative() && path == path.lexically_normal() && *path.begin() != "..";
}

Result<PreviousModel> read_previous(const std::string& folder) {
  const std::string path = site::path_in(folder, kPreviousRecord);
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, path));
  const Error damaged{ErrorCode::kInvalidArgument, printable(path, 400) + " is damaged, or of a later release"};
  try {
    PreviousModel previous{json.at("entry"), json.at("name"), json.at("file"), json.at("config"), json.at("files")};
    const auto is_usable = [](const auto& file) { return is_within_site(file.first); };
    if (json.at("version") != 1 || !std::ranges::all_of(previous.files, is_usable)) return damaged;
    return previous;
  } catch (const nlohmann::json::exception&) {
    return damaged;
  }
}

std::vector<std::string> files_of(const fleet::FleetModel& model) {
  std::vector<std::string> files = files_of_model(model.file, model.config);
  files.push_back(hub_origin_file(model.file));
  files.push_back(std::filesystem::path(model.file).replace_extension(series::kKeptReadingsExtension));
  std::erase_if(files, [ignored = std::error_code()](const std::string& file) mutable {
    return !std::filesystem::is_regular_file(file, ignored);
  });
  return files;
}

std::set<std::string> names_in_site(const site::FolderEdit& edit, const fleet::FleetModel& model) {
  std::set<std::string> names;
  for (const std::string& file : files_of(model))
    if (const auto name = edit.name_of(file)) names.insert(*name);
  return names;
}

std::vector<std::string> contents_of(const fleet::FleetModel& model) {
  std::vector<std::string> contents = files_of_model(model.file, model.config);
  std::ranges::transform(contents, contents.begin(), file_fingerprint);
  return contents;
}

Status keep_as_previous(site::FolderEdit& edit, const StoredSite& stored, const fleet::FleetModel& model,
                        const std::string& successor) {
  const FleetText text(stored.text, "");
  const auto index = text.find("models", model.name);
  if (!index) return {};
  const Keys keys = text.entries("models")[*index];
  PreviousModel previous{successor, value_of(stored.settings.origins, origin_key(model.name)), text_of(keys, "file"),
                         text_of(keys, "config")};
  for (const std::string& name : names_in_site(edit, model)) {
    previous.files[name] = value_of(stored.settings.origins, name);
    TIDELINE_CHECK_OK(edit.copy(previous_copy_of(name), site::path_in(stored.folder, name)));
  }
  if (const auto earlier = read_previous(stored.folder))
    for (const auto& [name, origin] : earlier->files)
      if (!previous.files.contains(name)) TIDELINE_CHECK_OK(edit.remove(previous_copy_of(name)));
  const nlohmann::ordered_json record{{"version", 1},          {"entry", previous.entry},   {"name", previous.name},
                                      {"file", previous.file}, {"config", previous.config}, {"files", previous.files}};
  return edit.write(kPreviousRecord, record.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n");
}

std::vector<std::string> names_stated_by(const std::string& model) {
  const auto outline = read_outline(model);
  return outline ? stated_by(*outline, read_hub_files(model)).labels : std::vector<std::string>();
}

// Only in a model.yaml that the edit leaves as it was.
Status remove_repeated_labels(site::FolderEdit& edit, const fleet::FleetModel& before, const fleet::FleetModel& after) {
  const std::optional<std::string> name = edit.name_of(before.config);
  const auto configured = configure({.config = before.config});
  if (!name || !configured || !configured->lists_labels || file_fingerprint(after.config) != file_fingerprint(before.config) ||
      edit.name_of(after.config) != name || configured->output->labels != names_stated_by(before.file))
    return {};
  const std::vector<std::string> names = names_stated_by(after.file);
  if (names.empty() || names == configured->output->labels) return {};
  TIDELINE_TRY(const std::string text, edit_yaml(configured->text, before.config, {"output", "labels"}, std::nullopt));
  return edit.write(*name, text);
}

Status restore_files(site::FolderEdit& edit, const StoredSite& stored, const fleet::FleetModel& successor,
                     const PreviousModel& previous, site::Settings& settings) {
  std::set<std::string> of_others;
  for (const fleet::FleetModel& model : stored.fleet.models)
    if (model.variant.empty() && &model != &successor) of_others.merge(names_in_site(edit, model));
  for (const std::string& name : names_in_site(edit, successor)) {
    if (previous.files.contains(name) || of_others.contains(name)) continue;
    TIDELINE_CHECK_OK(edit.remove(name));
    settings.origins.erase(name);
  }
  for (const auto& [name, origin] : previous.files) {
    const std::string copy = site::path_in(stored.folder, previous_copy_of(name));
    if (of_others.contains(name) && file_fingerprint(copy) != file_fingerprint(site::path_in(stored.folder, name)))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--previous: another model uses {}, which has changed since; copy {} by hand",
                               printable(name, 400), printable(copy, 400))};
    TIDELINE_CHECK_OK(edit.copy(name, copy));
    if (!origin.empty()) settings.origins[name] = origin;
  }
  return {};
}

}  // namespace

std::optional<std::size_t> retrained_model_of(const StoredSite& stored, const Site& site) {
  std::set<std::string> named(site.named_tasks.begin(), site.named_tasks.end());
  for (const Source& source : site.sources) named.insert(source.task);
  const auto outline = read_outline(site.model);
  std::set<std::size_t> models;
  for (const fleet::FleetTask& task : stored.fleet.tasks)
    if (task.frames.kind != fleet::FrameOrigin::Kind::kCrops && (named.empty() || named.contains(task.name)))
      models.insert(task.model);
  std::erase_if(models, [&](std::size_t model) {
    const auto own = read_outline(stored.fleet.models[model].file);
    return !outline || !own || own->ops != outline->ops || stored.fleet.models[model].config.empty();
  });
  return models.size() == 1 ? std::optional(*models.begin()) : std::nullopt;
}

Status check_settings_fit(const fleet::FleetModel& stored, const std::string& model, const CancelToken& cancel) {
  const auto before = read_outline(stored.file), after = read_outline(model);
  if (!before || !after || before->ops == after->ops) return {};
  const auto kept = configure({.model = model, .config = stored.config});
  if (!kept || !kept->section) return {};
  const auto reading = read_a_model(model, {.photo = stored.input, .shapes = {}}, cancel);
  if (!reading || !reading->config.input || reading->guesses_normalisation) return {};
  const InputSection &needed = *reading->config.input, &own = *kept->section;
  const auto is_near = [](float one, float other) { return std::abs(one - other) < 1e-3F; };
  const auto are_near = [&](const auto& one, const auto& other) {
    return std::ranges::equal(std::span(one).first(own.channel_count()), std::span(other).first(own.channel_count()), is_near);
  };
  if (needed.channels == own.channels && are_near(needed.mean, own.mean) && are_near(needed.std, own.std)) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{0} has another graph than the site's model, and needs another normalisation than {1}: run `tideline "
                           "init {0}`, carry your settings over to its file, and repeat this command",
                           printable(model, 400), printable(stored.config, 400))};
}

Status retire_replaced_model(site::FolderEdit& edit, const StoredSite& stored) {
  if (!edit.has_changes()) return {};
  TIDELINE_TRY(const StoredSite staged, StoredSite::open(edit));
  std::set<std::size_t> seen;
  bool is_kept = false;
  for (const fleet::FleetTask& task : stored.fleet.tasks) {
    const fleet::FleetTask* const next = staged.task(task.name);
    if (next == nullptr || !seen.insert(next->model).second) continue;
    const fleet::FleetModel &before = stored.fleet.models[task.model], &after = staged.fleet.models[next->model];
    if (contents_of(before) == contents_of(after)) continue;
    if (!std::exchange(is_kept, true)) TIDELINE_CHECK_OK(keep_as_previous(edit, stored, before, after.name));
    TIDELINE_CHECK_OK(remove_repeated_labels(edit, before, after));
  }
  return {};
}

Result<EditedSite> restore_previous_model(site::FolderEdit& edit, const StoredSite& stored) {
  if (!site::has(stored.folder, kPreviousRecord))
    return Error{ErrorCode::kInvalidArgument, "--previous: no model of this site has been replaced yet"};
  TIDELINE_TRY(const PreviousModel previous, read_previous(stored.folder));
  FleetText text(stored.text, site::path_in(stored.folder, site::kFleetFile));
  const auto index = text.find("models", previous.entry);
  const auto successor = std::ranges::find(stored.fleet.models, previous.entry, &fleet::FleetModel::name);
  if (!index || successor == stored.fleet.models.end())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--previous: the site no longer has the model '{}', which had replaced {}",
                             printable(previous.entry), printable(previous.file, 400))};
  site::Settings settings = stored.settings;
  TIDELINE_CHECK_OK(keep_as_previous(edit, stored, *successor, previous.entry));
  TIDELINE_CHECK_OK(restore_files(edit, stored, *successor, previous, settings));
  for (const auto& [key, path] : {std::pair{"file", &previous.file}, {"config", &previous.config}})
    TIDELINE_CHECK_OK(text.set("models", *index, {key}, path->empty() ? std::nullopt : std::optional(site::yaml_string(*path))));
  settings.origins.erase(origin_key(previous.entry));
  if (!previous.name.empty()) settings.origins[origin_key(previous.entry)] = previous.name;
  TIDELINE_CHECK_OK(edit.write(site::kFleetFile, text.text()));
  TIDELINE_CHECK_OK(edit.write(site::kSettingsFile, site::settings_yaml(settings)));
  EditedSite edited{.notes = {fmt::format("returned to the previous version of {}; --previous again undoes this",
                                          printable(previous.name.empty() ? previous.file : previous.name, 400))}};
  for (const fleet::FleetTask& task : stored.fleet.tasks)
    if (&stored.fleet.models[task.model] == &*successor) edited.tasks.push_back(task.name);
  return edited;
}

}  // namespace tideline::watch
