#include "control/watch/site.h"

#include <algorithm>
#include <cctype>
#include <filesystem>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/watch/fleet_text.h"
#include "control/watch/sink_edits.h"
#include "core/base/address_parts.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/percent_decoding.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/sink_formats.h"
#include "core/endpoints/sink_options.h"
#include "core/platform/command_folder.h"
#include "core/platform/environment.h"
#include "planning/choose/tiled_choice.h"
#include "planning/task/options.h"
#include "runtime/sinks/destination.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;
using answers::AnswerSink;

// Leaves room for a number.
constexpr std::size_t kTaskNameBytesMax = 56;

// JSON is YAML too.
std::string yaml_text(const nlohmann::json& value) {
  return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string video_task_name(const std::string& path) {
  std::string name = fs::path(path).stem().string();
  // One underscore for a character of several bytes.
  std::erase_if(name, [](char each) { return (static_cast<unsigned char>(each) & 0xC0U) == 0x80U; });
  name.resize(std::min(name.size(), kTaskNameBytesMax));
  for (char& each : name)
    if (!is_name(std::string("a") + each)) each = '_';
  return is_name(name) ? name : "video";
}

// "DOOR" of door. Different names give different prefixes.
std::string variable_prefix(const std::string& name) {
  std::string prefix;
  for (const unsigned char each : name) prefix += std::isalnum(each) != 0 ? static_cast<char>(std::toupper(each)) : '_';
  const bool is_plain =
      std::ranges::all_of(name, [](unsigned char each) { return std::islower(each) != 0 || std::isdigit(each) != 0; });
  return is_plain ? prefix : fmt::format("{}_{}", prefix, fingerprint(name).substr(0, 4));
}

std::string command_in(const fs::path& here, const std::string& command) {
  return fmt::format("cd {} || exit; {}", shell_word(here.string()), command);
}

struct BrokerLogin {
  std::string address;  // without the login
  std::string user = {};
  std::string password_file = {};
};

// A fleet file takes a broker's password only from a file, which this adds to the site.
Result<BrokerLogin> take_login(const std::string& address, Site& site) {
  if (address_parts(address).credentials.empty()) return BrokerLogin{address};
  TIDELINE_TRY(const std::string expanded, with_environment(address));
  const AddressParts parts = address_parts(expanded);
  const std::size_t colon = parts.credentials.find(':');
  BrokerLogin login{.address = fmt::format("{}{}", parts.scheme, address_parts(address).rest),
                    .user = percent_decoded(parts.credentials.substr(0, colon))};
  if (colon == std::string_view::npos || colon + 1 == parts.credentials.size()) return login;
  login.password_file = fmt::format("{}/broker-{}", kSecretsFolder, fingerprint(login.user + shown_host(login.address)));
  site.files[login.password_file] = percent_decoded(parts.credentials.substr(colon + 1)) + "\n";
  return login;
}

Status set_readings_map(const std::string& given, const fs::path& here, Source& source) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(given, "the source"));
  TIDELINE_TRY(const series::ReadingSource readings, series::read_reading_source(root));
  // The fleet file would take it for a source of images.
  if (!series::names_readings(root))
    return root.error(fmt::format("readings from `{}` need `fields`, such as fields: [x, y]", readings.key()));
  TIDELINE_TRY(const YamlMap map, root.map());
  series::ReadingSource resolved = readings;
  series::resolve_paths(resolved, here.string());
  if (resolved.kind == series::ReadingSource::Kind::kCommand) resolved.target = command_in(here, readings.target);
  source.place = place_of(resolved);
  source.shown = readings.kind == series::ReadingSource::Kind::kCommand ? "a command" : shown_value(readings.target);
  for (const auto& [key, value] : map.entries()) {
    if (key == "file" || key == "password_file" || key == "ca" || key == "certificate" || key == "key") {
      TIDELINE_TRY(const std::string path, value.text());
      source.paths[key] = (here / path).string();
    } else {
      source.keys.push_back(
          fmt::format("{}: {}", key, key == "command" ? yaml_text(command_in(here, readings.target)) : flow_yaml(value)));
    }
  }
  return {};
}

Status set_broker(const std::string& given, Source& source, Site& site) {
  TIDELINE_TRY(const BrokerLogin login, take_login(given, site));
  TIDELINE_TRY(const series::ReadingSource readings, series::parse_reading_source(login.address));
  source.place = place_of(readings);
  source.keys = {"mqtt: " + yaml_text(readings.target), "topic: " + yaml_text(readings.topic)};
  if (!login.user.empty()) source.keys.push_back("user: " + yaml_text(login.user));
  if (!login.password_file.empty()) source.paths["password_file"] = login.password_file;
  return {};
}

// Also sets the default name of the task. `name`: the user's, or empty.
Status set_origin(const std::string& name, const std::string& given, const fs::path& here, Source& source, Site& site) {
  const std::size_t number = site.sources.size() + 1;
  std::error_code ignored;
  const bool is_file = fs::exists(given, ignored), is_map = !is_file && given.starts_with('{');
  TIDELINE_TRY(const std::string expanded, is_file || is_map ? Result<std::string>(given) : with_environment(given));
  source.has_readings = is_map || series::names_readings(expanded);
  const camera::AddressKind kind = source.has_readings ? camera::AddressKind::kFile : camera::address_kind(expanded);
  source.task = fmt::format("{}{}",
                            source.has_readings                  ? "sensor"
                            : kind == camera::AddressKind::kAlsa ? "microphone"
                                                                 : "camera",
                            number);
  if (is_map) return set_readings_map(given, here, source);
  if (source.has_readings && !scheme_of(expanded).empty())
    return set_broker(given.starts_with("${") ? expanded : given, source, site);
  if (kind == camera::AddressKind::kNone || (kind == camera::AddressKind::kFile && !fs::exists(expanded, ignored)))
    return Error{
        kind == camera::AddressKind::kNone ? ErrorCode::kInvalidArgument : ErrorCode::kNotFound,
        fmt::format("'{}' is no camera (rtsp://.., http://.., /dev/video0) and no existing video file, recording or "
                    "table (.csv, .tsv, .jsonl or '{{file: NAME}}'); for images use `tideline init --input` or `tideline run`",
                    source.shown)};
  source.address = given;
  source.place = place_of(given);
  if (kind == camera::AddressKind::kFile) {
    source.task = video_task_name(expanded);
    source.address = (here / expanded).string();
    // A fleet file cannot escape "${", but the value of a variable is not expanded again.
    if (has_variables(source.address) && !source.has_readings) {
      site.secrets.push_back({fmt::format("VIDEO{}_FILE", number), source.address, "the absolute path of " + source.shown});
      source.address = "${" + site.secrets.back().variable + "}";
    }
  } else if (kind == camera::AddressKind::kRtsp || kind == camera::AddressKind::kHttp) {
    TIDELINE_TRY(source.address, conceal(given, variable_prefix(name.empty() ? source.task : name), site.secrets));
  }
  return {};
}

Status add_source(const std::string& word, const fs::path& here, Site& site) {
  const auto [name, given] = split_name(word);
  const auto is_taken = [&](const std::string& task) { return std::ranges::count(site.sources, task, &Source::task) > 0; };
  if (!name.empty() && (!is_name(name) || is_taken(name)))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' cannot name a source: each needs a name of its own, of {}", printable(name), kNameRule)};
  Source source{.shown = camera::without_credentials(given)};
  TIDELINE_CHECK_OK(set_origin(name, given, here, source, site));
  if (!name.empty()) source.task = name;
  const std::string stem = source.task;
  for (std::size_t n = 2; is_taken(source.task); ++n) source.task = fmt::format("{}_{}", stem, n);
  site.sources.push_back(std::move(source));
  return {};
}

Status add_home_assistant(const std::string& broker, Site& site) {
  TIDELINE_TRY(const BrokerLogin login, take_login(scheme_of(broker).empty() ? "mqtt://" + broker : broker, site));
  auto sink = answers::parse_answer_sink(login.address);
  if (!sink || sink->kind != AnswerSink::Kind::kMqtt)
    return Error{ErrorCode::kInvalidArgument,
                 "--home-assistant: expected its MQTT broker as [mqtts://][USER:PASSWORD@]HOST[:PORT]; for certificates write "
                 "--events '{mqtt: "
                 "\"HOST:PORT\", ca: FILE, home_assistant: true}'"};
  sink->user = login.user;
  sink->password_file = login.password_file;
  sink->home_assistant = true;
  site.sinks.push_back(std::move(*sink));
  site.has_home_assistant = true;
  return {};
}

Status add_sink(AnswerSink sink, const fs::path& here, const site::Texts& stored, Site& site) {
  answers::resolve_paths(sink, here.string());
  if (sink.kind == AnswerSink::Kind::kCommand) sink.target = command_in(here, sink.target);
  if (sink.kind == AnswerSink::Kind::kPost) {
    std::string prefix;
    const auto is_taken = [&](const auto& variable) { return variable.first.starts_with(prefix + "_"); };
    for (std::size_t number = site.sinks.size() + 1; prefix.empty() || std::ranges::any_of(stored, is_taken); ++number)
      prefix = fmt::format("SINK{}", number);
    TIDELINE_TRY(sink.target, conceal(sink.target, prefix, site.secrets, "{}"));
  }
  site.sinks.push_back(std::move(sink));
  return {};
}

std::string then_yaml(const Site& site) {
  const CropRule& crops = site.task.then.crops;
  std::string keys = fmt::format("model: {}, rate: {}/s, score: {}, pad: {}", site.second_entry,
                                 crop_rate_hz(crops, site.pace.rate_hz), crops.score, crops.pad);
  // Crops are raw pixels.
  const bool keeps_input = site.task.keeps_blocks() || site.task.choice.question.limits.leakage;
  if (site.task.cluster.empty() || keeps_input)
    keys += fmt::format(", node: {}{}", yaml_text(site.node), keeps_input ? ", keep_on_source: 1" : "");
  if (crops.max_boxes > 0) keys += fmt::format(", max_boxes: {}", crops.max_boxes);
  if (!crops.classes.empty()) keys += ", classes: " + yaml_text(crops.classes);
  return "{" + keys + "}";
}

}  // namespace

bool is_source(const std::string& word) {
  return looks_like_url(word) || word.starts_with("${") || series::names_readings(word) ||
         camera::address_kind(word) != camera::AddressKind::kNone;
}

std::pair<std::string, std::string> split_name(const std::string& word) {
  const std::size_t end = word.find_first_of("=:/{");
  std::error_code ignored;
  if (end == std::string::npos || word[end] != '=' || fs::exists(word, ignored) || !is_source(word.substr(end + 1)))
    return {"", word};
  return {word.substr(0, end), word.substr(end + 1)};
}

std::string place_of(const std::string& address) {
  std::error_code ignored;
  if (fs::exists(address, ignored)) return fs::weakly_canonical(address, ignored).string();
  const auto expanded = with_environment(address);
  const std::string whole = expanded ? *expanded : address;
  const AddressParts parts = address_parts(whole);
  return fmt::format("{}{}", parts.scheme, parts.rest);
}

std::string place_of(const series::ReadingSource& readings) {
  return readings.kind == series::ReadingSource::Kind::kFile
             ? place_of(readings.target)
             : fmt::format("{} {} {}", readings.key(), readings.target, readings.topic);
}

Result<Site> site_of(const std::vector<std::string>& sources, const std::vector<std::string>& sinks,
                     const std::string& home_assistant, const site::Texts& stored) {
  if (sources.size() > limits::kCoordinatedTasksMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("expected 1 to {} sources", limits::kCoordinatedTasksMax)};
  std::error_code error;
  const fs::path here = fs::current_path(error);
  if (error) return Error{ErrorCode::kNotFound, "cannot find the current folder: " + error.message()};
  Site site;
  for (const std::string& source : sources) TIDELINE_CHECK_OK(add_source(source, here, site));
  TIDELINE_TRY(const std::vector<AnswerSink> parsed, answers::parse_sink_options(sinks));
  for (const AnswerSink& sink : parsed) TIDELINE_CHECK_OK(add_sink(sink, here, stored, site));
  for (const std::string& typed : sinks) {
    if (!typed.starts_with('{')) continue;
    TIDELINE_TRY(const AnswerSink sink, answers::parse_answer_sink(typed));
    const auto position = static_cast<std::size_t>(std::ranges::find(parsed, sink) - parsed.begin());
    for (const auto& [key, value] : keys_of(typed)) site.typed_sink_keys.emplace(position, key);
  }
  if (!home_assistant.empty()) TIDELINE_CHECK_OK(add_home_assistant(home_assistant, site));
  return site;
}

std::string cluster_yaml(const Site& site, const std::string& address) {
  return fmt::format(
      "# `tideline fleet invite` adds machines here; docs/guides/clusters.md describes the keys.\n"
      "# While the first node has this address, the coordinator starts it, on any free port.\n"
      "version: 2\n"
      "nodes:\n"
      "  - {{name: {}, tier: edge, address: {}{}}}\n",
      site.node, yaml_text(address), site.device.empty() ? "" : ", device: " + yaml_text(site.device));
}

std::string secret_comment(const Secret& secret) {
  return fmt::format("# {} in {} is {}.\n", secret.variable, site::kSecretsFile, secret.meaning);
}

std::string fleet_yaml(const Site& site) {
  std::string text = "# Written by `tideline watch`; docs/formats/fleet.md describes the keys.\n";
  for (const Secret& secret : site.secrets) text += secret_comment(secret);
  if (!site.pinned.empty()) text += fmt::format("# The model is a copy of {}\n", site.pinned);
  text += fmt::format("version: 1\ncluster: {}\nmodels:\n",
                      site.task.cluster.empty() ? site::kClusterFile : yaml_text(site.task.cluster));
  text += model_yaml(site.model_entry, site.model, site.config.empty() ? kConfigFile : site.config,
                     site.has_images && !site.sources.empty() ? kSampleFile : "");
  if (const TaskSpec::Second& then = site.task.then; !then.model.empty())
    text += model_yaml(site.second_entry, then.model, then.config);
  if (!site.sinks.empty()) text += "events:\n";
  for (std::size_t i = 0; i < site.sinks.size(); ++i) {
    std::string entry = sink_yaml(site.sinks[i]);
    if (asks_for_every_result(site, i)) entry.insert(entry.size() - 1, ", changes: false");
    text += fmt::format("  - {}\n", entry);
  }
  text += site.sources.empty() ? "tasks: []\n" : "tasks:\n";
  for (const Source& source : site.sources) text += task_yaml(site, source, site.sources.size() > 1);
  return text;
}

std::string model_yaml(const std::string& name, const std::string& file, const std::string& config, const std::string& input) {
  std::string text = fmt::format("  - name: {}\n    file: {}\n", name, yaml_text(file));
  if (!config.empty()) text += fmt::format("    config: {}\n", config == kConfigFile ? config : yaml_text(config));
  if (!input.empty()) text += fmt::format("    input: {}\n", input);
  return text;
}

std::string frames_yaml(const TaskSpec& task, const Source& source) {
  if (source.address.empty()) {
    std::vector<std::string> entries = source.keys;
    for (const auto& [key, path] : source.paths) entries.push_back(fmt::format("{}: {}", key, yaml_text(path)));
    return fmt::format("{{{}}}", fmt::join(entries, ", "));
  }
  std::string keys;
  if (task.camera_timeout) keys += fmt::format(", timeout: {}ms", task.camera_timeout->count());
  if (!task.hwaccel.empty()) keys += ", hwaccel: " + yaml_text(task.hwaccel);
  return keys.empty() ? yaml_text(source.address) : fmt::format("{{address: {}{}}}", yaml_text(source.address), keys);
}

site::Texts option_keys(const Site& site) {
  site::Texts keys;
  for (const auto& [option, text] : site.task.texts)
    if ((option->where & kAtFleet) != 0 && option->form != OptionForm::kRepeated && option->feature != Feature::kThen &&
        option->feature != Feature::kLatency)
      keys[option->key()] += (keys[option->key()].empty() ? "" : ",") + text;
  if (keys.contains("leakage_file")) keys["leakage_file"] = site.task.choice.question.limits.leakage_file;
  for (auto& [key, text] : keys)
    if (key != "private" && text.find_first_not_of("0123456789.") != std::string::npos) text = yaml_text(text);
  if (!site.task.then.model.empty()) keys["then"] = then_yaml(site);
  if (!site.classes.empty()) keys["classes"] = yaml_text(site.classes);
  if (site.tolerance > 0) keys["tolerance"] = fmt::format("{}", site.tolerance);
  return keys;
}

std::string task_yaml(const Site& site, const Source& source, bool shares_node) {
  std::string text = fmt::format(
      "  - name: {}\n    model: {}\n    source: {}\n    rate: {}/s\n    deadline: {}s\n    frames: {}\n", yaml_text(source.task),
      site.model_entry, site.node, site.pace.rate_hz, site.pace.deadline.count() / 1e3, frames_yaml(site.task, source));
  for (const auto& [key, value] : option_keys(site)) text += fmt::format("    {}: {}\n", key, value);
  // Without it, the first task would reserve the node at which all sources enter.
  if (shares_node && parse_tile_grid(site.task.choice.tiles)) text += "    work_stealing: {}\n";
  if (!site.zones.empty()) text += fmt::format("    zones: {}\n", write_zones(site.zones));
  return text;
}

// The inverse of read_answer_sink().
std::string sink_yaml(const AnswerSink& sink) {
  std::vector<std::string> keys;
  const std::string target = answers::written_target(sink);
  for (const auto& [key, value] : {std::pair{answers::kind_name(sink.kind), &target},
                                   {"topic", &sink.topic},
                                   {"user", &sink.user},
                                   {"password_file", &sink.password_file},
                                   {"token_file", &sink.token_file},
                                   {"ca", &sink.ca_file},
                                   {"certificate", &sink.certificate_file},
                                   {"key", &sink.key_file},
                                   {"client_id", &sink.client_id}})
    if (!value->empty()) keys.push_back(fmt::format("{}: {}", key, yaml_text(*value)));
  if (sink.picture) keys.emplace_back("picture: true");
  if (sink.home_assistant) keys.emplace_back("home_assistant: true");
  if (sink.notifies()) keys.push_back(fmt::format("format: {}", format_name(sink)));
  if (!sink.mqtt_version.empty()) keys.push_back("version: " + sink.mqtt_version);
  if (sink.bytes_max != AnswerSink{}.bytes_max) keys.push_back(fmt::format("bytes: {}B", sink.bytes_max));
  for (std::string& key : answers::filter_keys(sink.filter)) keys.push_back(std::move(key));
  return fmt::format("{{{}}}", fmt::join(keys, ", "));
}

std::string fingerprint(std::string_view text) { return sha256(text).hex().substr(0, kFingerprintDigits); }

}  // namespace tideline::watch
