#include "site_options.h"

#include <charconv>
#include <filesystem>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/site/encoding_migration.h"
#include "control/site/folder_edit.h"
#include "control/site/owner.h"
#include "core/base/text.h"
#include "options/model_options.h"

namespace tideline::app {
namespace {

std::map<std::string, std::string*> file_options(PageArguments& page) {
  return {{"api-key-file", &page.http.api_keys},
          {"login-file", &page.http.logins},
          {"https-certificate", &page.http.certificate},
          {"https-key", &page.http.key}};
}

// False for an unknown flag or an invalid value.
bool apply_stored_option(const std::string& flag, const std::string& value, const std::string& folder, PageArguments& page) {
  const bool is_on = page.address != "off";
  if (const auto files = file_options(page); files.contains(flag)) {
    if (files.at(flag)->empty()) *files.at(flag) = site::path_in(folder, value);
  } else if (flag == "dashboard") {
    if (page.address.empty()) page.address = value;
  } else if (flag == "dashboard-url") {
    if (is_on && page.url.empty()) page.url = value;
  } else if (flag == "dashboard-embed") {
    if (is_on && page.embedders.empty()) page.embedders = value;
  } else if (flag == "dashboard-edit") {
    page.edits_by_default = value == "true";
    return value == "true" || value == "false";
  } else if (flag == "open-to") {
    auto networks = parse_networks(split(value, ','));
    if (networks && page.open_to.empty()) page.open_to = *networks;
    return networks.has_value();
  } else if (flag == "history-bytes") {
    if (is_on && !page.history_bytes) page.history_bytes = value;
  } else {
    std::uint16_t days = 0;
    const char* const end = value.data() + value.size();
    if (flag != "history-days" || std::from_chars(value.data(), end, days) != std::from_chars_result{end, std::errc()})
      return false;
    if (is_on && !page.history_days) page.history_days = days;
  }
  return true;
}

}  // namespace

void add_fleet_argument(CLI::App& command, std::string& file) {
  command
      .add_option_function<std::string>(
          "FILE", [&file](const std::string& path) { file = site::fleet_file_of(path); },
          "Fleet file (docs/formats/fleet.md), or the folder of a site")
      ->required()
      ->type_name("FLEET");
}

Status enter_site(const Context& context, const std::string& folder) {
  TIDELINE_TRY(const bool has_changed, site::become_owner(folder));
  if (has_changed) print_note(context, fmt::format("running as the owner of {}, and not as root", printable(folder, 400)));
  TIDELINE_CHECK_OK(site::FolderEdit::recover(folder));
  TIDELINE_TRY(const std::vector<std::string> files, site::migrate_encodings(folder));
  for (const std::string& file : files)
    print_note(context, fmt::format("{} is not UTF-8, so its source now has the `encoding` in which it was read before",
                                    printable(file, 400)));
  return {};
}

Result<std::unique_ptr<site::Host>> open_host(Context& context, const std::string& fleet_file) {
  if (const auto folder = site::folder_of(fleet_file)) TIDELINE_CHECK_OK(enter_site(context, *folder));
  TIDELINE_CHECK_OK(site::FolderEdit::recover(std::filesystem::path(site::edited_file(fleet_file)).parent_path()));
  TIDELINE_TRY(auto host, site::Host::open(fleet_file, context.credentials));
  context.credentials = host->credentials();
  if (const site::Texts& stored = host->settings().dashboard; context.open_to.empty() && stored.contains("open-to"))
    if (auto networks = parse_networks(split(stored.at("open-to"), ','))) context.open_to = std::move(*networks);
  return host;
}

site::Texts options_to_store(PageArguments page) {
  // Switching the dashboard off holds for one run.
  site::Texts options{{"dashboard", page.address == "off" ? "" : page.address},
                      {"dashboard-url", page.url},
                      {"dashboard-embed", page.embedders},
                      {"dashboard-edit", page.edits ? "true" : ""},
                      {"open-to", fmt::format("{}", fmt::join(to_strings(page.open_to), ","))},
                      {"history-bytes", page.history_bytes.value_or("")},
                      {"history-days", page.history_days ? std::to_string(*page.history_days) : ""}};
  std::error_code ignored;
  for (const auto& [flag, path] : file_options(page))
    if (!path->empty()) options[flag] = std::filesystem::absolute(*path, ignored).string();
  std::erase_if(options, [](const auto& option) { return option.second.empty(); });
  return options;
}

site::Texts default_history_options() {
  const page::VisitRetention defaults;
  return {{"history-days", std::to_string(std::chrono::duration_cast<std::chrono::days>(defaults.age).count())},
          {"history-bytes", fmt::format("{}B", defaults.bytes)}};
}

Status apply_stored_options(const std::string& folder, const site::Settings& settings, PageArguments& page) {
  const bool has_given_bytes = page.history_bytes.has_value();
  for (const auto& [flag, value] : settings.dashboard)
    if (!apply_stored_option(flag, value, folder, page))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{}: `{}: {}` is no valid option of the dashboard",
                               printable(site::path_in(folder, site::kSettingsFile), 400), printable(flag), printable(value))};
  page.records_all_visits = settings.records_all_visits;
  if (page.history_days == 0 && !has_given_bytes) page.history_bytes.reset();
  return {};
}

}  // namespace tideline::app
