// StreamFormat: what a node needs to build a stream's events for its own sinks. It travels as text in START_STREAM. A value; the
// functions are pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/zone.h"
#include "runtime/events/model_signature.h"

namespace tideline {

struct StreamFormat {
  ModelSignature signature = {};
  std::vector<Zone> zones = {};
  std::vector<answers::AnswerFilter> filters =
      {};  // of StartStream::sinks, with all keys; empty: they are as the message has them
};

// Without zones and filters the text is that of write_signature().
std::string write_stream_format(const StreamFormat& format);
// kInvalidArgument for anything else.
Result<StreamFormat> parse_stream_format(std::string_view text);

}  // namespace tideline
