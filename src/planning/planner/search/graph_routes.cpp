#include "planning/planner/search/graph_routes.h"

#include <algorithm>

namespace tideline {
namespace {

class RouteFinder {
 public:
  RouteFinder(const Table& table, std::size_t routes_max) : table_(table), max_(routes_max), seen_(table.devices.size()) {}
  GraphRoutes find() {
    route_.devices = {table_.source};
    seen_[table_.source] = true;
    extend();
    return std::move(found_);
  }

 private:
  void extend() {
    bool ends = true;
    for (std::uint32_t i = 0; i < table_.links.size() && found_.is_all; ++i) {
      const TableLink& link = table_.links[i];
      const std::uint32_t at = route_.devices.back();
      if (link.from != at && link.to != at) continue;
      const std::uint32_t to = link.from == at ? link.to : link.from;
      if (seen_[to]) continue;
      ends = false;
      seen_[to] = true;
      route_.devices.push_back(to);
      route_.links.push_back(i);
      extend();
      route_.devices.pop_back();
      route_.links.pop_back();
      seen_[to] = false;
    }
    if (!ends) return;
    if (found_.routes.size() == max_)
      found_.is_all = false;
    else
      found_.routes.push_back(route_);
  }

  const Table& table_;
  const std::size_t max_;
  std::vector<bool> seen_;
  GraphRoute route_;
  GraphRoutes found_;
};

bool is_no_worse(const HopCode& code, const HopCode& than) {
  return code.ratio <= than.ratio && code.encode_ms <= than.encode_ms && code.decode_ms <= than.decode_ms &&
         code.loss <= than.loss;
}

}  // namespace

GraphRoutes graph_routes(const Table& table, std::size_t routes_max) { return RouteFinder(table, routes_max).find(); }

double bandwidth(const Table& table, const GraphRoute& route, std::size_t hop, bool back) {
  const TableLink& link = table.links[route.links[hop]];
  return (link.from == route.devices[hop]) != back ? link.bytes_per_s : link.back_bytes_per_s;
}

std::vector<std::vector<HopCode>> route_codes(const Table& table, const GraphRoute& route, bool may_lose) {
  std::vector<std::vector<HopCode>> hops;
  for (std::size_t hop = 0; hop < route.links.size(); ++hop) {
    std::vector<HopCode> codes{HopCode()};
    for (std::uint32_t i = 0; i < table.codecs.size(); ++i) {
      const TableCodec& codec = table.codecs[i];
      if (codec.accuracy_loss > 0 && !may_lose) continue;
      const HopCode code{.codec = i + 1,
                         .ratio = codec.ratio,
                         .encode_ms = codec.encode_ms_per_mb[route.devices[hop]] / 1e6,
                         .decode_ms = codec.decode_ms_per_mb[route.devices[hop + 1]] / 1e6,
                         .loss = codec.accuracy_loss};
      if (std::any_of(codes.begin(), codes.end(), [&](const HopCode& other) { return is_no_worse(other, code); })) continue;
      std::erase_if(codes, [&](const HopCode& other) { return other.codec != kRawCodec && is_no_worse(code, other); });
      codes.push_back(code);
    }
    hops.push_back(std::move(codes));
  }
  return hops;
}

TableWalk graph_walk(const Table& table, const GraphRoute& route, const std::vector<std::uint32_t>& position,
                     const std::vector<std::uint32_t>& codecs) {
  const std::size_t last = *std::max_element(position.begin(), position.end());
  TableWalk walk{.route = {table.source}, .at = position};
  for (std::size_t j = 1; j <= last; ++j) {
    walk.route.push_back(route.devices[j]);
    walk.links.push_back(route.links[j - 1]);
    walk.codecs.push_back(j <= codecs.size() ? codecs[j - 1] : kRawCodec);
  }
  for (std::size_t j = last; j-- > 0;) {
    walk.route.push_back(route.devices[j]);
    walk.links.push_back(route.links[j]);
    walk.codecs.push_back(kRawCodec);
  }
  for (const std::uint32_t at : position) walk.devices.push_back(route.devices[at]);
  return walk;
}

std::vector<std::pair<std::uint32_t, std::uint32_t>> ordered_edges(const Table& table) {
  std::vector<std::uint32_t> number(table.order.size());
  for (std::uint32_t i = 0; i < table.order.size(); ++i) number[table.order[i]] = i;
  std::vector<std::pair<std::uint32_t, std::uint32_t>> edges;
  for (const auto& [from, to] : table.edges) edges.emplace_back(number[from], number[to]);
  std::sort(edges.begin(), edges.end());
  return edges;
}

}  // namespace tideline
