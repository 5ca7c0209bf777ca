// Counts the IP bytes of a site's uplink, on the host of its gateway (docs/guides/fleets.md).
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/platform/tcp_traffic.h"
#include "core/platform/thread_pool.h"
#include "planning/cluster/cluster.h"

namespace tideline::fleet {

// Which connections cross the link, and their sum. Pure; not thread-safe.
struct LinkTally {
  using Endpoint = std::pair<IpAddress, std::uint16_t>;
  std::vector<Endpoint> server = {};
  std::vector<Endpoint> other_nodes = {};  // They have links of their own.
  std::vector<InterfaceAddress> interfaces = {};
  // The interfaces of the routes to the server, and of the default routes. They differ under a VPN.
  std::set<std::string> to_server = {}, to_internet = {};
  Millis server_round_trip{0};

  bool reaches_server(const TcpTraffic& connection) const;
  bool crosses_link(const TcpTraffic& connection) const;
  // Returns the bytes since the previous reading.
  Bytes add(const std::vector<TcpTraffic>& reading);

  struct Counted {
    Bytes bytes = 0;
    int absences = 0;  // readings since it was last seen
  };
  std::map<std::uint64_t, Counted> counted = {};
};

// Reads the kernel's counters once a second, on its own thread. Thread-safe.
class LinkMeter {
 public:
  struct Reading {
    Bytes bytes = 0;  // since start()
    bool has_seen_server = false;
    std::string error = {};  // of the latest attempt; the next one makes up for it
  };

  // Counts the link with a budget: kUnsupported if this host cannot. Without a budget it counts the remote sinks, and the metered
  // links from this host's gateway to nodes of tier `cloud`; null if it cannot, or if this host has no node or several gateways.
  static Result<std::shared_ptr<LinkMeter>> start(const Cluster& cluster);
  explicit LinkMeter(std::vector<Address> servers) : servers_(std::move(servers)) {}
  ~LinkMeter() { stop_.cancel(); }
  LinkMeter(const LinkMeter&) = delete;
  LinkMeter& operator=(const LinkMeter&) = delete;

  const std::vector<Address>& servers() const { return servers_; }
  // As of the latest update().
  Reading reading() const;
  // Reads the counters now. Returns whether a connection to the server is open.
  bool update();

 private:
  static Result<std::shared_ptr<LinkMeter>> start_on(const Cluster& cluster, const std::vector<const Link*>& links);
  void run();

  const std::vector<Address> servers_;
  const TcpTrafficReader reader_;
  mutable Mutex mutex_;
  LinkTally tally_ TIDELINE_GUARDED_BY(mutex_);
  Reading reading_ TIDELINE_GUARDED_BY(mutex_);
  CancelToken stop_;
  ThreadPool pool_{1};  // last: its job uses the members above
};

}  // namespace tideline::fleet
