// Bill: what one request costs, added up from what every node and link does for it. Both judges fill one: cost.h follows a
// request over a cluster, planning/planner/walk.h over a table.
//
//   latency  computing + transfer, which is encoding, decoding, round trips and the bytes' time on links
//   energy   for each node with power numbers: (compute - idle) * its computing, encoding and decoding + (transmit - idle) * its
//            bytes' time on links + (receive - idle) * the same where it receives + idle * latency
//   period   between two results of a stream: the largest of one node's computing, encoding and decoding divided by its
//            workers, and of the bytes' time on one direction of one link
//   upload   bytes on metered links, results included
//
// Worked example: a camera with transmit 1 W, receive 0.5 W, idle 0.2 W sends 150,528 B at 1.25e6 B/s and gets 4,000 B back, the
// whole taking 137.6224 ms: (0.8 * 120.4224 + 0.3 * 3.2 + 0.2 * 137.6224) / 1000 = 0.12482 J.
//
// Not modelled: what a node takes for work between its threads and cores, radio tails, waiting behind other requests.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "planning/cluster/cluster.h"

namespace tideline {

struct Bill {
  struct NodeShare {
    std::optional<Power> power;  // none: its energy is not counted
    double busy_ms = 0;          // computing, encoding and decoding
    double sends_ms = 0;         // its bytes' time on links
    double receives_ms = 0;
    int workers = 1;         // requests that it computes at once
    double crowding_ms = 0;  // what a full node adds to `busy_ms`
    bool operator==(const NodeShare&) const = default;
  };
  // Both directions of a link: with it and back.
  struct LinkShare {
    std::uint32_t crossings = 0;
    std::array<double, 2> bytes{};  // as sent
    std::array<double, 2> ms{};     // their time
    double wait_ms = 0;             // round trips and what the software takes
    bool operator==(const LinkShare&) const = default;
  };

  double compute_ms = 0;
  double transfer_ms = 0;
  double upload_bytes = 0;
  std::vector<NodeShare> nodes;
  std::vector<LinkShare> links;

  // A node computes; encodes or decodes.
  void compute(std::size_t node, double ms) {
    compute_ms += ms;
    nodes[node].busy_ms += ms;
  }
  void code(std::size_t node, double ms) {
    transfer_ms += ms;
    nodes[node].busy_ms += ms;
  }
  // Bytes go over a link from one node to another.
  struct Crossing {
    std::size_t link = 0;
    std::size_t from = 0;
    std::size_t to = 0;
    bool is_back = false;  // against the link's direction
    bool is_metered = true;
    double bytes = 0;
    double ms = 0;
    double wait_ms = 0;
  };
  void cross(const Crossing& crossing);
  // Adds this share of everything on another bill: the mean of several is the sum of their shares. REQUIRES: as many nodes and
  // links.
  void add(const Bill& other, double share);

  double latency_ms() const { return compute_ms + transfer_ms; }
  double period_ms() const;
  double energy_j(std::size_t node) const { return millijoules(node) / 1e3; }
  double energy_j() const;  // of all together
  bool operator==(const Bill&) const = default;

 private:
  double millijoules(std::size_t node) const;
};

}  // namespace tideline
