// What the nodes report of themselves: release, clock, disk and settings.
#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/node_settings.h"
#include "control/doctor/checks.h"

namespace tideline::doctor {
namespace {

// Events carry the time of the node that read the camera. NTP keeps clocks a hundred times closer than this.
constexpr Millis kClockTolerance{2000};
// Too little for a typical segment; and the default of `node --results-bytes`.
constexpr Bytes kDiskBytesMin = 100'000'000;
constexpr Bytes kDiskBytesLow = 1'000'000'000;

struct Feature {
  std::uint64_t capability;
  std::string_view name;
};
constexpr std::array<Feature, 6> kFeatures{{{wire::kCapHealth, "TLS"},
                                            {wire::kCapTerms, "fencing of coordinators"},
                                            {wire::kCapWorkers, "concurrent runs"},
                                            {wire::kCapMeasures, "remote profiling"},
                                            {wire::kCapStreams, "cameras"},
                                            {wire::kCapFlow, "forwarding"}}};

// All releases so far call themselves 0.1.0, so their capabilities tell them apart.
void add_earlier_release(Examination& examination, std::size_t index) {
  const Survey& survey = examination.report.survey;
  const std::string& name = examination.cluster.nodes[index].name;
  for (const std::size_t link : survey.nodes[index].route) {
    const auto before = static_cast<std::size_t>(examination.cluster.links[link].from);
    if (survey.nodes[before].reply->status.clock_unix_ms > 0) continue;
    const std::string& forwarder = examination.cluster.nodes[before].name;
    return examination.add(Severity::kNote, Check::kVersion, name,
                           fmt::format("release, clock and disk are not checked: '{}' is too old to forward them", forwarder),
                           fmt::format("upgrade '{}'", forwarder));
  }
  const std::uint64_t capabilities = survey.nodes[index].reply->capabilities.value_or(~std::uint64_t{wire::kCapHealth});
  std::vector<std::string_view> missing;
  for (const Feature& feature : kFeatures)
    if ((capabilities & feature.capability) == 0) missing.push_back(feature.name);
  examination.add(
      Severity::kWarning, Check::kVersion, name,
      fmt::format("runs an earlier release, without {}. Its clock and disk are not checked", fmt::join(missing, ", ")),
      "upgrade it (docs/operate/upgrade.md)");
}

// The node read its clock at some time during the request.
struct ClockOffset {
  std::size_t node = 0;
  Millis least{0};
  Millis most{0};
  Millis middle() const { return (least + most) / 2; }
  bool is_off() const { return least > kClockTolerance || most < -kClockTolerance; }
};

std::string offset_text(Millis offset) {
  return fmt::format("{} {}", rough_duration(std::chrono::round<std::chrono::seconds>(std::chrono::abs(offset))),
                     offset > Millis(0) ? "ahead of" : "behind");
}

void check_clocks(Examination& examination, const std::vector<ClockOffset>& offsets) {
  constexpr std::string_view kSynchronise = "enable time synchronisation (`timedatectl set-ntp true`)";
  if (offsets.size() >= 2 && std::ranges::all_of(offsets, &ClockOffset::is_off)) {
    const Millis least = std::ranges::max(offsets, {}, &ClockOffset::least).least;
    const Millis most = std::ranges::min(offsets, {}, &ClockOffset::most).most;
    if (least - most <= kClockTolerance)
      return examination.add(
          Severity::kFailed, Check::kClock, kThisMachine,
          fmt::format("the clock is {} those of the nodes, which agree", offset_text(-offsets.front().middle())),
          fmt::format("{} here", kSynchronise));
  }
  for (const ClockOffset& offset : offsets)
    if (offset.is_off())
      examination.add(Severity::kFailed, Check::kClock, examination.cluster.nodes[offset.node].name,
                      fmt::format("the clock is {} this machine's. Event times and certificate checks depend on it",
                                  offset_text(offset.middle())),
                      fmt::format("{} on the node, and here", kSynchronise));
}

void check_disk(Examination& examination, const Node& node, Bytes free) {
  if (free >= kDiskBytesLow) return;
  examination.add(free < kDiskBytesMin ? Severity::kFailed : Severity::kWarning, Check::kDisk, node.name,
                  fmt::format("{} free for segments and stored results", format_bytes(free)),
                  "free space on the file system of its --store folder, or move the folder");
}

void check_settings(Examination& examination, const Node& node, const wire::NodeStatus& status) {
  for (const std::string& mismatch : setting_mismatches(node, status))
    examination.add_advice(Severity::kWarning, Check::kSettings, node.name, mismatch, "change the cluster file");
  for (const auto& away : status.cameras_away)
    examination.add(Severity::kWarning, Check::kReachability, node.name,
                    fmt::format("camera '{}' delivers no frames: {}", away.camera, away.trouble),
                    "check the camera, and its address in the node's --cameras file");
}

}  // namespace

void check_hosts(Examination& examination) {
  std::vector<ClockOffset> offsets;
  for (std::size_t i = 0; i < examination.cluster.nodes.size(); ++i) {
    const Node& node = examination.cluster.nodes[i];
    const std::optional<NodeReply>& reply = examination.report.survey.nodes[i].reply;
    if (!reply) continue;
    check_settings(examination, node, reply->status);
    if (reply->status.clock_unix_ms == 0) {
      add_earlier_release(examination, i);
      continue;
    }
    const auto clock = static_cast<std::int64_t>(reply->status.clock_unix_ms);
    offsets.push_back(
        {i, std::chrono::milliseconds(clock - reply->received_unix_ms), std::chrono::milliseconds(clock - reply->sent_unix_ms)});
    examination.report.nodes[i].clock_offset = offsets.back().middle();
    examination.report.nodes[i].disk_free_bytes = reply->status.disk_free_bytes;
    check_disk(examination, node, reply->status.disk_free_bytes);
  }
  check_clocks(examination, offsets);
}

}  // namespace tideline::doctor
