// Any text as the trace of an emulated cluster.
#include <cstdint>
#include <cstdlib>

#include "control/local/trace.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const Cluster cluster{.nodes = {{.name = "gateway"}, {.name = "server"}}, .links = {{.from = NodeId{0}, .to = NodeId{1}}}};
  const auto trace = parse_trace({reinterpret_cast<const char*>(data), size}, "trace.csv", cluster);
  if (!trace) return 0;
  for (const TraceEvent& event : *trace)
    if (event.index >= (event.is_link ? cluster.links.size() : cluster.nodes.size()) || !(event.at >= Millis(0))) std::abort();
  return 0;
}
