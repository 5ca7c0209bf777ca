#include "control/coordinator/observed/link_meter.h"

#include <algorithm>
#include <optional>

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
// No mobile or satellite link is that quick.
constexpr Millis kLocalRoundTripMax{5};

bool is_ipv4(const IpAddress& address) {
  return std::ranges::count(address.begin(), address.begin() + 10, 0) == 10 && address[10] == 0xFF && address[11] == 0xFF;
}

bool is_on_this_host(const TcpTraffic& connection) {
  return connection.peer == connection.local || (is_ipv4(connection.peer) && connection.peer[12] == 127);
}

bool is_neighbour(const InterfaceAddress& own, const IpAddress& peer) {
  for (std::size_t i = 0; i < peer.size(); ++i)
    if (((peer[i] ^ own.address[i]) & own.mask[i]) != 0) return false;
  return own.has_neighbours && is_ipv4(peer) == is_ipv4(own.address);
}

std::string interface_at(const LinkTally& tally, const IpAddress& local) {
  const auto found = std::ranges::find(tally.interfaces, local, &InterfaceAddress::address);
  return found == tally.interfaces.end() ? "" : found->name;
}

// A camera in another subnet of the site has the same route as the Internet, but it responds sooner than the link could.
bool is_before_link(const LinkTally& tally, const TcpTraffic& connection) {
  return connection.least_round_trip < kLocalRoundTripMax && tally.server_round_trip > 2 * kLocalRoundTripMax &&
         std::ranges::count(tally.server, connection.peer, &LinkTally::Endpoint::first) == 0;
}

void read_routes(LinkTally& tally) {
  tally.interfaces = interface_addresses();
  tally.to_server.clear();
  tally.to_internet.clear();
  const auto add = [&](const IpAddress& peer, std::set<std::string>& names) {
    if (std::string name = interface_at(tally, source_address_for(peer)); !name.empty()) names.insert(std::move(name));
  };
  for (const LinkTally::Endpoint& endpoint : tally.server) add(endpoint.first, tally.to_server);
  // These are reserved for documentation, so they take the default routes.
  for (const char* unused : {"198.51.100.254", "2001:db8:ffff::1"})
    for (const IpAddress& peer : ip_addresses_of(unused)) add(peer, tally.to_internet);
}

std::vector<LinkTally::Endpoint> resolved_endpoints(const std::vector<Address>& addresses) {
  std::vector<LinkTally::Endpoint> endpoints;
  for (const Address& address : addresses)
    for (const IpAddress& host : ip_addresses_of(address.host)) endpoints.emplace_back(host, address.port);
  return endpoints;
}

// Nothing if this host is not that of one gateway.
std::optional<std::vector<const Link*>> own_uplinks(const Cluster& cluster) {
  std::optional<std::vector<const Link*>> uplinks;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    if (cluster.nodes[node].tier == Tier::kCloud || !is_own_host(cluster.nodes[node].host)) continue;
    if (!uplinks) uplinks.emplace();
    for (const Link& link : cluster.links) {
      const bool is_uplink = link.metered && cluster.nodes[static_cast<std::size_t>(link.to)].tier == Tier::kCloud;
      if (static_cast<std::size_t>(link.from) != node || !is_uplink) continue;
      if (!uplinks->empty() && uplinks->front()->from != link.from) return std::nullopt;
      uplinks->push_back(&link);
    }
  }
  return uplinks;
}

}  // namespace

bool LinkTally::reaches_server(const TcpTraffic& connection) const {
  return std::ranges::count(server, Endpoint(connection.peer, connection.peer_port)) > 0;
}

bool LinkTally::crosses_link(const TcpTraffic& connection) const {
  if (reaches_server(connection)) return true;
  if (is_on_this_host(connection) || std::ranges::count(other_nodes, Endpoint(connection.peer, connection.peer_port)) > 0)
    return false;
  if (!connection.is_own_user || is_before_link(*this, connection)) return false;
  if (std::ranges::count(server, connection.peer, &Endpoint::first) > 0) return true;
  const std::string through = interface_at(*this, connection.local);
  const auto is_near = [&](const InterfaceAddress& own) { return is_neighbour(own, connection.peer); };
  // A VPN may look like a local network.
  const bool is_in_vpn = to_server.contains(through) && !to_internet.empty() && !to_internet.contains(through) &&
                         std::ranges::any_of(interfaces, [&](const InterfaceAddress& own) {
                           return is_near(own) && is_neighbour(own, server.front().first);
                         });
  if (std::ranges::any_of(interfaces, is_near)) return is_in_vpn;
  // Beside a tunnel, the connection of another process may be the one that carries it.
  return to_server.contains(through) || (to_internet.contains(through) && connection.is_own_process);
}

Bytes LinkTally::add(const std::vector<TcpTraffic>& reading) {
  Bytes added = 0;
  for (auto& [id, known] : counted) ++known.absences;
  for (const TcpTraffic& connection : reading)
    if (reaches_server(connection) && connection.least_round_trip > Millis(0)) server_round_trip = connection.least_round_trip;
  for (const TcpTraffic& connection : reading) {
    if (counted.contains(connection.id) ? is_before_link(*this, connection) : !crosses_link(connection)) continue;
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
  if (link == nullptr) {
    const auto uplinks = own_uplinks(cluster);
    auto meter = uplinks ? start_on(cluster, *uplinks) : std::shared_ptr<LinkMeter>();
    return meter ? std::move(*meter) : nullptr;
  }
  const Node& gateway = cluster.nodes[static_cast<std::size_t>(link->from)];
  if (!is_own_host(gateway.host))
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the `monthly` budget is counted on the machine of '{}', and {} is not an address of this "
                             "one: run the fleet there, or remove the key",
                             gateway.name, gateway.host)};
  return start_on(cluster, {link});
}

Result<std::shared_ptr<LinkMeter>> LinkMeter::start_on(const Cluster& cluster, const std::vector<const Link*>& links) {
  std::vector<Address> servers, others;
  for (const Link* link : links) {
    const Node& server = cluster.nodes[static_cast<std::size_t>(link->to)];
    servers.push_back(link->host.empty() ? Address{server.host, server.port} : Address{link->host, link->port});
  }
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node)
    if (!cluster.nodes[node].host.empty() && std::ranges::count(links, static_cast<NodeId>(node), &Link::to) == 0)
      others.push_back({cluster.nodes[node].host, cluster.nodes[node].port});
  auto meter = std::make_shared<LinkMeter>(std::move(servers));
  // Without a server to compare with, whatever responds at once is local.
  LinkTally tally{.server = resolved_endpoints(meter->servers_),
                  .other_nodes = resolved_endpoints(others),
                  .server_round_trip = links.empty() ? Millis::max() : links.front()->rtt};
  read_routes(tally);
  const auto first = meter->reader_.read();
  if (!first) return with_context(first.error(), "the `monthly` budget cannot be counted");
  // What open connections have carried so far may belong to another month, or to an earlier count.
  (void)tally.add(*first);
  {
    const MutexLock lock(meter->mutex_);
    meter->tally_ = std::move(tally);
  }
  if (!meter->pool_.post([self = meter.get()] { self->run(); }))
    return Error{ErrorCode::kOverloaded, "cannot start a thread to count the link's bytes"};
  return meter;
}

void LinkMeter::run() {
  for (int misses = 0; !stop_.wait_for(kMeterPeriod);)
    guarded("counting a link's bytes", [&] {
      misses = update() ? 0 : misses + 1;
      if (misses < kReadingsPerLookUp) return;
      misses = 0;
      std::vector<LinkTally::Endpoint> endpoints = resolved_endpoints(servers_);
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
  read_routes(tally_);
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
