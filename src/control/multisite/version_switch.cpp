#include "control/multisite/version_switch.h"

#include <filesystem>
#include <set>

#include <fmt/format.h>

#include "control/multisite/download.h"
#include "control/multisite/overrides.h"
#include "control/multisite/versions.h"
#include "control/site/yaml_lists.h"
#include "control/watch/change_reports.h"
#include "control/watch/fleet_text.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"

namespace tideline::multisite {
namespace {

Result<watch::FleetText> fleet_text_in(const std::string& folder) {
  const std::string file = site::path_in(folder, site::kFleetFile);
  TIDELINE_TRY(std::string text, read_file(file, limits::kYamlFileBytesMax));
  return watch::FleetText(std::move(text), file);
}

}  // namespace

Result<bool> find_replaced_model(const site::FolderEdit& edit, const std::string& input, Membership& membership) {
  TIDELINE_TRY(const watch::FleetText text, fleet_text_in(edit.folder()));
  std::set<std::string> used;
  for (const watch::Keys& task : text.entries("tasks")) used.insert(watch::text_of(task, "model"));
  std::map<std::string, HeldVersion> fitting;
  for (const watch::Keys& model : text.entries("models")) {
    const HeldVersion held{.file = watch::text_of(model, "file"), .config = watch::text_of(model, "config")};
    if (used.contains(watch::text_of(model, "name")) && !held.config.empty() &&
        input_of_config(site::path_in(edit.folder(), held.config)) == input)
      fitting[watch::text_of(model, "name")] = held;
  }
  if (fitting.empty()) return false;
  if (!fitting.contains(membership.entry)) {
    if (fitting.size() > 1)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the site has several models for {}, and none from the server", input)};
    membership.entry = fitting.begin()->first;
  }
  const HeldVersion& held = fitting.at(membership.entry);
  if (held.file != membership.current.file) membership.current = held;
  membership.current.config = held.config;
  return true;
}

Status carry_overrides(const std::string& folder, const HeldVersion& current, const HeldVersion& next) {
  const std::string path = site::path_in(folder, next.config);
  TIDELINE_TRY(const site::Settings settings, site::read_settings(folder));
  std::string text = next.sent_config;
  if (!current.sent_config.empty()) {
    TIDELINE_TRY(const std::string own, read_file(site::path_in(folder, current.config), limits::kYamlFileBytesMax));
    TIDELINE_TRY(text, with_overrides(current.sent_config, own, text, next.config));
  } else if (settings.reports_changes && input_of_config(path) == "images") {
    // The other settings of the site's own model are for that model.
    TIDELINE_TRY(text, watch::with_motion_filter(text, next.config, true));
  }
  return write_private_file(path, text);
}

Status carry_edits_back(const std::string& folder, const HeldVersion& current, const HeldVersion& previous) {
  // The settings of a server's version are not for the site's own model.
  if (current.sent_config.empty() || previous.sent_config.empty()) return {};
  const std::string path = site::path_in(folder, previous.config);
  TIDELINE_TRY(const std::string before, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const std::string own, read_file(site::path_in(folder, current.config), limits::kYamlFileBytesMax));
  TIDELINE_TRY(const std::string carried, with_overrides(previous.sent_config, before, current.sent_config, current.config));
  TIDELINE_TRY(const std::string text, with_overrides(carried, own, before, previous.config));
  return text == before ? Status() : write_private_file(path, text);
}

Status stage_switch(site::FolderEdit& edit, const Membership& membership) {
  TIDELINE_TRY(watch::FleetText text, fleet_text_in(edit.folder()));
  const std::optional<std::size_t> index = text.find("models", membership.entry);
  if (!index) return Error{ErrorCode::kInvalidArgument, fmt::format("the site has no model '{}' any more", membership.entry)};
  for (const auto& [key, path] : {std::pair{"file", &membership.current.file}, {"config", &membership.current.config}})
    TIDELINE_CHECK_OK(text.set("models", *index, {key}, site::yaml_string(*path)));
  TIDELINE_CHECK_OK(edit.write(site::kFleetFile, text.text()));
  return edit.write(kMembershipFile, membership_text(membership));
}

void remove_old_versions(const std::string& folder, const Membership& membership, const std::string& coming) {
  const auto text = fleet_text_in(folder);
  if (!text) return;
  const std::string named =
      fmt::format("{} {} {} {}", text->text(), membership.previous.file, membership.previous.config, version_folder(coming));
  std::error_code error, ignored;
  for (std::filesystem::directory_iterator each(site::path_in(folder, "models"), error), end; !error && each != end;
       each.increment(error))
    if (const std::string name = "models/" + each->path().filename().string();
        name.starts_with(kVersionFolderPrefix) && named.find(name) == std::string::npos)
      std::filesystem::remove_all(*each, ignored);
}

}  // namespace tideline::multisite
