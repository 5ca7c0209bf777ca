#include "control/coordinator/stream_sinks.h"

#include <algorithm>

#include "runtime/events/stream_format.h"

namespace tideline::fleet {

std::string add_node_sinks(const FleetTask& task, const ModelSignature& signature, wire::StartStream& stream) {
  if (task.node_sinks.empty()) return {};
  const bool tracks =
      !task.zones.empty() || std::ranges::any_of(task.node_sinks, [](const auto& sink) { return sink.filter.needs_tracking(); });
  StreamFormat format{.signature = signature, .zones = task.zones.items()};
  for (const answers::NodeSink& sink : task.node_sinks) {
    stream.sinks.push_back(
        {.name = sink.name, .classes = sink.filter.classes, .score = sink.filter.score, .changes = sink.filter.changes});
    if (tracks) format.filters.push_back(sink.filter);
  }
  std::string text = write_stream_format(format);
  stream.format_bytes = static_cast<std::uint32_t>(text.size());
  return text;
}

}  // namespace tideline::fleet
