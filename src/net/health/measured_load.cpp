#include "net/health/measured_load.h"

#include "net/client/client.h"

namespace tideline {
namespace {

constexpr std::chrono::seconds kAnswersWithin{3};

}  // namespace

std::vector<std::optional<double>> measured_loads(const Cluster& cluster, Transport& transport, const Control& control) {
  ClusterClient client(transport, cluster, kAnswersWithin);
  std::vector<std::optional<double>> loads;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    loads.emplace_back();
    if (!control.check()) continue;
    if (const auto status = client.status(node, deadline_in(kAnswersWithin))) loads.back() = 1e-6 * status->load_ppm;
  }
  return loads;
}

}  // namespace tideline
