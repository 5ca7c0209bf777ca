#include "control/coordinator/observed/link_meter.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/platform/own_address.h"
#include "planning/cluster/monthly_budget.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::seconds kMeterPeriod{1};
// While there is no connection to the server, its name is resolved again after so many readings.
constexpr int kReadingsPerLookUp = 30;
// The kernel's list may skip a connection while others come and go. If that were forgotten, all its bytes would count again.
constexpr int kAbsencesMax = 60;

bool is_ipv4(const IpAddress& address) {
  return std::ranges::count(address.begin(), address.begin() + 10, 0) == 10 && address[10] == 0xFF && address[11] == 0xFF;
}

bool is_on_this_host(const TcpTraffic& connection) {
  return connection.peer == connection.local || (is_ipv4(connection.peer) && connection.peer[12] == 127);
}

// A private or link-local address, or one in the same /24 or /64 as this host.
bool is_in_local_network(const TcpTraffic& connection) {
  const IpAddress& peer = connection.peer;
  if (std::equal(peer.begin(), peer.begin() + (is_ipv4(peer) ? 15 : 8), connection.local.begin())) return true;
  if (!is_ipv4(peer)) return (peer[0] & 0xFEU) == 0xFC || (peer[0] == 0xFE && (peer[1] & 0xC0U) == 0x80);
  const unsigned first = peer[12], second = peer[13];
  return first == 10 || (first == 172 && (second & 0xF0U) == 16) || (first == 192 && second == 168) ||
         (first == 169 && second == 254);
}

std::vector<LinkTally::Endpoint> resolved_endpoints(const Address& address) {
  std::vector<LinkTally::Endpoint> endpoints;
  for (const IpAddress& host : ip_addresses_of(address.host)) endpoints.emplace_back(host, address.port);
  return endpoints;
}

}  // namespace

bool LinkTally::reaches_server(const TcpTraffic& connection) const {
  return std::ranges::count(server, Endpoint(connection.peer, connection.peer_port)) > 0;
}

bool LinkTally::crosses_link(const TcpTraffic& connection) const {
  if (reaches_server(connection)) return true;
  if (is_on_this_host(connection) || std::ranges::count(other_nodes, Endpoint(connection.peer, connection.peer_port)) > 0)
    return false;
  return connection.is_own_user &&
         (std::ranges::count(server, connection.peer, &Endpoint::first) > 0 || !is_in_local_network(connection));
}

Bytes LinkTally::add(const std::vector<TcpTraffic>& reading) {
  Bytes added = 0;
  for (auto& [id, known] : counted) ++known.absences;
  for (const TcpTraffic& connection : reading) {
    if (!counted.contains(connection.id) && !crosses_link(connection)) continue;
    Counted& known = counted[connection.id];
    added += connection.ip_bytes - std::min(connection.ip_bytes, known.bytes);
    // The kernel's counts of packets wrap around, so a lower figure is the new base.
    known = {.bytes = connection.ip_bytes};
  }
  std::erase_if(counted, [](const auto& entry) { return entry.second.absences > kAbsencesMax; });
  return added;
}

Result<std::shared_ptr<LinkMeter>> LinkMeter::start(const Cluster& cluster) {
  const Link* const link = budgeted_link(cluster);
  if (link == nullptr) return std::shared_ptr<LinkMeter>();
  const Node& gateway = cluster.nodes[static_cast<std::size_t>(link->from)];
  const Node& server = cluster.nodes[static_cast<std::size_t>(link->to)];
  if (!is_own_host(gateway.host))
    return Error{ErrorCode::kUnsupported,
                 fmt::format("[fleet] the `monthly` budget is counted on the machine of '{}', and {} is not an address of this "
                             "one: run the fleet there, or remove the key",
                             gateway.name, gateway.host)};
  auto meter =
      std::make_shared<LinkMeter>(link->host.empty() ? Address{server.host, server.port} : Address{link->host, link->port});
  LinkTally tally{.server = resolved_endpoints(meter->server_)};
  for (const Node& node : cluster.nodes)
    if (&node != &server && !node.host.empty())
      std::ranges::copy(resolved_endpoints({node.host, node.port}), std::back_inserter(tally.other_nodes));
  const auto first = meter->reader_.read();
  if (!first) return with_context(first.error(), "the `monthly` budget cannot be counted");
  // What open connections have carried so far may belong to another month, or to an earlier count.
  (void)tally.add(*first);
  {
    const MutexLock lock(meter->mutex_);
    meter->tally_ = std::move(tally);
  }
  if (!meter->pool_.post([self = meter.get()] { self->run(); }))
    return Error{ErrorCode::kOverloaded, "[fleet] cannot start a thread to count the link's bytes"};
  return meter;
}

void LinkMeter::run() {
  for (int misses = 0; !stop_.wait_for(kMeterPeriod);)
    guarded("counting a link's bytes", [&] {
      misses = update() ? 0 : misses + 1;
      if (misses < kReadingsPerLookUp) return;
      misses = 0;
      std::vector<LinkTally::Endpoint> endpoints = resolved_endpoints(server_);
      const MutexLock lock(mutex_);
      if (!endpoints.empty()) tally_.server = std::move(endpoints);
    });
}

bool LinkMeter::update() {
  // The lock keeps the readings in order.
  const MutexLock lock(mutex_);
  const auto connections = reader_.read();
  reading_.error = connections ? "" : connections.error().message;
  if (!connections) return false;
  reading_.bytes += tally_.add(*connections);
  bool is_connected = false;
  for (const TcpTraffic& connection : *connections) is_connected = is_connected || tally_.reaches_server(connection);
  reading_.has_seen_server = reading_.has_seen_server || is_connected;
  return is_connected;
}

LinkMeter::Reading LinkMeter::reading() const {
  const MutexLock lock(mutex_);
  return reading_;
}

}  // namespace tideline::fleet
