// Where answers go: one entry of a list `answers:` (docs/formats/events.md). A value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/base/yaml.h"
#include "core/endpoints/hours.h"
#include "core/endpoints/sink_scope.h"

namespace tideline::answers {

// Which events a place is told of; without any of it all of them.
struct AnswerFilter {
  std::vector<std::string> classes;     // labels, or numbers as text
  double score = 0;                     // the least
  bool changes = false;                 // only when what is seen changed (event_filter.h)
  bool visits = false;                  // enters and leaves instead of the results of frames
  std::vector<std::string> zones = {};  // only objects in these
  std::vector<DailyPeriod> hours = {};  // empty: the whole day
  std::int64_t cooldown_ms = 0;         // the least time between two alerts of one class; 0: none

  bool needs_tracking() const { return visits || !zones.empty(); }
  bool operator==(const AnswerFilter&) const = default;
};

struct AnswerSink {
  enum class Kind : std::uint8_t {
    kFile,      // JSON lines; "-" is standard output
    kCommand,   // started once, each event a line on its standard input
    kMqtt,      // a broker
    kPost,      // an HTTP server
    kPictures,  // a folder: what was found is drawn on each picture
  };
  Kind kind = Kind::kFile;
  // A file; a command as a shell reads it; host:port; http://.. with {task} and {source} as in a topic. As written: an address
  // may contain ${NAME} and secrets. Connect to connection_address(), print shown().
  std::string target;
  std::string topic;  // of MQTT; {task} and {source} stand for their names
  // Of MQTT and HTTP:
  std::string user;           // empty: none
  std::string password_file;  // its first line; empty: none
  std::string token_file;     // HTTP: sent as "Authorization: Bearer .."; empty: none
  std::string ca_file;        // certificates for the other end's; empty: those of the system
  // Of MQTT:
  bool is_mqtts = false;              // the address was written with mqtts://
  std::string certificate_file = {};  // the client's, with its chain; empty: none
  std::string key_file = {};
  std::string client_id = {};     // empty: generated
  bool picture = false;           // the marked picture stands on TOPIC/picture; of HTTP, it is in the request
  bool home_assistant = false;    // it finds the tasks by itself (task_states.h)
  std::string mqtt_version = {};  // "5" or "3.1.1"; empty: the newest that the broker speaks
  // Of HTTP:
  enum class Format : std::uint8_t { kJson, kNtfy, kChat };
  Format format = Format::kJson;
  // Of files and pictures: the retention, beyond which the oldest are deleted. 0: none.
  Bytes bytes_max = 0;
  AnswerFilter filter;

  // It sends sentences to people.
  bool notifies() const { return format != Format::kJson; }
  // Those of a notification are all that it sends of a camera.
  bool wants_visits() const { return filter.visits || notifies(); }
  bool wants_pictures() const { return picture || kind == Kind::kPictures; }
  bool uses_mqtt_tls() const { return is_mqtts || !ca_file.empty() || !certificate_file.empty(); }
  bool operator==(const AnswerSink&) const = default;
};

// A sink that a node's operator has named (`tideline node --sinks`), as a task refers to it.
struct NodeSink {
  std::string name;
  AnswerFilter filter;
  bool operator==(const NodeSink&) const = default;
};

// The keys `classes`, `score`, `changes`, `visits` and `zones` of an entry: those that a task may add to a node's sink.
Status read_filter(YamlMap& map, AnswerFilter& filter);
// "key: value" for each key that is set, also `hours` and `cooldown`.
std::vector<std::string> filter_keys(const AnswerFilter& filter);

// {node_sink: alarm, classes: [person]}; nothing for an entry without the key `node_sink`.
Result<std::optional<NodeSink>> read_node_sink(const YamlNode& node);

// A broker to read from: `address`, and the keys of `map` for its login, TLS, client id and version.
Result<AnswerSink> read_broker(YamlMap& map, const YamlNode& address);

// The value of the sink's first key, such as `mqtt`: the target, and mqtts:// where it was given.
std::string written_target(const AnswerSink& sink);

// Makes the sink's relative paths relative to `folder`.
void resolve_paths(AnswerSink& sink, const std::string& folder);

// {file: answers.jsonl}, {command: "./notify"}, {mqtt: "127.0.0.1:1883", topic: "home/{task}"}, {post: "http://127.0.0.1/door"},
// {pictures: seen, classes: [person], score: 0.5, changes: true}.
// `scope`: if given, the entry may name its tasks.
Result<AnswerSink> read_answer_sink(const YamlNode& node, SinkScope* scope = nullptr);

// A place as a command line names it: "seen.jsonl", "-" (standard output), "mqtt://HOST:PORT/TOPIC", "http://..", or an entry as
// above.
Result<AnswerSink> parse_answer_sink(const std::string& text);

// `text` with the names in place of {task} and {source}: they are safe in topics and addresses, since core/base/name.h allows
// neither
// '/' nor '+' nor '#' nor '%'.
std::string with_names(std::string text, const std::string& task, const std::string& source);

// The target with ${NAME} expanded (core/platform/environment.h), for connecting only: never log or store it. Of an http address,
// {task} and {source} remain. Targets that are no addresses are returned unchanged. Errors contain no value of a variable.
Result<std::string> connection_address(const AnswerSink& sink);

// The sink's name in logs and errors, never expanded: of an http address scheme, host and port, since the rest may be a secret.
std::string shown(const AnswerSink& sink);

// The password or token in a text file (core/base/file_text.h): its first line that is not blank. Nothing for an empty `path`.
// Errors name the file and never its content.
Result<std::string> read_secret(const std::string& path);

}  // namespace tideline::answers
