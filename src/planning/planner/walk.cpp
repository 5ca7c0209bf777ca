// Written from the definition alone: it shares no arithmetic with the searches.
#include "planning/planner/walk.h"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "core/base/check.h"

namespace tideline {
namespace {

Error no_walk(std::string why) { return Error{ErrorCode::kInvalidArgument, "not a walk: " + std::move(why)}; }

bool is_within(const std::vector<std::uint32_t>& indices, std::size_t limit) {
  return std::all_of(indices.begin(), indices.end(), [&](std::uint32_t index) { return index < limit; });
}

TableLink link_of(const Table& table, std::uint32_t index) {
  TableLink link = table.links[index];
  if (table.version == 2) return link;
  link.from = index;
  link.to = index + 1;
  link.back_bytes_per_s = link.bytes_per_s;
  return link;
}

class Judge {
 public:
  Judge(const Table& table, const TableWalk& walk) : table_(table), walk_(walk), steps_(steps_of(table, walk.exit)) {
    bill_.nodes.resize(table.devices.size());
    for (std::size_t device = 0; device < table.power.size(); ++device) bill_.nodes[device].power = table.power[device];
    bill_.links.resize(table.links.size());
    value_.memory_bytes.resize(table.devices.size());
  }

  Result<WalkValue> judge() {
    const std::size_t ops = steps_.size();
    if (walk_.devices.size() != ops || walk_.at.size() != ops)
      return no_walk(fmt::format("{} ops run, and {} have a device", ops, walk_.devices.size()));
    accuracy_ = walk_.exit ? table_.exits[*walk_.exit].accuracy : table_.accuracy;
    if (!is_within(walk_.at, walk_.route.size())) return no_walk("an op runs nowhere on the route");
    last_ = *std::max_element(walk_.at.begin(), walk_.at.end());
    if (walk_.exit) TIDELINE_CHECK_OK(place_head());
    TIDELINE_CHECK_OK(find_cuts());
    for (std::uint32_t position = 1; position < walk_.route.size(); ++position) TIDELINE_CHECK_OK(cross(position));
    TIDELINE_CHECK_OK(compute());
    if (walk_.exit) bill_.compute(walk_.route[last_], table_.exits[*walk_.exit].runtime_ms[walk_.route[last_]]);
    value_.total = values_of(bill_);
    value_.total.accuracy = accuracy_;
    return std::move(value_);
  }

 private:
  std::uint32_t op_of(std::size_t i) const { return table_.order[steps_[i]]; }

  Status place_head() {
    const std::uint32_t head_at = walk_.head_at.value_or(last_);
    if (head_at < last_ || head_at >= walk_.route.size()) return no_walk("the exit's head must run after the op that it reads");
    if (head_at > last_ && !table_.exits[*walk_.exit].has_head()) return no_walk("the exit has no head to run elsewhere");
    if (head_stays(table_, *walk_.exit) && walk_.route[head_at] != table_.source)
      return no_walk(fmt::format("the exit's head must run on '{}'", table_.devices[table_.source]));
    last_ = head_at;
    return {};
  }

  // What each crossing carries on: each tensor once, however many ops need it beyond.
  Status find_cuts() {
    cut_bytes_.resize(walk_.route.size());
    if (table_.is_chain) {
      std::uint32_t position = 0;
      for (std::size_t i = 0; i < steps_.size(); ++i) {
        if (walk_.at[i] < position) return no_walk(fmt::format("op {} runs before op {}", op_of(i), op_of(i - 1)));
        while (position < walk_.at[i]) cut_bytes_[++position] = i == 0 ? table_.input_bytes : table_.output_bytes[op_of(i - 1)];
      }
      while (position < last_) cut_bytes_[++position] = table_.output_bytes[op_of(steps_.size() - 1)];
      return {};
    }
    constexpr std::uint32_t kNotRun = 0xffffffffu;
    std::vector<std::uint32_t> at(table_.order.size(), kNotRun);  // [op]
    for (std::size_t i = 0; i < steps_.size(); ++i) at[op_of(i)] = walk_.at[i];
    std::vector<std::uint32_t> needed = at;  // the last position where each op's output is read
    std::vector<char> reads_input(table_.order.size(), 1);
    for (const auto& [from, to] : table_.edges) {
      if (at[to] == kNotRun) continue;
      if (at[from] > at[to]) return no_walk(fmt::format("op {} runs before op {}", to, from));
      needed[from] = std::max(needed[from], at[to]);
      reads_input[to] = 0;
    }
    if (walk_.exit) needed[op_of(steps_.size() - 1)] = last_;
    std::uint32_t input_needed = 0;
    for (std::uint32_t op = 0; op < at.size(); ++op) {
      if (at[op] == kNotRun) continue;
      if (reads_input[op] != 0) input_needed = std::max(input_needed, at[op]);
      for (std::uint32_t position = at[op] + 1; position <= needed[op]; ++position)
        cut_bytes_[position] += table_.output_bytes[op];
    }
    for (std::uint32_t position = 1; position <= input_needed; ++position) cut_bytes_[position] += table_.input_bytes;
    return {};
  }

  Status compute() {
    for (std::size_t i = 0; i < steps_.size();) {
      const std::uint32_t position = walk_.at[i];
      const std::uint32_t device = walk_.route[position];
      double ms = 0;
      double memory = 0;
      // Of ops in a row at one position.
      for (; i < steps_.size() && walk_.at[i] == position; ++i) {
        const std::uint32_t op = op_of(i);
        if (walk_.devices[i] != device) return no_walk(fmt::format("op {} is not where the route is", op));
        if (steps_[i] < table_.keep_on_source && device != table_.source)
          return no_walk(fmt::format("op {} must run on '{}'", op, table_.devices[table_.source]));
        ms += table_.runtime(op, device);
        memory += table_.memory_bytes[op];
      }
      bill_.compute(device, ms);
      value_.memory_bytes[device] += memory;
    }
    return {};
  }

  Status cross(std::uint32_t position) {
    const bool is_result = position > last_;
    const std::uint32_t from = walk_.route[position - 1];
    const std::uint32_t to = walk_.route[position];
    const std::uint32_t codec = walk_.codecs[position - 1];
    const TableLink link = link_of(table_, walk_.links[position - 1]);
    const bool forth = link.from == from && link.to == to;
    if (!forth && !(link.to == from && link.from == to))
      return no_walk(fmt::format("links[{}] does not join {} and {}", walk_.links[position - 1], from, to));
    if (is_result && codec != kRawCodec) return no_walk("the result returns raw");
    const double result_bytes = walk_.exit ? table_.exits[*walk_.exit].result_bytes : table_.result_bytes;
    const double bytes = is_result ? result_bytes : cut_bytes_[position];
    double ratio = 1;
    if (codec != kRawCodec) {
      const TableCodec& how = table_.codecs[codec - 1];
      ratio = how.ratio;
      bill_.code(from, bytes / 1e6 * how.encode_ms_per_mb[from]);
      bill_.code(to, bytes / 1e6 * how.decode_ms_per_mb[to]);
      accuracy_ -= how.accuracy_loss;
    }
    bill_.cross({.link = walk_.links[position - 1],
                 .from = from,
                 .to = to,
                 .is_back = !forth,
                 .is_metered = link.metered,
                 .bytes = bytes * ratio,
                 .ms = 1000 * bytes * ratio / (forth ? link.bytes_per_s : link.back_bytes_per_s),
                 .wait_ms = link.rtt_ms / 2});
    return {};
  }

  const Table& table_;
  const TableWalk& walk_;
  const std::vector<std::uint32_t> steps_;
  WalkValue value_;
  Bill& bill_ = value_.bill;
  double accuracy_ = 1;
  std::uint32_t last_ = 0;         // the position of whatever computes last
  std::vector<double> cut_bytes_;  // [position]: to it from the one before
};

}  // namespace

Result<WalkValue> walk_value(const Table& table, const TableWalk& walk) {
  TIDELINE_CHECK(table.version == 2 && table.power.size() == table.devices.size());
  if (walk.route.empty() || walk.route.front() != table.source || walk.route.back() != table.source)
    return no_walk("a route begins and ends at the source");
  if (walk.links.size() + 1 != walk.route.size() || walk.codecs.size() != walk.links.size())
    return no_walk("a route has a link and a codec for each crossing");
  if (!is_within(walk.route, table.devices.size()) || !is_within(walk.links, table.links.size()) ||
      !is_within(walk.codecs, table.codecs.size() + 1) || (walk.exit && *walk.exit >= table.exits.size()))
    return no_walk("an index is out of range");
  return Judge(table, walk).judge();
}

Result<TableValue> table_value(const Table& table, std::span<const std::uint32_t> devices) {
  TIDELINE_TRY(const WalkValue value, Judge(table, walk_along(table, devices)).judge());
  return TableValue{value.total.latency_ms, value.bill.compute_ms, value.bill.transfer_ms};
}

std::vector<std::uint32_t> steps_of(const Table& table, std::optional<std::uint32_t> exit) {
  std::vector<std::uint32_t> steps(table.order.size());
  std::iota(steps.begin(), steps.end(), 0);
  if (!exit) return steps;
  const std::uint32_t last = table.exits[*exit].after_op;
  if (table.is_chain) {
    steps.resize(static_cast<std::size_t>(std::find(table.order.begin(), table.order.end(), last) - table.order.begin()) + 1);
    return steps;
  }
  std::vector<std::vector<std::uint32_t>> needs(table.order.size());
  for (const auto& [from, to] : table.edges) needs[to].push_back(from);
  std::vector<bool> runs(table.order.size(), false);
  std::vector<std::uint32_t> waiting{last};
  while (!waiting.empty()) {
    const std::uint32_t op = waiting.back();
    waiting.pop_back();
    if (runs[op]) continue;
    runs[op] = true;
    waiting.insert(waiting.end(), needs[op].begin(), needs[op].end());
  }
  std::erase_if(steps, [&](std::uint32_t step) { return !runs[table.order[step]]; });
  return steps;
}

bool splits(const TableWalk& walk) {
  const std::uint32_t last = walk.head_at ? walk.route[*walk.head_at] : walk.devices[0];
  return std::any_of(walk.devices.begin(), walk.devices.end(), [last](std::uint32_t device) { return device != last; });
}

bool head_stays(const Table& table, std::uint32_t exit) {
  const auto op = std::find(table.order.begin(), table.order.end(), table.exits[exit].after_op);
  return op - table.order.begin() + 1 < static_cast<std::ptrdiff_t>(table.keep_on_source);
}

TableWalk walk_along(const Table& table, std::span<const std::uint32_t> devices) {
  TableWalk walk;
  walk.devices.reserve(devices.size());
  for (const std::uint32_t op : table.order) walk.devices.push_back(devices[op]);
  walk.at = walk.devices;
  const std::uint32_t top = *std::max_element(walk.devices.begin(), walk.devices.end());
  for (std::uint32_t device = 0; device <= top; ++device) walk.route.push_back(device);
  for (std::uint32_t device = top; device-- > 0;) walk.route.push_back(device);
  for (std::uint32_t link = 0; link < top; ++link) walk.links.push_back(link);
  for (std::uint32_t link = top; link-- > 0;) walk.links.push_back(link);
  walk.codecs.assign(walk.links.size(), kRawCodec);
  return walk;
}

Table version_2(Table table) {
  if (table.version == 2) return table;
  for (std::uint32_t j = 0; j < table.links.size(); ++j) table.links[j] = link_of(table, j);
  table.version = 2;
  table.device_memory_bytes.assign(table.devices.size(), std::nullopt);
  table.power.assign(table.devices.size(), std::nullopt);
  return table;
}

}  // namespace tideline
