// Destination: what identifies a sink across restarts and edits of its configuration. Paths are resolved, and ${NAME} is
// expanded.
#pragma once

#include <string>
#include <vector>

#include "core/endpoints/answer_sink.h"
#include "core/http_client/url.h"

namespace tideline::answers {

struct Destination {
  // A hash of where events end up: the kind, and the path, the command, the broker with its topic, or the URL without user and
  // password. Position, filter and credentials are no part of it.
  std::string key;
  // A hash of how it is reached: user, secret files, certificates, protocol version and a webhook's format. One URL with two
  // tokens may be two receivers. Passwords themselves are no part of it.
  std::string access;
  bool operator==(const Destination&) const = default;
};

// Paths below the folder of `store` are taken relative to it, so that a site's folder can be moved.
Destination destination_of(const AnswerSink& sink, const std::string& store);
// "STORE-KEY-ACCESS".
std::string spool_path(const std::string& store, const Destination& destination);

// For status and logs: of a command only the program, because its arguments may hold tokens.
std::string sink_name(const AnswerSink& sink);
// One name for each of `sinks`. Names leave out paths and arguments, so later destinations of the same name get " #2", " #3".
std::vector<std::string> distinct_sink_names(const std::vector<AnswerSink>& sinks, const std::string& store);
// The key that selects the kind in a configuration: "file", "mqtt".
std::string kind_name(AnswerSink::Kind kind);

// The parts of an HTTP sink's URL; empty if it has none.
using UrlParts = http_client::Url;
UrlParts url_parts(const AnswerSink& sink);

}  // namespace tideline::answers
