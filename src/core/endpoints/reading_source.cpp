#include "core/endpoints/reading_source.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/encoding.h"
#include "core/base/text.h"
#include "core/endpoints/timeouts.h"
#include "core/platform/environment.h"
#include "core/series/cells.h"
#include "core/series/reading_keys.h"

namespace tideline::series {
namespace {

// In the order of ReadingSource::Kind.
constexpr std::array<std::string_view, 4> kReadingKinds{"file", "command", "mqtt", "listen"};
constexpr std::array<std::string_view, 4> kReadingEndings{".csv", ".tsv", ".jsonl", ".ndjson"};
constexpr std::size_t kReadingTargetBytesMax = 4096;
constexpr std::size_t kFilterBytesMax = 200;

// MQTT 3.1.1, 4.7.1.
Status check_topic_filter(const std::string& topic) {
  const auto error = [&](std::string_view expected) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("expected {}, found '{}'", expected, printable(topic))};
  };
  const auto is_control = [](char each) { return static_cast<unsigned char>(each) < ' ' || each == '\x7f'; };
  if (topic.empty() || topic.size() > kFilterBytesMax || !is_utf8(topic) || std::ranges::any_of(topic, is_control))
    return error(fmt::format("a topic such as plant/pump or plant/+/vibration, of at most {} bytes", kFilterBytesMax));
  if (has_variables(topic)) return error("the topic itself: ${NAME} is expanded only in addresses");
  if (topic.starts_with("$share/")) return error("no shared subscription, since a window needs all readings of its sensor");
  const std::vector<std::string> levels = split(topic, '/');
  for (const std::string& level : levels)
    if (level.find_first_of("+#") != std::string::npos && level != "+" && (level != "#" || &level != &levels.back()))
      return error("'+' as a whole level, and '#' only as the last one");
  return {};
}

// With a topic for each field no message is a whole reading, so skipping incomplete ones means joining them.
Status join_field_topics(ReadingSource& source) {
  if (source.topic.find("{field}") == std::string::npos) return {};
  if (source.rules.on_invalid == OnInvalid::kSkip) source.rules.on_invalid = OnInvalid::kJoin;
  if (source.rules.on_invalid != OnInvalid::kRestart) return {};
  return Error{ErrorCode::kInvalidArgument,
               "no message of a topic for each field has all fields: set `invalid: join` or `invalid: repeat`"};
}

Status check_encoding(const ReadingSource& source) {
  if (source.format.encoding.empty()) return {};
  if (source.kind == ReadingSource::Kind::kMqtt) return Error{ErrorCode::kInvalidArgument, "MQTT messages are UTF-8: remove it"};
  TIDELINE_TRY(const std::string line_end, to_utf8("\n", source.format.encoding));
  if (source.kind != ReadingSource::Kind::kCommand || line_end == "\n") return {};
  return Error{ErrorCode::kInvalidArgument, "a command's lines must end in one byte: convert its output with `iconv`"};
}

// A file, or mqtt[s]://HOST[:PORT]/TOPIC.
Result<ReadingSource> short_source(const std::string& text) {
  if (!scheme_of(text).starts_with("mqtt")) return ReadingSource{.target = text};
  const std::size_t slash = text.find('/', text.find("://") + 3);
  ReadingSource source{.kind = ReadingSource::Kind::kMqtt, .topic = slash == std::string::npos ? "" : text.substr(slash + 1)};
  // The topic may have an '@', and a password a slash.
  const auto broker = answers::parse_answer_sink(text.substr(0, slash));
  if (!broker)
    return Error{
        ErrorCode::kInvalidArgument,
        "expected mqtt://HOST:PORT/TOPIC or mqtts://..; for a login write '{mqtt: \"HOST:PORT\", topic: TOPIC, user: NAME, "
        "password_file: FILE, ca: FILE}'"};
  TIDELINE_CHECK_OK(check_topic_filter(source.topic));
  source.target = answers::written_target(*broker);
  source.broker = {.kind = broker->kind, .target = broker->target, .is_mqtts = broker->is_mqtts};
  TIDELINE_CHECK_OK(join_field_topics(source));
  return source;
}

Status read_target(const YamlNode& node, YamlMap& map, ReadingSource& source) {
  TIDELINE_TRY(source.target, node.text());
  if (source.target.empty() || source.target.size() > kReadingTargetBytesMax || source.target.find('\0') != std::string::npos)
    return node.error(fmt::format("expected 1 to {} bytes", kReadingTargetBytesMax));
  if (source.kind == ReadingSource::Kind::kListen)
    if (const auto address = parse_address(source.target); !address) return node.error(address.error().message);
  if (source.kind != ReadingSource::Kind::kMqtt) return {};
  TIDELINE_TRY(source.broker, answers::read_broker(map, node));
  const YamlNode topic = map.required("topic");
  TIDELINE_TRY(source.topic, topic.text());
  const Status checked = check_topic_filter(source.topic);
  return checked ? checked : topic.error(checked.error().message);
}

}  // namespace

std::string_view ReadingSource::key() const { return kReadingKinds[static_cast<std::size_t>(kind)]; }

bool names_readings(std::string_view text) {
  const std::string scheme = scheme_of(text);
  if (!scheme.empty()) return scheme == "mqtt" || scheme == "mqtts";
  const std::string lower = lower_case(text);
  return (text.starts_with('{') && text.ends_with('}')) ||
         std::ranges::any_of(kReadingEndings, [&](std::string_view ending) { return lower.ends_with(ending); });
}

bool names_readings(const YamlNode& node) {
  if (auto map = node.map())
    return map->optional("mqtt").present() || map->optional("file").present() || map->optional("fields").present();
  const auto text = node.text();
  return text && !text->starts_with('{') && names_readings(*text);
}

Result<ReadingSource> read_reading_source(const YamlNode& node) {
  if (const auto text = node.text()) {
    auto source = short_source(*text);
    if (!source) return node.error(source.error().message);
    return source;
  }
  TIDELINE_TRY(YamlMap map, node.map());
  ReadingSource source;
  std::optional<YamlNode> target;
  for (std::size_t kind = 0; kind < kReadingKinds.size(); ++kind) {
    const YamlNode found = map.optional(kReadingKinds[kind]);
    if (!found.present()) continue;
    if (target) return node.error("expected one of the keys mqtt, file, command and listen, found two");
    target = found;
    source.kind = static_cast<ReadingSource::Kind>(kind);
  }
  if (!target) return node.error("readings come from one of the keys mqtt, file, command and listen; found none");
  TIDELINE_CHECK_OK(read_target(*target, map, source));
  if (const YamlNode fields = map.optional("fields"); fields.present()) {
    TIDELINE_TRY(source.format.fields, read_field_names(fields));
  }
  // Before the keys too, because `max_age` depends on the rule.
  TIDELINE_CHECK_OK(join_field_topics(source));
  TIDELINE_CHECK_OK(read_reading_keys(map, source.format, source.rules));
  if (const Status joined = join_field_topics(source); !joined) return node.error(joined.error().message);
  if (const Status fits = check_encoding(source); !fits) return map.optional("encoding").error(fits.error().message);
  if (source.kind != ReadingSource::Kind::kFile) {
    TIDELINE_TRY(source.timeout, camera::read_timeout(map.optional("timeout")));
  }
  TIDELINE_CHECK_OK(map.finish());
  return source;
}

Result<ReadingSource> parse_reading_source(const std::string& text) {
  if (!text.starts_with('{') || !text.ends_with('}')) return short_source(text);
  TIDELINE_TRY(const YamlNode yaml, parse_yaml(text, "--input"));
  return read_reading_source(yaml);
}

void resolve_paths(ReadingSource& source, const std::string& folder) {
  if (source.kind == ReadingSource::Kind::kFile) source.target = (std::filesystem::path(folder) / source.target).string();
  if (source.kind == ReadingSource::Kind::kMqtt) answers::resolve_paths(source.broker, folder);
}

}  // namespace tideline::series
