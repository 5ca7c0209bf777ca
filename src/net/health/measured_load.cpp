#include "net/health/measured_load.h"

#include "net/client/client.h"

namespace tideline {
namespace {

constexpr std::chrono::seconds kAnswersWithin{3};

}  // namespace

std::vector<Result<double>> measured_loads(const Cluster& cluster, Transport& transport, const Control& control) {
  ClusterClient client(transport, cluster, kAnswersWithin);
  std::vector<Result<double>> loads;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    const Status goes_on = control.check();
    const auto status = goes_on ? client.status(node, {deadline_in(kAnswersWithin), control.cancel}) : goes_on.error();
    loads.push_back(status ? Result<double>(1e-6 * status->load_ppm) : status.error());
  }
  return loads;
}

}  // namespace tideline
