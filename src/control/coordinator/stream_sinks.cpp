#include "control/coordinator/stream_sinks.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/refusals.h"
#include "net/wire/group_sinks.h"
#include "net/wire/zone_stays.h"
#include "runtime/events/stream_format.h"

namespace tideline::fleet {

Result<std::string> add_node_sinks(const FleetTask& task, const ModelSignature& signature, const Peer& peer,
                                   const std::string& node, wire::StartStream& stream) {
  if (task.node_sinks.empty()) return std::string();
  const auto too_old = [&](std::string_view what) {
    return node_too_old(node, fmt::format("for {} with a `node_sink`: update it", what), ErrorCode::kInvalidArgument);
  };
  const bool tracks =
      !task.zones.empty() || std::ranges::any_of(task.node_sinks, [](const auto& sink) { return sink.filter.needs_tracking(); });
  const bool has_stays = std::ranges::any_of(task.zones, [](const Zone& zone) { return zone.min_stay_ms > 0; });
  if (tracks && !peer.knows(wire::kCapStreamVisits)) return too_old("`zones` and `visits`");
  if (has_stays && !peer.knows(wire::kCapZoneStays)) return too_old("a zone's `min_stay`");
  if (!task.devices.empty() && !peer.knows(wire::kCapGroupSinks)) return too_old("`devices`");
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
