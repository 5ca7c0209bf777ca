#include "research/reproduce/server_throughput.h"

#include <limits>

#include "core/base/check.h"
#include "research/reproduce/neurosurgeon.h"

namespace tideline::sim {

ServerThroughput server_throughput(std::span<const QueryKind> kinds, double load) {
  TIDELINE_CHECK(!kinds.empty() && load > 0 && load < 1);
  double offloaded_ms = 0;
  double partitioned_ms = 0;
  for (const QueryKind& kind : kinds) {
    const std::size_t cut = neurosurgeon_cut(*kind.phone, *kind.server, kind.bytes_per_s, load, false).blocks;
    for (std::size_t i = 0; i < kind.server->blocks.size(); ++i) {
      const double ms = kind.server->blocks[i].time.count();
      offloaded_ms += ms;
      if (i >= cut) partitioned_ms += ms;
    }
  }
  const auto per_s = [&](double sum_ms) {
    return sum_ms > 0 ? 1e3 * load * static_cast<double>(kinds.size()) / sum_ms : std::numeric_limits<double>::infinity();
  };
  return {.offloaded_per_s = per_s(offloaded_ms), .partitioned_per_s = per_s(partitioned_ms)};
}

}  // namespace tideline::sim
