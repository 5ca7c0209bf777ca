#include "planning/private_plan/private_plan.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "core/base/frozen_costs.h"
#include "core/base/text.h"
#include "core/platform/host.h"
#include "models/twoparty/party.h"

namespace tideline {
namespace {

Error bad_roles(const std::string& reason) { return {ErrorCode::kInvalidArgument, reason + " (docs/guides/privacy.md#deploy)"}; }

Result<Link> link_between(const Cluster& cluster, const std::string& from, const std::string& to) {
  for (const Link& link : cluster.links)
    if (static_cast<std::size_t>(link.from) == node_index(cluster, from) &&
        static_cast<std::size_t>(link.to) == node_index(cluster, to))
      return link;
  return bad_roles(fmt::format("--private needs a direct link from '{}' to '{}' in the cluster file", from, to));
}

twoparty::Weights zero_weights(const twoparty::Circuit& circuit) {
  twoparty::Weights weights;
  for (const twoparty::Gate& gate : circuit.gates) {
    const twoparty::Window& window = gate.window;
    std::size_t count = gate.kind == twoparty::GateKind::kBias ? window.channels : 0;
    if (gate.kind == twoparty::GateKind::kLinear)
      count = gate.filters * (std::size_t{window.channels} / gate.groups * window.rows.kernel * window.columns.kernel + 1);
    weights.of_gate.emplace_back(count);
  }
  return weights;
}

Millis time_on(const Link& link, std::size_t round_trips, Bytes there, Bytes back) {
  return link.rtt * static_cast<double>(round_trips) +
         std::chrono::duration<double>(static_cast<double>(there) / link.bytes_per_s +
                                       static_cast<double>(back) / link.back_bytes_per_s);
}

}  // namespace

Address address_over(const Link& link, const Node& node) {
  return link.host.empty() ? Address{node.host, node.port} : Address{link.host, link.port};
}

Result<PrivateRoles> private_roles(const Cluster& cluster, std::string server, std::string dealer) {
  if (cluster.result_to != "source")
    return bad_roles("with --private only the device learns the result: remove `result_to` from the cluster file");
  PrivateRoles roles;
  roles.device = cluster.nodes[static_cast<std::size_t>(cluster.source)];
  const auto exists = [&](const std::string& name) { return node_index(cluster, name) < cluster.nodes.size(); };
  if (dealer.empty()) dealer = "dealer";
  if (!exists(dealer))
    return bad_roles(fmt::format("--private needs a dealer, and the cluster has no node '{}': add it, or name one with --dealer",
                                 printable(dealer)));
  if (server.empty()) {
    const auto is_free = [&](const Node& node) { return node.name != roles.device.name && node.name != dealer; };
    const auto free = std::ranges::count_if(cluster.nodes, is_free);
    if (free == 0) return bad_roles("--private needs three nodes: the source, a server and a dealer");
    if (free > 1 && dealer != roles.device.name) return bad_roles("several nodes could be the server: name one with --server");
    server = std::ranges::find_if(cluster.nodes, is_free)->name;
  }
  if (!exists(server)) return bad_roles(fmt::format("--server: the cluster has no node '{}'", printable(server)));
  if (server == dealer || server == roles.device.name || dealer == roles.device.name)
    return bad_roles(fmt::format("source, server and dealer must be three different nodes; found '{}', '{}' and '{}'",
                                 roles.device.name, server, dealer));
  roles.server = cluster.nodes[node_index(cluster, server)];
  roles.dealer = cluster.nodes[node_index(cluster, dealer)];
  TIDELINE_TRY(roles.device_to_server, link_between(cluster, roles.device.name, server));
  TIDELINE_TRY(roles.device_to_dealer, link_between(cluster, roles.device.name, dealer));
  TIDELINE_TRY(roles.server_to_dealer, link_between(cluster, server, dealer));
  return roles;
}

Result<PrivateTimes> time_parties(const twoparty::Circuit& circuit) {
  PrivateTimes times;
  if (costs_are_frozen()) {
    const twoparty::Cost cost = twoparty::cost_of(circuit);
    times.device = times.server = times.dealer =
        nominal_compute_time(2 * static_cast<double>(cost.multiplications), 0) +
        nominal_coding_time(cost.device_material + cost.server_material + cost.request_bytes + cost.response_bytes);
    return times;
  }
  const twoparty::Weights weights = zero_weights(circuit);
  std::vector<std::vector<std::byte>> zeros;
  std::vector<TensorView> inputs;
  for (const TensorSpec& spec : circuit.inputs) {
    TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
    inputs.push_back({&spec, zeros.emplace_back(bytes)});
  }
  Nanos last = thread_cpu_time();
  const auto charge = [&](Millis& party) {
    const Nanos now = thread_cpu_time();
    party += now - std::exchange(last, now);
  };
  TIDELINE_TRY(twoparty::Deal deal, twoparty::deal(circuit));
  charge(times.dealer);
  TIDELINE_TRY(auto device, twoparty::DeviceParty::start(circuit, std::move(deal.device), inputs));
  charge(times.device);
  TIDELINE_TRY(auto server, twoparty::ServerParty::start(circuit, weights, std::move(deal.server)));
  while (!device.done()) {
    TIDELINE_TRY(const std::string response, server.respond(device.request()));
    charge(times.server);
    TIDELINE_CHECK_OK(device.receive(response));
    charge(times.device);
  }
  return times;
}

Result<PrivateTimes> predict_private(const twoparty::Circuit& circuit, const PrivateRoles& roles) {
  TIDELINE_TRY(const PrivateTimes times, time_parties(circuit));
  return predict_private(circuit, roles, times);
}

PrivateTimes predict_private(const twoparty::Circuit& circuit, const PrivateRoles& roles, PrivateTimes times) {
  times.device *= roles.device.slowdown;
  times.server *= roles.server.slowdown;
  times.dealer *= roles.dealer.slowdown;
  const twoparty::Cost cost = twoparty::cost_of(circuit);
  times.device_material = time_on(roles.device_to_dealer, 1, 0, cost.device_material);
  times.server_material = time_on(roles.server_to_dealer, 1, 0, cost.server_material);
  times.rounds = time_on(roles.device_to_server, cost.rounds.size(), cost.request_bytes, cost.response_bytes);
  return times;
}

}  // namespace tideline
