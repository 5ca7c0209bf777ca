#include "planning/cost/bill.h"

#include <algorithm>

namespace tideline {

void Bill::cross(const Crossing& crossing) {
  transfer_ms += crossing.wait_ms + crossing.ms;
  nodes[crossing.from].sends_ms += crossing.ms;
  nodes[crossing.to].receives_ms += crossing.ms;
  LinkShare& link = links[crossing.link];
  ++link.crossings;
  link.bytes[crossing.is_back ? 1 : 0] += crossing.bytes;
  link.ms[crossing.is_back ? 1 : 0] += crossing.ms;
  link.wait_ms += crossing.wait_ms;
  if (crossing.is_metered) upload_bytes += crossing.bytes;
}

void Bill::add(const Bill& other, double share) {
  compute_ms += share * other.compute_ms;
  transfer_ms += share * other.transfer_ms;
  upload_bytes += share * other.upload_bytes;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    nodes[i].busy_ms += share * other.nodes[i].busy_ms;
    nodes[i].crowding_ms += share * other.nodes[i].crowding_ms;
    nodes[i].sends_ms += share * other.nodes[i].sends_ms;
    nodes[i].receives_ms += share * other.nodes[i].receives_ms;
  }
  for (std::size_t i = 0; i < links.size(); ++i) {
    links[i].crossings = std::max(links[i].crossings, other.links[i].crossings);
    links[i].wait_ms += share * other.links[i].wait_ms;
    for (const std::size_t way : {0, 1}) {
      links[i].bytes[way] += share * other.links[i].bytes[way];
      links[i].ms[way] += share * other.links[i].ms[way];
    }
  }
}

double Bill::period_ms() const {
  double largest = 0;
  for (const NodeShare& node : nodes) largest = std::max(largest, (node.busy_ms + node.crowding_ms) / node.workers);
  for (const LinkShare& link : links) largest = std::max({largest, link.ms[0], link.ms[1]});
  return largest;
}

double Bill::millijoules(std::size_t node) const {
  const NodeShare& share = nodes[node];
  if (!share.power) return 0;
  const Power& power = *share.power;
  return (power.compute_w - power.idle_w) * share.busy_ms + (power.transmit_w - power.idle_w) * share.sends_ms +
         (power.receive_w - power.idle_w) * share.receives_ms + power.idle_w * latency_ms();
}

double Bill::energy_j() const {
  double all = 0;
  for (std::size_t node = 0; node < nodes.size(); ++node) all += millijoules(node);
  return all / 1e3;
}

}  // namespace tideline
