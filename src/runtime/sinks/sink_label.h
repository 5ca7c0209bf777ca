// What tells a webhook from others of its host without its path, which may be a secret. Thread-safe.
#pragma once

#include <string>

#include "core/endpoints/answer_sink.h"

namespace tideline::answers {

// sink_name(), and a webhook's format and filter: "https://ntfy.example (ntfy, person, visits)".
std::string sink_label(const AnswerSink& sink);

}  // namespace tideline::answers
