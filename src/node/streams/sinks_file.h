// The sinks of a node, as its operator names them (docs/guides/cameras.md). Callers send the names only.
//
//   alarm: {mqtt: "127.0.0.1:1883", topic: "alarm/{task}"}
//   archive: {file: events.jsonl, classes: [person]}
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/endpoints/answer_sink.h"

namespace tideline::streams {

using NamedSinks = std::map<std::string, answers::AnswerSink, std::less<>>;

// `name` is what errors call the text.
Result<NamedSinks> parse_sinks(std::string_view yaml, const std::string& name);
// Paths are relative to the file.
Result<NamedSinks> load_sinks(const std::string& path);

}  // namespace tideline::streams
