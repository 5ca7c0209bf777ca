#include "planning/explain/plan_figures.h"

#include <algorithm>
#include <deque>
#include <limits>

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/energy.h"
#include "core/base/units.h"
#include "planning/planner/parameter.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
namespace {

// As far from the source as links lead upwards, so that every link goes to a later column; where links lead round in circles,
// the fewest steps along links, whichever way. Nodes that nothing joins stand behind all others.
std::vector<std::uint32_t> columns_of(std::uint32_t nodes, std::uint32_t source,
                                      const std::vector<std::pair<std::uint32_t, std::uint32_t>>& links) {
  constexpr std::uint32_t kNowhere = std::numeric_limits<std::uint32_t>::max();
  std::vector<std::uint32_t> columns(nodes, kNowhere);
  columns[source] = 0;
  bool is_settled = false;
  for (std::uint32_t round = 0; round <= nodes && !is_settled; ++round) {
    is_settled = true;
    for (const auto& [from, to] : links)
      if (columns[from] != kNowhere && (columns[to] == kNowhere || columns[to] <= columns[from])) {
        columns[to] = columns[from] + 1;
        is_settled = false;
      }
  }
  if (!is_settled) {
    columns.assign(nodes, kNowhere);
    columns[source] = 0;
    for (std::deque<std::uint32_t> open{source}; !open.empty(); open.pop_front())
      for (const auto& [from, to] : links)
        for (const auto& [here, there] : {std::pair(from, to), std::pair(to, from)})
          if (here == open.front() && columns[there] == kNowhere) {
            columns[there] = columns[here] + 1;
            open.push_back(there);
          }
  }
  std::uint32_t last = 0;
  for (const std::uint32_t column : columns)
    if (column != kNowhere) last = std::max(last, column);
  for (std::uint32_t& column : columns)
    if (column == kNowhere) column = last + 1;
  return columns;
}

std::string bytes_text(double bytes) { return format_bytes(static_cast<Bytes>(std::max(0.0, bytes) + 0.5)); }

std::vector<std::string> link_lines(const Bill::LinkShare& carried, double bytes_per_s, Millis rtt) {
  const std::string speed = fmt::format("{}, rtt {}", format_bandwidth(bytes_per_s), format_millis(rtt));
  if (carried.crossings == 0) return {speed};
  return {fmt::format("up {}: {}", bytes_text(carried.bytes[0]), format_millis(Millis{carried.ms[0]})),
          fmt::format("back {}: {}", bytes_text(carried.bytes[1]), format_millis(Millis{carried.ms[1]})), speed};
}

void add_part(Shares& shares, std::string name, double value, bool is_link, std::optional<std::size_t> node = {}) {
  for (Shares::Part& part : shares.parts)
    if (part.name == name) {
      part.value += value;
      return;
    }
  shares.parts.push_back({std::move(name), value, is_link, node});
}

// Whatever must stay on the source.
Bill bill_of(Table table, const TableWalk& walk) {
  table.keep_on_source = 0;
  auto value = walk_value(table, walk);
  TIDELINE_CHECK(value.has_value());
  return std::move(value->bill);
}

// Nodes and links in the order in which a request comes to them; what only carries an answer on stands last.
struct VisitOrder {
  std::vector<std::size_t> nodes;
  std::vector<std::size_t> links;  // [i]: behind nodes[i]
};

Shares time_shares(const Bill& bill, const SiteNames& names, const VisitOrder& way) {
  Shares shares;
  std::vector<bool> has_node(names.nodes.size());
  std::vector<bool> has_link(names.links.size());
  const auto add_node = [&](std::size_t node) {
    if (!has_node[node] && bill.nodes[node].busy_ms > 0)
      add_part(shares, names.nodes[node] + " computes", bill.nodes[node].busy_ms, false, node);
    has_node[node] = true;
  };
  const auto add_link = [&](std::size_t link) {
    const Bill::LinkShare& share = bill.links[link];
    const auto& [from, to] = names.links[link];
    if (!has_link[link] && share.crossings > 0)
      add_part(shares, names.nodes[from] + " - " + names.nodes[to], share.ms[0] + share.ms[1] + share.wait_ms, true, to);
    has_link[link] = true;
  };
  for (std::size_t i = 0; i < way.nodes.size(); ++i) {
    add_node(way.nodes[i]);
    if (i < way.links.size()) add_link(way.links[i]);
  }
  for (std::size_t node = 0; node < names.nodes.size(); ++node) add_node(node);
  for (std::size_t link = 0; link < names.links.size(); ++link) add_link(link);
  return shares;
}

Shares energy_shares(const Bill& bill, const std::vector<std::string>& names) {
  Shares shares;
  for (std::size_t node = 0; node < names.size(); ++node) {
    const Bill::NodeShare& share = bill.nodes[node];
    if (!share.power) continue;
    const Power& power = *share.power;
    add_part(shares, names[node] + " computes", (power.compute_w - power.idle_w) * share.busy_ms / 1e3, false, node);
    add_part(shares, names[node] + " sends", (power.transmit_w - power.idle_w) * share.sends_ms / 1e3, true);
    add_part(shares, names[node] + " receives", (power.receive_w - power.idle_w) * share.receives_ms / 1e3, true);
    add_part(shares, names[node] + " idles", power.idle_w * bill.latency_ms() / 1e3, false);
  }
  return shares;
}

report::SiteFigure frame_of(const SiteNames& names, std::uint32_t source) {
  const std::vector<std::uint32_t> columns = columns_of(static_cast<std::uint32_t>(names.nodes.size()), source, names.links);
  report::SiteFigure figure;
  for (std::size_t i = 0; i < names.nodes.size(); ++i) figure.nodes.push_back({.name = names.nodes[i], .column = columns[i]});
  for (const auto& [from, to] : names.links) figure.links.push_back({.from = from, .to = to});
  return figure;
}

void run_there(report::SiteNode& node, std::string what, Millis time) {
  node.runs = true;
  node.lines.push_back(std::move(what));
  node.lines.push_back(format_millis(time));
}

void carry(report::SiteLink& link, const Bill::LinkShare& carried, double bytes_per_s, Millis rtt) {
  link.lines = link_lines(carried, bytes_per_s, rtt);
  link.carries = carried.crossings > 0;
}

}  // namespace

double Shares::sum() const {
  double sum = 0;
  for (const Part& part : parts) sum += part.value;
  return sum;
}

report::SiteFigure site_frame(const Cluster& cluster) {
  return frame_of(names_of(cluster), static_cast<std::uint32_t>(cluster.source));
}

report::SiteFigure site_figure(const Cluster& cluster, const Profile& of_model, const Plan& plan, const Estimate& estimate) {
  // A plan that leaves by an exit has the blocks of that exit; the cost model has refused one that the profile lacks.
  const auto of_exit =
      plan.exit && !of_model.exit ? at_exit(of_model, *plan.exit) : Result<Profile>(variant_or_own(of_model, plan.variant));
  const Profile& profile = of_exit ? *of_exit : of_model;
  report::SiteFigure figure = site_frame(cluster);
  figure.title = fmt::format("{}: {} per request", profile.model_name, format_millis(estimate.latency));
  figure.subtitle = fmt::format("{} compute, {} transfer; planned by {}", format_millis(estimate.compute),
                                format_millis(estimate.transfer), plan.planner);
  for (const std::string& name : plan.route)
    if (const std::size_t node = node_index(cluster, name); node < cluster.nodes.size()) figure.nodes[node].carries = true;
  for (const StageEstimate& stage : estimate.stages)
    if (stage.has_segment) {
      // Two names are too long for one line of a box.
      report::SiteNode& node = figure.nodes[node_index(cluster, stage.node)];
      if (stage.first_block < stage.last_block) node.lines.push_back(profile.blocks[stage.first_block].name + " ..");
      run_there(node, profile.blocks[stage.last_block].name, stage.compute);
    }
  for (std::size_t i = 0; i < cluster.links.size(); ++i)
    carry(figure.links[i], estimate.bill.links[i], cluster.links[i].bytes_per_s, cluster.links[i].rtt);
  return figure;
}

report::SiteFigure site_figure(const Table& table, const TableWalk& walk) {
  const Bill bill = bill_of(table, walk);
  report::SiteFigure figure = frame_of(names_of(table), table.source);
  figure.title = fmt::format("{} per request", format_millis(Millis{bill.latency_ms()}));
  figure.subtitle = "placement and link traffic";
  for (const std::uint32_t device : walk.route) figure.nodes[device].carries = true;
  const std::vector<std::uint32_t> steps = steps_of(table, walk.exit);
  for (std::size_t i = 0; i < walk.devices.size();) {
    const std::uint32_t device = walk.devices[i];
    std::size_t end = i;
    double ms = 0;
    for (; end < walk.devices.size() && walk.devices[end] == device; ++end) ms += table.runtime(table.order[steps[end]], device);
    const std::string& first = table.op_names[table.order[steps[i]]];
    const std::string& last = table.op_names[table.order[steps[end - 1]]];
    run_there(figure.nodes[device], end - i == 1 ? first : fmt::format("{} .. {}", first, last), Millis{ms});
    i = end;
  }
  if (walk.head_at) {
    const std::uint32_t device = walk.route[*walk.head_at];
    run_there(figure.nodes[device], fmt::format("exit {}", *walk.exit), Millis{table.exits[*walk.exit].runtime_ms[device]});
  }
  for (std::size_t i = 0; i < table.links.size(); ++i)
    carry(figure.links[i], bill.links[i], table.links[i].bytes_per_s, Millis{table.links[i].rtt_ms});
  return figure;
}

Shares time_shares(const Cluster& cluster, const Estimate& estimate) {
  VisitOrder way;
  for (const HopEstimate& hop : estimate.hops) {
    way.nodes.push_back(node_index(cluster, hop.from));
    way.links.push_back(hop.link);
  }
  return time_shares(estimate.bill, names_of(cluster), way);
}

Shares time_shares(const Table& table, const TableWalk& walk) {
  const VisitOrder way{{walk.route.begin(), walk.route.end()}, {walk.links.begin(), walk.links.end()}};
  return time_shares(bill_of(table, walk), names_of(table), way);
}

Shares energy_shares(const Cluster& cluster, const Estimate& estimate) {
  return energy_shares(estimate.bill, names_of(cluster).nodes);
}

Shares energy_shares(const Table& table, const TableWalk& walk) { return energy_shares(bill_of(table, walk), table.devices); }

report::BarsFigure bars_figure(Objective objective, std::vector<BarOf> bars) {
  const bool is_energy = objective == Objective::kEnergy;
  report::BarsFigure figure{.title = is_energy ? "Energy breakdown" : "Latency breakdown",
                            .subtitle = "per request, for each candidate; * is the chosen plan",
                            .unit = is_energy ? "mJ" : "ms"};
  std::stable_sort(bars.begin(), bars.end(),
                   [](const BarOf& left, const BarOf& right) { return left.shares.sum() < right.shares.sum(); });
  std::vector<std::string> names;
  for (const BarOf& bar : bars)
    for (const Shares::Part& part : bar.shares.parts) {
      if (std::find(names.begin(), names.end(), part.name) != names.end()) continue;
      names.push_back(part.name);
      figure.parts.push_back({part.name, part.is_link, part.node});
    }
  // In the order of the nodes, each behind the link that leads to it.
  if (std::ranges::all_of(figure.parts, [](const report::BarsPart& part) { return part.node.has_value(); })) {
    std::ranges::stable_sort(figure.parts, {}, [](const report::BarsPart& part) { return std::pair(*part.node, !part.is_link); });
    std::ranges::transform(figure.parts, names.begin(), &report::BarsPart::name);
  }
  for (BarOf& bar : bars) {
    report::Bar drawn{.name = std::move(bar.name), .values = std::vector<double>(names.size())};
    for (const Shares::Part& part : bar.shares.parts) {
      const auto at = std::find(names.begin(), names.end(), part.name) - names.begin();
      drawn.values[static_cast<std::size_t>(at)] = (is_energy ? 1e3 : 1) * part.value;
    }
    drawn.total = is_energy ? format_joules(bar.shares.sum()) : format_millis(Millis{bar.shares.sum()});
    drawn.why_not = std::move(bar.why_not);
    drawn.chosen = bar.chosen;
    figure.bars.push_back(std::move(drawn));
  }
  return figure;
}

}  // namespace tideline
