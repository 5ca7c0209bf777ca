// Where a sensor's readings come from: `frames:` of a task, or `run --input` (docs/formats/fleet.md#readings). A value.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/source_health.h"
#include "core/series/reading.h"
#include "core/series/reading_rules.h"

namespace tideline::series {

struct ReadingSource {
  enum class Kind : std::uint8_t { kFile, kCommand, kMqtt, kListen };
  Kind kind = Kind::kFile;
  std::string target = {};          // a path, a shell command or HOST:PORT, as written
  std::string topic = {};           // of MQTT; may have wildcards
  answers::AnswerSink broker = {};  // of MQTT: its address, login and version
  ReadingFormat format = {};
  ReadingRules rules = {};
  std::chrono::milliseconds timeout = camera::kDefaultTimeout;  // without a usable reading for this long, the source is away

  // The key that names the target: "file", "command", "mqtt" or "listen".
  std::string_view key() const;
  bool operator==(const ReadingSource&) const = default;
};

// Whether the text names readings: a .csv, .tsv, .jsonl or .ndjson file, mqtt://.., or a map in braces.
bool names_readings(std::string_view text);
// Whether the node is such a text, or a map with the key `mqtt`, `file` or `fields`.
bool names_readings(const YamlNode& node);

Result<ReadingSource> read_reading_source(const YamlNode& node);
// As a command line names it.
Result<ReadingSource> parse_reading_source(const std::string& text);

// Makes its relative paths relative to `folder`.
void resolve_paths(ReadingSource& source, const std::string& folder);

}  // namespace tideline::series
