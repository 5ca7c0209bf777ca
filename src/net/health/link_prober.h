// LinkProber: measures one link of a cluster with echoes between its two nodes. What the same echo takes to the near end is
// subtracted. Thread-safe, with one probe of each link at a time.
//
//   const LinkReading reading = prober.probe({.link = 0, .usable = {true}, .expected_bytes_per_s = 1e6, .timeout = 2s});
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "core/base/cancel.h"
#include "net/client/client.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct LinkProbe {
  std::uint32_t link = 0;
  std::vector<bool> usable;         // by link: it may be crossed on the way to the near end
  double expected_bytes_per_s = 0;  // 0: only check that the link is up
  Nanos timeout{0};                 // of each echo
  CancelToken cancel = {};
};

struct LinkReading {
  bool is_up = true;
  std::optional<double> bytes_per_s = {};
  std::optional<Millis> rtt = {};
  Millis busy{0};    // for how long the echoes' bytes occupied links
  double bytes = 0;  // that the echoes sent over this link, without headers
};

class LinkProber {
 public:
  // `transport` must outlive it.
  LinkProber(Transport& transport, Cluster cluster);
  LinkReading probe(const LinkProbe& asked);

 private:
  struct PerLink {
    bool has_other_version = false;  // a node on it, at the last probe
    std::vector<bool> usable = {};   // that the client was made for
    std::unique_ptr<ClusterClient> client = {};
    double bytes = 0;  // of the last echo
  };
  void measure_bandwidth(const LinkProbe& asked, Millis near_empty, Millis far_empty, LinkReading& reading);
  // The faster of two echoes, which is the less disturbed one.
  Result<Millis> echo(const LinkProbe& asked, bool over_it, double bytes);

  Transport& transport_;
  const Cluster cluster_;
  std::vector<PerLink> links_;
};

}  // namespace tideline
