#include "control/local/trace.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/csv_cells.h"
#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/trim.h"
#include "core/platform/files.h"

namespace tideline {
namespace {

constexpr std::array<std::string_view, 6> kTraceColumns{"time", "target", "bandwidth", "rtt", "load", "state"};
constexpr Bytes kTraceBytesMax = 16'000'000;
constexpr Millis kTraceTimeMax = std::chrono::hours(24);
constexpr Millis kTraceRoundTripMax{60'000};

using TraceRow = std::map<std::string, std::string, std::less<>>;  // without empty cells

Error bad_trace(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// Without the spaces and quotes that spreadsheets add.
std::string bare(std::string_view cell) { return std::string(trim(cell, " \t\"")); }

std::optional<double> plain_number(std::string_view text) {
  double value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(value) : std::nullopt;
}

Result<std::vector<std::string>> read_header(const std::vector<std::string>& cells) {
  std::vector<std::string> columns;
  for (const std::string& cell : cells) {
    std::string column = lower_case(cell);
    if (!column.empty() &&
        (std::ranges::find(kTraceColumns, column) == kTraceColumns.end() || std::ranges::count(columns, column) > 0))
      return bad_trace(fmt::format("unknown or repeated column '{}'; the first line names columns out of {}", printable(column),
                                   fmt::join(kTraceColumns, ", ")));
    columns.push_back(std::move(column));
  }
  return columns;
}

Status read_target(const std::string& target, const Cluster& cluster, TraceEvent& event) {
  const std::size_t arrow = target.find("->");
  event.is_link = arrow != std::string::npos;
  if (!event.is_link) {
    event.index = node_index(cluster, target);
    return event.index < cluster.nodes.size() ? Status()
                                              : bad_trace(fmt::format("the cluster has no node '{}'", printable(target)));
  }
  const auto from = static_cast<NodeId>(node_index(cluster, bare(target.substr(0, arrow))));
  const auto to = static_cast<NodeId>(node_index(cluster, bare(target.substr(arrow + 2))));
  const auto link = std::ranges::find_if(cluster.links, [&](const Link& one) { return one.from == from && one.to == to; });
  event.index = static_cast<std::size_t>(link - cluster.links.begin());
  return link != cluster.links.end() ? Status() : bad_trace(fmt::format("the cluster has no link '{}'", printable(target)));
}

Status read_change(std::string_view column, const std::string& cell, TraceEvent& event) {
  if (event.is_link != (column == "bandwidth" || column == "rtt"))
    return bad_trace(fmt::format("a {} has no {}", event.is_link ? "link" : "node", column));
  if (column == "bandwidth") {
    TIDELINE_TRY(event.bytes_per_s, parse_bandwidth_bytes_per_s(cell));
    if (!(*event.bytes_per_s >= 1)) return bad_trace("a bandwidth is at least 1B/s");
  } else if (column == "rtt") {
    TIDELINE_TRY(event.rtt, parse_duration(cell));
    if (*event.rtt > kTraceRoundTripMax) return bad_trace("a round trip takes at most a minute");
  } else if (column == "load") {
    event.load = plain_number(cell);
    if (!event.load || !(*event.load >= 1 && *event.load <= limits::kNodeSlowdownMax))
      return bad_trace(fmt::format("a load is a factor from 1 to {:g}, not '{}'", limits::kNodeSlowdownMax, printable(cell)));
  } else if (cell == "up" || cell == "down" || cell == "frozen") {
    event.state = cell == "up" ? NodeState::kUp : cell == "down" ? NodeState::kDown : NodeState::kFrozen;
  } else {
    return bad_trace(fmt::format("a state is up, down or frozen, not '{}'", printable(cell)));
  }
  return {};
}

Result<TraceEvent> read_event(const std::vector<std::string>& columns, const std::vector<std::string>& cells,
                              const Cluster& cluster) {
  TraceRow row;
  for (std::size_t i = 0; i < cells.size(); ++i) {
    const std::string& cell = cells[i];
    if (cell.empty()) continue;
    if (i >= columns.size() || columns[i].empty()) return bad_trace(fmt::format("'{}' is in no column", printable(cell)));
    row[columns[i]] = cell;
  }
  if (!row.contains("time") || !row.contains("target") || row.size() < 3)
    return bad_trace("a line needs a time, a target and a change");
  TraceEvent event;
  const std::string& time = row["time"];
  TIDELINE_TRY(event.at, parse_duration(plain_number(time) ? time + "s" : time));
  if (event.at > kTraceTimeMax) return bad_trace("a trace lasts at most 24 h");
  TIDELINE_CHECK_OK(read_target(row["target"], cluster, event));
  for (const auto& [column, cell] : row)
    if (column != "time" && column != "target") TIDELINE_CHECK_OK(read_change(column, cell, event));
  return event;
}

}  // namespace

Result<std::vector<TraceEvent>> parse_trace(std::string_view csv, std::string_view name, const Cluster& cluster) {
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(csv, name, storage));
  std::vector<TraceEvent> events;
  std::vector<std::string> columns, cells;
  char separator = ',';
  std::size_t number = 0;
  const auto at_line = [&](const Error& error) {
    return bad_trace(fmt::format("{}:{}: {}", printable(name, 400), number, error.message));
  };
  for (const std::string& line : split(text, '\n')) {
    ++number;
    if (line.find_first_not_of(" \t,;\"") == std::string::npos || bare(line).starts_with('#')) continue;
    if (const std::size_t found = line.find_first_of(",;\t"); columns.empty() && found != std::string::npos)
      separator = line[found];
    if (!split_cells(line, separator, cells)) return at_line(bad_trace("a quote is not closed, or text follows it"));
    if (columns.empty()) {
      auto header = read_header(cells);
      if (!header) return at_line(header.error());
      columns = std::move(*header);
      continue;
    }
    const auto event = read_event(columns, cells, cluster);
    if (!event) return at_line(event.error());
    events.push_back(*event);
  }
  if (events.empty()) return bad_trace(fmt::format("{}: the trace has no changes", printable(name, 400)));
  std::ranges::stable_sort(events, {}, &TraceEvent::at);
  return events;
}

Result<std::vector<TraceEvent>> load_trace(const std::string& path, const Cluster& cluster) {
  TIDELINE_TRY(const std::string csv, read_file(path, kTraceBytesMax));
  return parse_trace(csv, path, cluster);
}

}  // namespace tideline
