#include "core/endpoints/sink_options.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/log.h"

namespace tideline::answers {
namespace {

void warn_about_file_name(const std::string& name) {
  const std::string shown = shown_value(name, 200);
  if (const std::string host = name.substr(0, name.find('/')); host.find(':') != std::string::npos && parse_address(host))
    log(LogLevel::kWarning, fmt::format("events go to a file named '{0}'; for a broker, write mqtt://{0}", shown));
  else if (lower_case(name).ends_with(".csv"))
    log(LogLevel::kWarning, fmt::format("'{}' gets one JSON event per line, not CSV (docs/formats/events.md)", shown));
}

}  // namespace

Result<std::vector<AnswerSink>> parse_sink_options(const std::vector<std::string>& texts) {
  if (texts.size() > limits::kAnswerSinksMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--events (--answers): at most {} sinks", limits::kAnswerSinksMax)};
  std::vector<AnswerSink> sinks;
  for (const std::string& text : texts) {
    TIDELINE_TRY(AnswerSink sink, parse_answer_sink(text));
    if (std::ranges::find(sinks, sink) != sinks.end()) continue;
    if (sink.kind == AnswerSink::Kind::kFile) warn_about_file_name(sink.target);
    sinks.push_back(std::move(sink));
  }
  return sinks;
}

}  // namespace tideline::answers
