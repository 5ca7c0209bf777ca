#include "control/watch/site_store.h"

#include <filesystem>

#include <fmt/format.h>

#include "control/site/folder_edit.h"
#include "control/watch/site_import.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "runtime/sinks/site_id.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;
using site::path_in;

Error already_exists(const std::string& path) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("{} already exists: save to another folder, or remove it", printable(path, 400))};
}

// Private: the path of a webhook or a camera may be a token, and the history shows what the cameras see.
Result<std::unique_ptr<site::FolderEdit>> begin_folder(const std::string& folder) {
  std::error_code ignored;
  const bool is_new = !fs::exists(folder, ignored);
  TIDELINE_CHECK_OK(make_folders(folder));
  if (is_new) fs::permissions(folder, fs::perms::owner_all, ignored);
  return site::FolderEdit::begin(folder);
}

site::Settings settings_of(const Site& site) {
  return {.own_node = site.task.cluster.empty() ? site.node : "",
          .deadline_s = site.pace.deadline.count() / 1e3,
          .is_deadline_fixed = site.fixed_deadline.has_value()};
}

Files with_site_files(Files files, const Site& site, const site::Settings& settings) {
  if (site.task.cluster.empty()) files[site::kClusterFile] = cluster_yaml(site, site::kOwnNodeAddress);
  files[site::kFleetFile] = fleet_yaml(site);
  files[site::kSettingsFile] = site::settings_yaml(settings);
  return files;
}

}  // namespace

Status check_unused(const std::string& folder, const Site& site) {
  std::error_code ignored;
  if (fs::exists(folder, ignored) && !fs::is_directory(folder, ignored)) return already_exists(folder);
  for (const std::string_view name : {site::kFleetFile, site::kClusterFile, site::kSettingsFile, kSampleFile, kConfigFile})
    if ((name != kConfigFile || site.config.empty()) && site::has(folder, name)) return already_exists(path_in(folder, name));
  return {};
}

Status write_new_files(const std::string& folder, const Files& files, const site::Texts& copies) {
  TIDELINE_TRY(const auto edit, begin_folder(folder));
  for (const Files* group : {&copies, &files})
    for (const auto& [name, value] : *group) {
      if (std::error_code ignored;
          fs::is_regular_file(path_in(folder, name), ignored) &&
          file_fingerprint(path_in(folder, name)) == (group == &copies ? file_fingerprint(value) : fingerprint(value)))
        continue;
      if (site::has(folder, name)) return already_exists(path_in(folder, name));
      TIDELINE_CHECK_OK(group == &copies ? edit->copy(name, value) : edit->write(name, value));
    }
  return edit->commit();
}

Status write_draft(const std::string& folder, const Site& site) {
  TIDELINE_TRY(const auto edit, begin_folder(folder));
  for (const auto& [name, content] : with_site_files(site.files, site, settings_of(site)))
    TIDELINE_CHECK_OK(edit->write(name, content));
  return edit->commit();
}

Result<std::vector<std::string>> create_site(const std::string& folder, Site site) {
  site::Settings settings = settings_of(site);
  settings.records_all_visits = true;
  Import imported{folder};
  TIDELINE_CHECK_OK(imported.take(site));
  settings.origins = imported.origins();
  if (!site.model_name.empty()) settings.origins["model"] = site.model_name;
  if (!site.second_name.empty()) settings.origins["model second"] = site.second_name;
  site::Texts secrets;
  for (const Secret& secret : site.secrets) secrets[secret.variable] = secret.value;
  if (!secrets.empty()) imported.files[site::kSecretsFile] = site::with_secrets("", secrets);
  if (!site::has(folder, answers::kSiteIdFile))
    imported.files[answers::kSiteIdFile] = answers::site_id_file(answers::new_site_id(folder));
  TIDELINE_CHECK_OK(write_new_files(folder, with_site_files(imported.files, site, settings), imported.copies));
  if (imported.files.contains(site.config))
    imported.notes.push_back(
        fmt::format("the site runs a copy of the model, with the settings in {}; after a change of the "
                    "original, repeat this command",
                    printable(path_in(folder, site.config), 400)));
  return imported.notes;
}

}  // namespace tideline::watch
