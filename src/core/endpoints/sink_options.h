// The sinks of `--events`, and of the libraries' option of that name.
#pragma once

#include <string>
#include <vector>

#include "core/endpoints/answer_sink.h"

namespace tideline::answers {

// Each sink once. Logs a warning for a file name that suggests another kind of sink.
Result<std::vector<AnswerSink>> parse_sink_options(const std::vector<std::string>& texts);

inline bool is_standard_output(const AnswerSink& sink) { return sink.kind == AnswerSink::Kind::kFile && sink.target == "-"; }

}  // namespace tideline::answers
