#include "core/endpoints/answer_sink.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/address.h"
#include "core/base/address_parts.h"
#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/http_address.h"
#include "core/endpoints/sink_formats.h"
#include "core/endpoints/zone.h"
#include "core/endpoints/zone_name.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"

namespace tideline::answers {
namespace {

constexpr std::string_view kTopic = "tideline/{task}";
constexpr std::size_t kTopicBytesMax = 200;
constexpr std::size_t kClientIdBytesMax = 200;
constexpr std::string_view kTlsScheme = "mqtts://";
// Signed tokens reach several kilobytes, and twice that in UTF-16.
constexpr Bytes kSecretFileBytesMax = 64 << 10;
constexpr Bytes kRetentionBytesMin = 1'000'000;
// A longer one would hide a new fault for days.
constexpr std::chrono::hours kCooldownMax{24};

constexpr std::string_view kPlaces = "file, command, mqtt, post or pictures";
constexpr std::string_view kBrokerLogin =
    "user and password of a broker do not belong in its address or on a command line: write '{mqtt: \"HOST:PORT\", user: NAME, "
    "password_file: FILE}'";

std::string with(std::string text, std::string_view key, const std::string& value) {
  for (std::size_t at = text.find(key); at != std::string::npos; at = text.find(key, at + value.size()))
    text.replace(at, key.size(), value);
  return text;
}

// As YAML has text with anything in it.
std::string in_quotes(const std::string& text) {
  std::string quoted = "\"";
  for (const char each : text) quoted += each == '"' || each == '\\' ? std::string("\\") + each : std::string(1, each);
  return quoted + '"';
}

// Of a broker or an HTTP server, without variables. No error repeats the address.
Status check_address(AnswerSink::Kind kind, const std::string& address) {
  if (kind == AnswerSink::Kind::kPost) return check_http_address(url_of(with_names(address, "task", "source")));
  if (address.find('@') != std::string::npos) return Error{ErrorCode::kInvalidArgument, std::string(kBrokerLogin)};
  if (parse_address(address)) return {};
  return Error{ErrorCode::kInvalidArgument,
               "expected the broker's address as HOST:PORT, without a scheme, such as 127.0.0.1:1883 or [::1]:1883; for TLS, "
               "mqtts://HOST:PORT"};
}

// The environment is not read here: submitted tasks pass through this too. connection_address() checks the rest.
Status check_written_address(const YamlNode& node, const AnswerSink& sink) {
  const auto variables = variables_in(sink.target);
  if (!variables) return node.error(variables.error().message);
  const bool has_login = sink.kind == AnswerSink::Kind::kMqtt && sink.target.find('@') != std::string::npos;
  if (!variables->empty() && !has_login) return {};
  const Status checked = check_address(sink.kind, sink.target);
  return checked ? checked : node.error(checked.error().message);
}

Result<std::string> text_without_variables(const YamlNode& node, std::string_view fallback) {
  TIDELINE_TRY(std::string text, node.text_or(std::string(fallback)));
  if (has_variables(text)) return node.error("${NAME} is expanded only in addresses: write the value itself");
  return text;
}

Status read_credentials(YamlMap& map, AnswerSink& sink) {
  TIDELINE_TRY(sink.user, text_without_variables(map.optional("user"), ""));
  TIDELINE_TRY(sink.password_file, map.optional("password_file").text_or(""));
  TIDELINE_TRY(sink.ca_file, map.optional("ca").text_or(""));
  return {};
}

bool lacks_port(const std::string& address) { return address.ends_with(']') || address.find(':') == std::string::npos; }

// Leaves HOST:PORT as the target.
Status read_broker_address(const YamlNode& node, AnswerSink& sink) {
  sink.is_mqtts = scheme_of(sink.target) == "mqtts";
  if (sink.is_mqtts) {
    sink.target.erase(0, kTlsScheme.size());
    if (sink.target.find('/') != std::string::npos && sink.target.find('@') == std::string::npos)
      return node.error("expected mqtts://HOST:PORT without a topic, which belongs in `topic`");
    if (lacks_port(sink.target) && !has_variables(sink.target)) sink.target += ":8883";
  }
  return check_written_address(node, sink);
}

Status read_mqtt_client(YamlMap& map, AnswerSink& sink) {
  const YamlNode certificate = map.optional("certificate"), key = map.optional("key"), id = map.optional("client_id");
  TIDELINE_TRY(sink.certificate_file, certificate.text_or(""));
  TIDELINE_TRY(sink.key_file, key.text_or(""));
  if (sink.certificate_file.empty() != sink.key_file.empty())
    return (sink.key_file.empty() ? certificate : key)
        .error("a client certificate needs both `certificate` and `key`, which may be the same file");
  TIDELINE_TRY(sink.client_id, text_without_variables(id, ""));
  const auto is_visible = [](char each) { return each >= ' ' && each <= '~' && each != '{'; };
  if (id.present() &&
      (sink.client_id.empty() || sink.client_id.size() > kClientIdBytesMax || !std::ranges::all_of(sink.client_id, is_visible)))
    return id.error(fmt::format("expected 1 to {} ASCII characters without braces, such as gateway-7", kClientIdBytesMax));
  return {};
}

Status read_mqtt_session(YamlMap& map, AnswerSink& sink) {
  TIDELINE_CHECK_OK(read_mqtt_client(map, sink));
  const YamlNode version = map.optional("version");
  TIDELINE_TRY(sink.mqtt_version, version.text_or(""));
  if (version.present() && sink.mqtt_version != "3.1.1" && sink.mqtt_version != "5")
    return version.error("expected 3.1.1 or 5: the version of MQTT");
  return read_credentials(map, sink);
}

Status read_mqtt(YamlMap& map, const YamlNode& mqtt, AnswerSink& sink) {
  TIDELINE_CHECK_OK(read_broker_address(mqtt, sink));
  const YamlNode topic = map.optional("topic");
  TIDELINE_TRY(sink.topic, text_without_variables(topic, kTopic));
  if (sink.topic.empty() || sink.topic.size() > kTopicBytesMax || sink.topic.find_first_of("+#") != std::string::npos)
    return topic.error(fmt::format("expected a topic such as home/{{task}}, of at most {} bytes and without + and #, found '{}'",
                                   kTopicBytesMax, shown_value(sink.topic)));
  TIDELINE_TRY(sink.picture, map.optional("picture").boolean_or(false));
  TIDELINE_TRY(sink.home_assistant, map.optional("home_assistant").boolean_or(false));
  return read_mqtt_session(map, sink);
}

Status read_post(YamlMap& map, const YamlNode& post, AnswerSink& sink) {
  TIDELINE_CHECK_OK(check_written_address(post, sink));
  TIDELINE_CHECK_OK(read_credentials(map, sink));
  TIDELINE_TRY(sink.token_file, map.optional("token_file").text_or(""));
  TIDELINE_TRY(sink.picture, map.optional("picture").boolean_or(false));
  const YamlNode format = map.optional("format");
  TIDELINE_TRY(const std::string name, format.text_or("json"));
  const auto known = std::ranges::find(kSinkFormats, name, &SinkFormat::name);
  if (known == kSinkFormats.end()) return format.error("expected json, ntfy or chat");
  sink.format = known->format;
  if (sink.picture && !known->takes_picture)
    return format.error("`format: " + name + "` sends only text: remove `picture`, or use `format: ntfy`");
  return {};
}

// Exact, and as a person would write it.
std::string cooldown_text(std::int64_t ms) {
  if (ms % 60'000 == 0) return fmt::format("{}min", ms / 60'000);
  return ms % 1'000 == 0 ? fmt::format("{}s", ms / 1'000) : fmt::format("{}ms", ms);
}

Status read_alert_times(YamlMap& map, AnswerFilter& filter) {
  TIDELINE_TRY(filter.hours, read_hours(map.optional("hours")));
  const YamlNode cooldown = map.optional("cooldown");
  if (!cooldown.present()) return {};
  const Result<Millis> time = cooldown.duration_or(Millis(0));
  if (!time || *time < Millis(1) || *time > kCooldownMax)
    return cooldown.error("expected a duration from 1ms to 24h, such as 30s or 5min");
  filter.cooldown_ms = std::llround(time->count());
  return {};
}

Status read_retention(YamlMap& map, AnswerSink& sink) {
  const YamlNode bytes = map.optional("bytes");
  TIDELINE_TRY(sink.bytes_max, bytes.bytes_or(sink.bytes_max));
  if (bytes.present() && sink.bytes_max < kRetentionBytesMin) return bytes.error("expected at least 1MB, such as 5GB");
  return {};
}

// "HOST[:PORT][/TOPIC]" as an entry.
Result<std::string> broker_entry(const AddressParts& parts, bool uses_tls) {
  if (!parts.credentials.empty()) return Error{ErrorCode::kInvalidArgument, std::string(kBrokerLogin)};
  const std::size_t slash = parts.rest.find('/');
  std::string broker(parts.rest.substr(0, slash));
  // A variable may hold the port too.
  TIDELINE_TRY(const std::string expanded, with_environment(broker));
  if (lacks_port(expanded)) broker += uses_tls ? ":8883" : ":1883";
  if (uses_tls) broker.insert(0, kTlsScheme);
  const std::string topic(slash == std::string_view::npos ? "" : parts.rest.substr(slash + 1));
  return fmt::format("{{mqtt: {}{}}}", in_quotes(broker), topic.empty() ? "" : ", topic: " + in_quotes(topic));
}

// What a command line names, as an entry of `answers:`.
Result<std::string> entry_of(const std::string& text) {
  if (text.starts_with('{')) return text;
  std::string scheme = scheme_of(text);
  if (scheme == "mqtt" || scheme == "mqtts") return broker_entry(address_parts(text), scheme == "mqtts");
  if (text.starts_with("${")) {
    TIDELINE_TRY(const std::string address, with_environment(text));
    scheme = scheme_of(address);
  } else if (!looks_like_url(text)) {
    return fmt::format("{{file: {}}}", in_quotes(text));
  }
  if (scheme == "http" || scheme == "https") return fmt::format("{{post: {}}}", in_quotes(text));
  const std::string expected = scheme == "mqtt" || scheme == "mqtts"
                                   ? fmt::format("write '{}://${{HOST}}:PORT/TOPIC' or '{{mqtt: \"${{BROKER}}\"}}'", scheme)
                                   : "expected a file, mqtt://HOST:PORT/TOPIC, mqtts://.., http://.. or https://..";
  return Error{ErrorCode::kInvalidArgument, fmt::format("--events '{}': {}", shown_host(text), expected)};
}

}  // namespace

Status read_filter(YamlMap& map, AnswerFilter& filter) {
  if (const YamlNode classes = map.optional("classes"); classes.present()) {
    TIDELINE_TRY(const std::vector<YamlNode> names, classes.list());
    if (names.empty() || names.size() > limits::kLabelsMax)
      return classes.error("expected a list of classes such as [person, car]");
    for (const YamlNode& name : names) {
      TIDELINE_TRY(filter.classes.emplace_back(), name.text());
    }
  }
  const YamlNode score = map.optional("score");
  TIDELINE_TRY(filter.score, score.number_or(0));
  if (filter.score < 0 || filter.score > 1) return score.error("expected the minimum score, 0 to 1");
  TIDELINE_TRY(filter.changes, map.optional("changes").boolean_or(false));
  const YamlNode visits = map.optional("visits");
  TIDELINE_TRY(filter.visits, visits.boolean_or(false));
  if (filter.visits && filter.changes)
    return visits.error("`visits` and `changes` select different events: write a separate entry for each");
  if (const YamlNode zones = map.optional("zones"); zones.present()) {
    const auto names = zones.list();
    if (!names || names->empty() || names->size() > kZonesMax)
      return zones.error("expected a list of the task's zones such as [drive]; their points belong in the task");
    for (const YamlNode& name : *names) {
      TIDELINE_TRY(filter.zones.emplace_back(), name.text());
      if (!is_zone_name(filter.zones.back())) return name.error(fmt::format("a zone's name must be {}", kZoneNameRule));
    }
  }
  return {};
}

std::vector<std::string> filter_keys(const AnswerFilter& filter) {
  std::vector<std::string> keys;
  const auto add_list = [&](std::string_view key, const std::vector<std::string>& names) {
    // A JSON string is one in YAML too.
    std::vector<std::string> quoted;
    for (const std::string& name : names)
      quoted.push_back(nlohmann::json(name).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
    if (!names.empty()) keys.push_back(fmt::format("{}: [{}]", key, fmt::join(quoted, ", ")));
  };
  add_list("classes", filter.classes);
  if (filter.score > 0) keys.push_back(fmt::format("score: {}", filter.score));
  if (filter.changes) keys.emplace_back("changes: true");
  if (filter.visits) keys.emplace_back("visits: true");
  add_list("zones", filter.zones);
  add_list("hours", hours_texts(filter.hours));
  if (filter.cooldown_ms > 0) keys.push_back("cooldown: " + cooldown_text(filter.cooldown_ms));
  return keys;
}

Result<std::optional<NodeSink>> read_node_sink(const YamlNode& node) {
  TIDELINE_TRY(YamlMap map, node.map());
  const YamlNode name = map.optional("node_sink");
  if (!name.present()) return std::optional<NodeSink>();
  NodeSink sink;
  TIDELINE_TRY(sink.name, name.text());
  if (!is_name(sink.name))
    return name.error(fmt::format("expected a name from the node's file of sinks (`tideline node --sinks`): {}", kNameRule));
  if (map.optional(kOnlyTasksKey).present() || map.optional(kExceptTasksKey).present())
    return node.error("a `node_sink` cannot name tasks: list it under the `events` of those tasks");
  for (const char* key : {"hours", "cooldown", "picture"})
    if (const YamlNode own = map.optional(key); own.present())
      return own.error(fmt::format(
          "a task cannot set `{}` for a node's sink: write it, and the other filters, in that node's file of sinks", key));
  TIDELINE_CHECK_OK(read_filter(map, sink.filter));
  TIDELINE_CHECK_OK(map.finish());
  return std::optional(std::move(sink));
}

Result<AnswerSink> read_broker(YamlMap& map, const YamlNode& address) {
  AnswerSink broker{.kind = AnswerSink::Kind::kMqtt};
  TIDELINE_TRY(broker.target, address.text());
  TIDELINE_CHECK_OK(read_broker_address(address, broker));
  TIDELINE_CHECK_OK(read_mqtt_session(map, broker));
  return broker;
}

std::string written_target(const AnswerSink& sink) { return std::string(sink.is_mqtts ? kTlsScheme : "") + sink.target; }

void resolve_paths(AnswerSink& sink, const std::string& folder) {
  const auto resolve = [&](std::string& file) {
    if (!file.empty()) file = (std::filesystem::path(folder) / file).string();
  };
  const bool is_path = sink.kind == AnswerSink::Kind::kFile || sink.kind == AnswerSink::Kind::kPictures;
  if (is_path && sink.target != "-") resolve(sink.target);
  for (std::string* file : {&sink.password_file, &sink.token_file, &sink.ca_file, &sink.certificate_file, &sink.key_file})
    resolve(*file);
}

Result<AnswerSink> read_answer_sink(const YamlNode& node, SinkScope* scope) {
  TIDELINE_TRY(YamlMap map, node.map());
  if (map.optional("node_sink").present())
    return node.error("`node_sink` works only in a fleet file, for a camera that a node reads; here expected one of " +
                      std::string(kPlaces));
  AnswerSink sink;
  constexpr std::array<std::pair<const char*, AnswerSink::Kind>, 5> kKinds{{{"file", AnswerSink::Kind::kFile},
                                                                            {"command", AnswerSink::Kind::kCommand},
                                                                            {"mqtt", AnswerSink::Kind::kMqtt},
                                                                            {"post", AnswerSink::Kind::kPost},
                                                                            {"pictures", AnswerSink::Kind::kPictures}}};
  std::optional<YamlNode> place;
  for (const auto& [key, kind] : kKinds) {
    const YamlNode found = map.optional(key);
    if (!found.present()) continue;
    if (place) return node.error(fmt::format("expected one of {}, found two: write a separate entry for each sink", kPlaces));
    place = found;
    sink.kind = kind;
  }
  if (!place) return node.error(fmt::format("expected one of {}: the sink that receives the results", kPlaces));
  TIDELINE_TRY(sink.target, place->text());
  if (sink.target.empty()) return node.error("expected a file, a command or an address, found nothing");
  const bool is_path = sink.kind == AnswerSink::Kind::kFile || sink.kind == AnswerSink::Kind::kPictures;
  if (is_path && !scheme_of(sink.target).empty()) return place->error("expected a path, found an address: use `post` or `mqtt`");
  if (sink.kind == AnswerSink::Kind::kMqtt) TIDELINE_CHECK_OK(read_mqtt(map, *place, sink));
  if (sink.kind == AnswerSink::Kind::kPost) TIDELINE_CHECK_OK(read_post(map, *place, sink));
  if (is_path && sink.target != "-") TIDELINE_CHECK_OK(read_retention(map, sink));
  TIDELINE_CHECK_OK(read_filter(map, sink.filter));
  TIDELINE_CHECK_OK(read_alert_times(map, sink.filter));
  if (scope != nullptr) {
    TIDELINE_TRY(*scope, read_sink_scope(map));
  }
  TIDELINE_CHECK_OK(map.finish());
  return sink;
}

Result<AnswerSink> parse_answer_sink(const std::string& text) {
  TIDELINE_TRY(const std::string entry, entry_of(text));
  TIDELINE_TRY(const YamlNode yaml, parse_yaml(entry, "--events"));
  return read_answer_sink(yaml);
}

std::string with_names(std::string text, const std::string& task, const std::string& source) {
  return with(with(std::move(text), "{task}", task), "{source}", source);
}

Result<std::string> connection_address(const AnswerSink& sink) {
  if (sink.kind != AnswerSink::Kind::kMqtt && sink.kind != AnswerSink::Kind::kPost) return sink.target;
  // "{task}" in a password or token is no placeholder.
  TIDELINE_TRY(std::string address, with_environment(sink.target, "{}"));
  TIDELINE_CHECK_OK(check_address(sink.kind, address));
  return address;
}

std::string shown(const AnswerSink& sink) {
  return sink.kind == AnswerSink::Kind::kPost ? shown_host(sink.target) : shown_value(sink.target, 200);
}

Result<std::string> read_secret(const std::string& path) {
  if (path.empty()) return std::string();
  TIDELINE_TRY(const std::string bytes, read_file(path, kSecretFileBytesMax));
  const std::string name = printable(path, 400);
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(bytes, name, storage));
  const std::vector<std::string> lines = split(text, '\n');
  const auto is_filled = [](const std::string& line) { return line.find_first_not_of(" \t") != std::string::npos; };
  const auto secret = std::find_if(lines.begin(), lines.end(), is_filled);
  if (secret == lines.end())
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected a password or token, the file is empty", name)};
  // A zero byte would end it early, unnoticed.
  if (std::any_of(secret->begin(), secret->end(),
                  [](char each) { return static_cast<unsigned char>(each) < ' ' && each != '\t'; }))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}:{}: expected a password or token, found control characters: save the file as UTF-8 text", name,
                             secret - lines.begin() + 1)};
  return *secret;
}

}  // namespace tideline::answers
