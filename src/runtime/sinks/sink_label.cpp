#include "runtime/sinks/sink_label.h"

#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/endpoints/sink_formats.h"
#include "runtime/sinks/destination.h"

namespace tideline::answers {

std::string sink_label(const AnswerSink& sink) {
  std::vector<std::string> words;
  if (sink.notifies()) words.emplace_back(format_name(sink));
  words.insert(words.end(), sink.filter.classes.begin(), sink.filter.classes.end());
  words.insert(words.end(), sink.filter.zones.begin(), sink.filter.zones.end());
  if (sink.filter.visits) words.emplace_back("visits");
  if (sink.picture) words.emplace_back("picture");
  if (sink.kind != AnswerSink::Kind::kPost || words.empty()) return sink_name(sink);
  return fmt::format("{} ({})", sink_name(sink), printable(fmt::format("{}", fmt::join(words, ", ")), 80));
}

}  // namespace tideline::answers
