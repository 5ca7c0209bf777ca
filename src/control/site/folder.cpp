#include "control/site/folder.h"

#include <cerrno>
#include <filesystem>

#include <fmt/format.h>
#include <unistd.h>

#include "control/site/yaml_lists.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "core/platform/local_socket.h"
#include "net/authority/own_authority.h"
#include "net/transport/transport.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"

namespace tideline::site {
namespace {

namespace fs = std::filesystem;

Result<Texts> read_texts(const YamlNode& node) {
  Texts texts;
  if (!node.present()) return texts;
  TIDELINE_TRY(const YamlMap map, node.map());
  for (const auto& [key, value] : map.entries()) {
    TIDELINE_TRY(texts[key], value.text());
  }
  return texts;
}

std::string texts_yaml(std::string_view key, const Texts& texts) {
  std::string yaml = texts.empty() ? "" : fmt::format("{}:\n", key);
  for (const auto& [name, value] : texts) yaml += fmt::format("  {}: {}\n", yaml_string(name), yaml_string(value));
  return yaml;
}

}  // namespace

std::string path_in(const std::string& folder, std::string_view name) { return (fs::path(folder) / name).string(); }

bool has(const std::string& folder, std::string_view name) {
  std::error_code ignored;
  return fs::exists(fs::symlink_status(path_in(folder, name), ignored));
}

std::string access_problem(const std::string& path) {
  if (::access(path.c_str(), R_OK) == 0 || errno != EACCES) return "";
  return fmt::format("permission denied for {}: run this command with sudo, or as its owner", printable(path, 400));
}

std::string fleet_file_of(const std::string& path) {
  std::error_code ignored;
  return fs::is_directory(path, ignored) ? path_in(path, kFleetFile) : path;
}

std::optional<std::string> folder_of(const std::string& fleet_file) {
  const fs::path path(fleet_file);
  const std::string folder = path.has_parent_path() ? path.parent_path().string() : ".";
  return path.filename() == kFleetFile && is_site(folder) ? std::optional(folder) : std::nullopt;
}

std::string edited_file(const std::string& fleet_file) {
  std::error_code ignored;
  const fs::path whole = fs::absolute(fleet_file, ignored);
  return folder_of(fleet_file) ? whole : fs::weakly_canonical(whole, ignored);
}

bool is_running(const std::string& folder) { return has_coordinator(path_in(folder, kFleetFile) + ".sock"); }

bool has_coordinator(const std::string& socket) {
  const auto reply = ask_local(socket, "{}", limits::kControlLineBytesMax, deadline_in(std::chrono::seconds(1)));
  return reply || reply.error().code == ErrorCode::kDeadlineExceeded;
}

Result<Settings> read_settings(const std::string& folder) {
  const std::string file = path_in(folder, kSettingsFile);
  TIDELINE_TRY(const std::string text, read_file(file, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, file));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode version = map.required("version");
  TIDELINE_TRY(const std::int64_t number, version.integer());
  if (number != 1 && number != 2) return version.error(fmt::format("this build reads versions 1 and 2, found {}", number));
  Settings settings{.version = number};
  if (number >= 2) {
    TIDELINE_TRY(settings.records_all_visits, map.optional("all_visits").boolean_or(false));
    TIDELINE_TRY(settings.reports_changes, map.optional("changes").boolean_or(false));
  }
  TIDELINE_TRY(settings.own_node, map.optional("own_node").text_or(""));
  TIDELINE_TRY(settings.is_deadline_fixed, map.optional("fixed_deadline").boolean_or(false));
  TIDELINE_TRY(settings.states_encodings, map.optional("stated_encodings").boolean_or(false));
  TIDELINE_TRY(settings.dashboard, read_texts(map.optional("dashboard")));
  TIDELINE_TRY(settings.origins, read_texts(map.optional("origins")));
  for (const auto& [key, value] :
       {std::pair{"max_rate", &settings.max_rate_hz}, {"rate", &settings.rate_hz}, {"deadline", &settings.deadline_s}}) {
    const YamlNode node = map.optional(key);
    TIDELINE_TRY(*value, node.number_or(0));
    if (*value < 0) return node.error("expected 0 or more");
  }
  TIDELINE_CHECK_OK(map.finish());
  return settings;
}

std::string settings_yaml(const Settings& settings) {
  std::string yaml =
      fmt::format("# Marks this folder as a site (docs/guides/sites.md). `tideline watch` rewrites this file.\nversion: {}\n",
                  settings.version);
  if (!settings.own_node.empty()) yaml += fmt::format("own_node: {}\n", yaml_string(settings.own_node));
  for (const auto& [key, value] :
       {std::pair{"max_rate", settings.max_rate_hz}, {"rate", settings.rate_hz}, {"deadline", settings.deadline_s}})
    if (value > 0) yaml += fmt::format("{}: {}\n", key, value);
  for (const auto& [key, is_set] : {std::pair{"fixed_deadline", settings.is_deadline_fixed},
                                    {"all_visits", settings.records_all_visits},
                                    {"changes", settings.reports_changes},
                                    {"stated_encodings", settings.states_encodings}})
    if (is_set) yaml += fmt::format("{}: true\n", key);
  return yaml + texts_yaml("dashboard", settings.dashboard) + texts_yaml("origins", settings.origins);
}

Result<Texts> read_secrets(const std::string& folder) {
  Texts secrets;
  if (!has(folder, kSecretsFile)) return secrets;
  const std::string file = path_in(folder, kSecretsFile);
  TIDELINE_TRY(const std::string text, read_file(file, limits::kYamlFileBytesMax));
  std::size_t number = 0;
  for (std::string& line : split(text, '\n')) {
    ++number;
    if (line.ends_with('\r')) line.pop_back();
    if (line.find_first_not_of(" \t") == std::string::npos || line.starts_with('#')) continue;
    const std::string name = line.substr(0, line.find('='));
    if (name == line || !variables_in("${" + name + "}"))
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}:{}: expected NAME=VALUE", printable(file, 400), number)};
    secrets[name] = line.substr(name.size() + 1);
  }
  return secrets;
}

std::string with_secrets(std::string_view text, const Texts& secrets) {
  if (text.empty()) text = "# Values of the variables in fleet.yaml, without quotes. The environment overrides them.";
  if (text.ends_with('\n')) text.remove_suffix(1);
  std::string result;
  for (const std::string& line : split(text, '\n'))
    if (!secrets.contains(line.substr(0, line.find('=')))) result += line + '\n';
  for (const auto& [name, value] : secrets)
    if (!value.empty()) result += fmt::format("{}={}\n", name, value);
  return result;
}

Status create_trust(const std::string& folder, const std::string& node) {
  const std::string own = path_in(folder, kTrustFolder);
  TIDELINE_CHECK_OK(authority::open_own_authority(own));
  TIDELINE_CHECK_OK(authority::own_trust_folder(own, "node", {node, trust::Role::kNode}));
  TIDELINE_CHECK_OK(
      authority::own_trust_folder(own, trust::kCoordinator, {std::string(trust::kCoordinator), trust::Role::kCaller}));
  return {};
}

}  // namespace tideline::site
