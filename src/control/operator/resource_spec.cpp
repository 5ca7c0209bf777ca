#include "control/operator/resource_spec.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/endpoints/answer_sink.h"
#include "core/platform/environment.h"
#include "models/hub/reference.h"
#include "net/kube/client.h"
#include "planning/fleet/fleet.h"
#include "planning/task/options.h"

namespace tideline::fleet_operator {
namespace {

using KeyList = std::span<const std::string_view>;

constexpr std::string_view kFleetKeys[]{"selector", "nodes",  "links",    "models",         "events",
                                        "answers",  "policy", "arrivals", "profile_margin", "power_budget"};
constexpr std::string_view kSelectorKeys[]{"matchLabels"};
constexpr std::string_view kNodeKeys[]{"name", "tier", "address", "threads", "workers", "device", "slowdown", "memory", "power"};
constexpr std::string_view kLinkKeys[]{"from", "to", "bandwidth", "bandwidth_back", "rtt", "address", "metered", "shared"};
constexpr std::string_view kModelKeys[]{"name", "url", "sha256", "token_file", "ca", "config", "files", "input"};
constexpr std::string_view kFileKeys[]{"name", "url", "sha256", "token_file", "ca"};
constexpr std::string_view kSinkKeys[]{"mqtt",      "post",  "node_sink",  "topic",         "picture",     "home_assistant",
                                       "version",   "user",  "ca",         "classes",       "score",       "changes",
                                       "visits",    "zones", "token_file", "password_file", "certificate", "key",
                                       "client_id", "hours", "cooldown",   "format"};
constexpr std::string_view kNodeCameraKeys[]{"camera", "node_source", "video", "key_frames"};
constexpr std::string_view kAddressKeys[]{"address", "timeout", "user", "password_file"};
constexpr std::string_view kReadingKeys[]{"mqtt",    "topic", "fields",      "user",      "password_file", "ca",
                                          "version", "time",  "gap",         "sensor",    "invalid",       "timeout",
                                          "decimal", "dates", "clock",       "time_unit", "time_zone",     "repeated_hour",
                                          "max_age", "first", "certificate", "key",       "client_id",     "time_format"};
constexpr std::string_view kSecretKeys[]{"password_file", "token_file", "ca", "certificate", "key"};
constexpr std::string_view kCameraSchemes[]{"rtsp", "rtsps", "http", "https"};
constexpr std::string_view kDownloadSchemes[]{"http", "https"};
// Keys of model.yaml whose values name tensors and blocks, which often begin with '/'.
constexpr std::string_view kTensorKeys[]{"tensor", "tensors", "input", "output", "exit", "at", "unit"};

constexpr std::size_t kModelFilesMax = 64;
constexpr std::size_t kUrlBytesMax = 4096;

bool is_listed(KeyList list, std::string_view word) { return std::ranges::find(list, word) != list.end(); }

Error invalid(const std::string& place, std::string_view message) {
  return {ErrorCode::kInvalidArgument, fmt::format("{}: {}", place, message)};
}

Status check_keys(const Json& map, KeyList allowed, const std::string& place) {
  if (!map.is_object()) return invalid(place, "expected a map");
  for (const auto& entry : map.items()) {
    if (is_listed(allowed, entry.key())) continue;
    const std::string_view near = nearest(entry.key(), allowed);
    return invalid(place, fmt::format("a resource cannot have the key '{}' here; {}", printable(entry.key()),
                                      near.empty() ? fmt::format("the keys are {}", fmt::join(allowed, ", "))
                                                   : fmt::format("did you mean '{}'?", near)));
  }
  return {};
}

// By the table of options. `allowed`: further keys.
Status check_task_keys(const Json& map, EntryPoint part, std::vector<std::string_view> allowed, const std::string& place) {
  const std::vector<std::string> keys = task_keys(part | kAtResource);
  allowed.insert(allowed.end(), keys.begin(), keys.end());
  return check_keys(map, allowed, place);
}

// The list under `key`, which may be missing. Its entries are maps with those keys.
Result<Json> checked_list(const Json& map, const std::string& key, KeyList allowed, const std::string& place) {
  const Json& list = kube::value_at(map, {key});
  if (list.is_null()) return Json::array();
  if (!list.is_array()) return invalid(place + "." + key, "expected a list");
  for (std::size_t i = 0; i < list.size(); ++i)
    TIDELINE_CHECK_OK(check_keys(list[i], allowed, fmt::format("{}.{}[{}]", place, key, i)));
  return list;
}

Status refuse_variables(const Json& value, const std::string& place) {
  if (value.is_string() && has_variables(value.get_ref<const std::string&>()))
    return invalid(place,
                   "a resource cannot read the coordinator's environment with ${NAME}: use `password_file` or `token_file`");
  if (!value.is_structured()) return {};
  for (const auto& entry : value.items())
    TIDELINE_CHECK_OK(refuse_variables(
        entry.value(), value.is_array() ? fmt::format("{}[{}]", place, entry.key()) : place + "." + printable(entry.key())));
  return {};
}

Status check_url(const std::string& url, KeyList schemes, const std::string& place) {
  const auto is_odd = [](char each) { return each <= ' ' || each > '~'; };
  if (!is_listed(schemes, scheme_of(url)) || url.size() > kUrlBytesMax || std::ranges::any_of(url, is_odd))
    return invalid(place,
                   fmt::format("expected an address without spaces that begins with {}://", fmt::join(schemes, ":// or ")));
  if (!address_parts(url).credentials.empty())
    return invalid(place, "an address in a resource cannot have a user or a password: credentials belong in a Secret");
  return {};
}

// "SECRET/KEY".
Result<std::string> secret_path(const Json& value, const std::string& secrets, const std::string& place) {
  const std::string& name = kube::text_at(value, {});
  const std::vector<std::string> parts = split(name, '/');
  const auto is_part = [](const std::string& part) {
    constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    return !part.empty() && part != "." && !part.starts_with("..") && part.find_first_not_of(kLetters) == std::string::npos;
  };
  // The value is not repeated: it may be the password itself.
  if (parts.size() != 2 || !std::ranges::all_of(parts, is_part))
    return invalid(place, "expected a Secret and one of its keys, such as broker/password");
  std::string path = fmt::format("{}/{}/{}", secrets, parts[0], parts[1]);
  if (std::error_code unknown; secrets.empty() || !std::filesystem::is_regular_file(path, unknown))
    return invalid(place, fmt::format("no Secret '{}' with the key '{}' is mounted in the operator's --secrets folder",
                                      printable(parts[0]), printable(parts[1])));
  return path;
}

Status resolve_secrets(Json& map, const std::string& secrets, const std::string& place) {
  for (const std::string_view key : kSecretKeys)
    if (const auto value = map.find(key); value != map.end()) {
      TIDELINE_TRY(*value, secret_path(*value, secrets, fmt::format("{}.{}", place, key)));
    }
  return {};
}

Status resolve_sinks(Json& owner, const std::string& secrets) {
  for (const std::string key : {"events", "answers"}) {
    if (!owner.contains(key)) continue;
    for (const Json& sink : owner[key])
      if (sink.contains(answers::kOnlyTasksKey) || sink.contains(answers::kExceptTasksKey))
        return invalid("spec." + key, "`tasks` and `except_tasks` are not supported in a resource: give a Task its own `events`");
    TIDELINE_TRY(Json sinks, checked_list(owner, key, kSinkKeys, "spec"));
    for (std::size_t i = 0; i < sinks.size(); ++i) {
      const std::string place = fmt::format("spec.{}[{}]", key, i);
      if (sinks[i].contains("post"))
        TIDELINE_CHECK_OK(check_url(kube::text_at(sinks[i], {"post"}), kDownloadSchemes, place + ".post"));
      TIDELINE_CHECK_OK(resolve_secrets(sinks[i], secrets, place));
    }
    owner[key] = std::move(sinks);
  }
  return {};
}

// A camera takes its login from its address only.
Status resolve_camera_login(Json& frames, const std::string& secrets) {
  std::string address = kube::text_at(frames, {"address"});
  TIDELINE_CHECK_OK(check_url(address, kCameraSchemes, "spec.frames.address"));
  if (!frames.contains("user") && !frames.contains("password_file")) return {};
  const std::string& user = kube::text_at(frames, {"user"});
  if (user.empty()) return invalid("spec.frames.user", "expected the name that goes with `password_file`");
  TIDELINE_CHECK_OK(resolve_secrets(frames, secrets, "spec.frames"));
  const auto password = answers::read_secret(kube::text_at(frames, {"password_file"}));
  if (!password) return invalid("spec.frames.password_file", password.error().message);
  address.insert(address_parts(address).scheme.size(),
                 fmt::format("{}:{}@", kube::query_encoded(user), kube::query_encoded(*password)));
  frames["address"] = std::move(address);
  frames.erase("user");
  frames.erase("password_file");
  return {};
}

Status resolve_frames(Json& frames, const std::string& secrets) {
  const std::string place = "spec.frames";
  if (frames.is_string()) return check_url(frames.get_ref<const std::string&>(), kCameraSchemes, place);
  if (frames.contains("camera") || frames.contains("node_source")) return check_keys(frames, kNodeCameraKeys, place);
  if (frames.contains("mqtt")) {
    TIDELINE_CHECK_OK(check_keys(frames, kReadingKeys, place));
    return resolve_secrets(frames, secrets, place);
  }
  if (!frames.contains("address"))
    return invalid(
        place,
        "expected a camera's address, or a map with `camera`, `address` or `mqtt`: a resource cannot use the commands, "
        "files, devices or ports of the coordinator's host");
  TIDELINE_CHECK_OK(check_keys(frames, kAddressKeys, place));
  return resolve_camera_login(frames, secrets);
}

Result<ModelFile> read_model_file(Json entry, std::string name, const std::string& secrets, const std::string& place) {
  TIDELINE_CHECK_OK(resolve_secrets(entry, secrets, place));
  const std::string& url = kube::text_at(entry, {"url"});
  TIDELINE_CHECK_OK(check_url(url, kDownloadSchemes, place + ".url"));
  const auto hash = parse_sha256(kube::text_at(entry, {"sha256"}));
  if (!hash) return invalid(place + ".sha256", "expected the file's SHA-256 as 64 hexadecimal digits");
  return ModelFile{.name = std::move(name),
                   .url = url,
                   .hash = *hash,
                   .token_file = kube::text_at(entry, {"token_file"}),
                   .ca_file = kube::text_at(entry, {"ca"})};
}

Result<ModelSpec> read_model_spec(const Json& entry, const std::string& secrets, const std::string& place) {
  ModelSpec model{.name = kube::text_at(entry, {"name"}),
                  .files = {},
                  .config = kube::text_at(entry, {"config"}),
                  .input = kube::text_at(entry, {"input"})};
  if (entry.contains("config") && !entry["config"].is_string())
    return invalid(place + ".config", "expected the text of a model.yaml: write `config: |` and indent it below");
  TIDELINE_TRY(model.files.emplace_back(), read_model_file(entry, std::string(kModelFileName), secrets, place));
  TIDELINE_TRY(const Json files, checked_list(entry, "files", kFileKeys, place));
  if (files.size() > kModelFilesMax) return invalid(place + ".files", fmt::format("at most {} files", kModelFilesMax));
  std::set<std::string_view> names{kModelFileName, kModelConfigName};
  for (std::size_t i = 0; i < files.size(); ++i) {
    const std::string own = fmt::format("{}.files[{}]", place, i);
    const std::string& name = kube::text_at(files[i], {"name"});
    if (!is_name(name) || !names.insert(name).second)
      return invalid(own + ".name", fmt::format("expected a file name of {}, other than {}, {} and those before it", kNameRule,
                                                kModelFileName, kModelConfigName));
    TIDELINE_TRY(model.files.emplace_back(), read_model_file(files[i], name, secrets, own));
  }
  if (entry.contains("input") && std::ranges::find(model.files, model.input, &ModelFile::name) == model.files.end())
    return invalid(place + ".input", "expected the name of one of the model's `files`");
  if (!model.config.empty()) TIDELINE_CHECK_OK(check_model_config(model.config, place + ".config"));
  return model;
}

// Every text counts as a path unless its key is known to hold none, so that a key of a later release is safe.
Status check_config_paths(const YamlNode& node, std::string_view key, std::vector<std::string>& configs) {
  if (const auto text = node.text()) {
    const std::filesystem::path path(*text);
    const bool leaves = path.is_absolute() || std::ranges::find(path, "..") != path.end() || hub::is_reference(*text);
    if (leaves && !is_listed(kTensorKeys, key)) return node.error("a resource can name only the model's `files`");
    if (key == "config") configs.push_back(*text);
  } else if (key == "labels") {
    // The names of the classes themselves.
    return {};
  } else if (const auto list = node.list()) {
    for (const YamlNode& item : *list) TIDELINE_CHECK_OK(check_config_paths(item, key, configs));
  } else if (const auto map = node.map()) {
    for (const auto& [name, value] : map->entries()) TIDELINE_CHECK_OK(check_config_paths(value, name, configs));
  }
  return {};
}

// By the fleet file's reader, which needs a cluster for none of these.
Status check_settings(const FleetSpec& spec) {
  std::vector<std::string> models;
  for (const ModelSpec& model : spec.models) models.push_back(kube::text_of({{"name", model.name}, {"file", kModelFileName}}));
  const auto no_nodes = [](const std::string&) -> Result<Cluster> { return Cluster(); };
  const auto fleet = fleet::parse_fleet(fleet_file_text(spec.settings, models, {}), "spec", no_nodes, true);
  return fleet ? Status() : as_resource_error(fleet.error(), "", "spec.");
}

}  // namespace

Result<FleetSpec> read_fleet_spec(const Json& spec, const std::string& secrets) {
  FleetSpec read;
  if (spec.is_null()) return read;
  TIDELINE_CHECK_OK(check_keys(spec, kFleetKeys, "spec"));
  if (spec.contains("power_budget"))
    return invalid("spec.power_budget",
                   "not supported in a resource, because pods have no power figures: use `tideline fleet up`");
  if (spec.contains("selector")) {
    TIDELINE_CHECK_OK(check_keys(spec["selector"], kSelectorKeys, "spec.selector"));
    read.labels = spec["selector"].value("matchLabels", Json::object());
    if (!read.labels.is_object() || !std::all_of(read.labels.begin(), read.labels.end(), std::mem_fn(&Json::is_string)))
      return invalid("spec.selector.matchLabels", "expected a map of labels and their values, as text");
  }
  TIDELINE_TRY(read.nodes, checked_list(spec, "nodes", kNodeKeys, "spec"));
  if (spec.contains("links") && spec["links"].is_array())
    for (const Json& link : spec["links"])
      if (link.contains("monthly") || link.contains("billing_day"))
        return invalid("spec.links",
                       "`monthly` and `billing_day` are not supported in a resource, because the operator cannot "
                       "count a gateway's traffic: use `tideline fleet up` on the gateway");
  TIDELINE_TRY(read.links, checked_list(spec, "links", kLinkKeys, "spec"));
  TIDELINE_TRY(const Json models, checked_list(spec, "models", kModelKeys, "spec"));
  for (std::size_t i = 0; i < models.size(); ++i) {
    TIDELINE_TRY(read.models.emplace_back(), read_model_spec(models[i], secrets, fmt::format("spec.models[{}]", i)));
    read.models.back().source = models[i];
  }
  read.source = spec;
  read.source.erase("models");
  for (const char* key : {"events", "answers", "policy", "arrivals", "profile_margin"})
    if (spec.contains(key)) read.settings[key] = spec[key];
  TIDELINE_CHECK_OK(refuse_variables(read.settings, "spec"));
  TIDELINE_CHECK_OK(resolve_sinks(read.settings, secrets));
  TIDELINE_CHECK_OK(check_settings(read));
  return read;
}

Json write_fleet_spec(const FleetSpec& spec) {
  Json json = spec.source;
  for (const ModelSpec& model : spec.models) json["models"].push_back(model.source);
  return json;
}

Result<Json> read_task_spec(const Json& task, const std::string& secrets) {
  Json entry = kube::value_at(task, {"spec"});
  if (entry.contains("classes")) return invalid("spec.classes", "not supported in a resource: give each sink its `classes`");
  TIDELINE_CHECK_OK(check_task_keys(entry, kAtFleet, {"fleet", "answers"}, "spec"));
  TIDELINE_CHECK_OK(refuse_variables(entry, "spec"));
  if (entry.contains("frames")) TIDELINE_CHECK_OK(resolve_frames(entry["frames"], secrets));
  if (kube::value_at(entry, {"then"}).is_structured())
    TIDELINE_CHECK_OK(check_task_keys(entry["then"], kAtThen, {}, "spec.then"));
  TIDELINE_CHECK_OK(resolve_sinks(entry, secrets));
  entry.erase("fleet");
  entry["name"] = kube::name_of(task);
  return entry;
}

Result<std::vector<std::string>> check_model_config(std::string_view text, std::string_view name) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, name));
  std::vector<std::string> configs;
  TIDELINE_CHECK_OK(check_config_paths(root, "", configs));
  return configs;
}

std::string fleet_file_text(const Json& settings, const std::vector<std::string>& models, const std::vector<std::string>& tasks) {
  std::string text = "version: 1\ncluster: cluster.yaml\n";
  for (const auto& entry : settings.items()) text += fmt::format("{}: {}\n", entry.key(), kube::text_of(entry.value()));
  for (const auto& [key, entries] : {std::pair("models", &models), std::pair("tasks", &tasks)})
    text += entries->empty() ? fmt::format("{}: []\n", key) : fmt::format("{}:\n- {}\n", key, fmt::join(*entries, "\n- "));
  return text;
}

Error as_resource_error(const Error& error, std::string_view from, std::string_view to) {
  std::string key = error.place ? error.place->key : "";
  if (!key.empty() && key.starts_with(from)) key.replace(0, from.size(), to);
  Error shown = with_fix({error.code, cause_of(error), error.reason, error.node}, error.fix);
  return key.empty() ? shown : with_place(std::move(shown), {.file = "", .key = std::move(key)});
}

}  // namespace tideline::fleet_operator
