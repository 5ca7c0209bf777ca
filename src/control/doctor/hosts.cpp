// What the nodes report of themselves: release, clock, disk and settings.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "control/api/node_settings.h"
#include "control/doctor/checks.h"
#include "core/base/text.h"
#include "core/version/version.h"

namespace tideline::doctor {
namespace {

// Events carry the time of the node that read the camera. NTP keeps clocks a hundred times closer than this.
constexpr Millis kClockTolerance{2000};
// Too little for a typical segment; and for the results of a long outage.
constexpr Bytes kDiskBytesMin = 100'000'000;
constexpr Bytes kDiskBytesLow = 1'000'000'000;

void check_version(Examination& examination, const Node& node, const wire::NodeStatus& status) {
  if (status.version != version())
    examination.add(Severity::kNote, Check::kVersion, node.name,
                    fmt::format("runs version {}, and this program is {}", printable(status.version), version()),
                    "upgrade the older one (docs/operate/upgrade.md)");
}

void add_unoptimised(Examination& examination, std::string_view subject) {
  examination.add(Severity::kNote, Check::kVersion, subject,
                  "runs an unoptimised build, as from `make demo`. Models run at full speed, but other code is slower",
                  "run `make build` before you measure or deploy it");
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
  for (const Error& mismatch : setting_mismatches(node, status))
    examination.add_error(Severity::kWarning, Check::kSettings, node.name, mismatch);
  for (const auto& away : status.cameras_away)
    examination.add(Severity::kWarning, Check::kReachability, node.name,
                    fmt::format("camera '{}' delivers no frames: {}", away.camera, away.trouble),
                    "check the camera, and its address in the node's --cameras file");
}

}  // namespace

void check_hosts(Examination& examination) {
  if (!is_optimised_build()) add_unoptimised(examination, kThisMachine);
  std::vector<ClockOffset> offsets;
  for (std::size_t i = 0; i < examination.cluster.nodes.size(); ++i) {
    const Node& node = examination.cluster.nodes[i];
    const std::optional<NodeReply>& reply = examination.report.survey.nodes[i].reply;
    if (!reply) continue;
    check_settings(examination, node, reply->status);
    check_version(examination, node, reply->status);
    if (!reply->status.is_optimised) add_unoptimised(examination, node.name);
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
