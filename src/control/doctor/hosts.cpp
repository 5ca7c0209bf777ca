// What the nodes report of themselves: release, clock, disk and settings.
#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/node_settings.h"
#include "control/doctor/checks.h"
#include "core/base/text.h"
#include "core/version/version.h"
#include "net/wire/cache_rule.h"
#include "net/wire/code_streams.h"
#include "net/wire/compact_frame.h"
#include "net/wire/link_messages.h"
#include "net/wire/piece_messages.h"
#include "net/wire/private_messages.h"
#include "net/wire/stored_tiles.h"
#include "net/wire/stream_changes.h"
#include "net/wire/stream_cursor.h"
#include "net/wire/stream_dispatch.h"
#include "net/wire/stream_messages.h"
#include "net/wire/string_tensors.h"
#include "net/wire/zone_stays.h"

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
  bool is_of_cameras = false;  // only a node that keeps streams announces it
};
// One capability stands for all that came with it. The newest first.
constexpr auto kFeatures =
    std::to_array<Feature>({{wire::kCapUrgency, "deadlines and priorities in its queue"},
                            {wire::kCapQuietPolls, "quiet polls while idle"},
                            {wire::kCapFetch, "fetching models from the hub"},
                            {wire::kCapCodeStreams, "streams of a bottleneck's codes"},
                            {wire::kCapQuantiser, "encoding the video of `max_loss`"},
                            {wire::kCapPieces, "uploads without the weights that it holds"},
                            {wire::kCapStreamDispatch, "spare capacity and `max_loss` for its cameras", true},
                            {wire::kCapCompactFrames, "compact frames on slow links"},
                            {wire::kCapGatewayMerge, "merging tiles on a gateway, and sinks of groups", true},
                            {wire::kCapHedges, "hedging on spare capacity"},
                            {wire::kCapSharedControl, "shared heartbeats"},
                            {wire::kCapStrings, "string tensors"},
                            {wire::kCapStrings, "revocations in read-only folders"},
                            {wire::kCapResultTypes, "caches that compare magnitudes"},
                            {wire::kCapStrings, "the `channel` of sound"},
                            {wire::kCapTaskPrograms, "sensors, sound, state and second models on its own sources", true},
                            {wire::kCapZoneStays, "a minimum stay in zones", true},
                            {wire::kCapStreamEveryFrame, "`drop: none` for video files", true},
                            {wire::kCapPrivate, "noise and private inference"},
                            {wire::kCapSharedCaches, "shared caches"},
                            {wire::kCapStreamVisits, "zones, series and sound", true},
                            {wire::kCapStreamVariants, "variants on its cameras"},
                            {wire::kCapHealth, "TLS"},
                            {wire::kCapTerms, "fencing of coordinators"},
                            {wire::kCapStreamFallback, "fail-over of its cameras", true},
                            {wire::kCapStreamScale, "scaled camera frames", true},
                            {wire::kCapWorkers, "concurrent runs"},
                            {wire::kCapStreamSinks, "sinks", true},
                            {wire::kCapExpiry, "motion filters and expiring caches"},
                            {wire::kCapAsks, "multi-view groups"},
                            {wire::kCapRecalls, "strips"},
                            {wire::kCapCaches, "feature caches"},
                            {wire::kCapGates, "early exits"},
                            {wire::kCapMeasures, "remote profiling"},
                            {wire::kCapStreams, "cameras"},
                            {wire::kCapCodecs, "codecs"},
                            {wire::kCapFlow, "forwarding"}});

std::string missing_features(std::uint64_t capabilities) {
  // Every release with terms has cursors too, so this node was started without streams.
  const bool has_no_streams = (capabilities & wire::kCapTerms) != 0 && (capabilities & wire::kCapStreamCursor) == 0;
  std::vector<std::string_view> missing;
  for (const Feature& feature : kFeatures)
    if ((capabilities & feature.capability) == 0 && !(feature.is_of_cameras && has_no_streams)) missing.push_back(feature.name);
  return fmt::format("{}", fmt::join(missing, "; "));
}

// All releases before 1.0.0 call themselves 0.1.0, so their capabilities tell them apart.
void check_version(Examination& examination, const Node& node, const NodeReply& reply) {
  const std::string versions = fmt::format("runs version {}, and this program is {}", printable(reply.status.version), version());
  if (const std::string missing = missing_features(reply.capabilities.value_or(~std::uint64_t{0})); !missing.empty())
    examination.add(Severity::kWarning, Check::kVersion, node.name, fmt::format("{}. It lacks {}", versions, missing),
                    "upgrade it (docs/operate/upgrade.md)");
  else if (reply.status.version != version())
    examination.add(Severity::kNote, Check::kVersion, node.name, versions,
                    reply.capabilities ? "upgrade the older one (docs/operate/upgrade.md)"
                                       : "run `tideline doctor` on a machine that reaches it directly, to see what it lacks");
}

// cmake/version.cmake adds this ending.
void check_optimised(Examination& examination, std::string_view subject, std::string_view its_version) {
  if (its_version.ends_with(" (unoptimised)"))
    examination.add(Severity::kNote, Check::kVersion, subject,
                    "runs an unoptimised build, as from `make demo`. Models run at full speed, but other code is slower",
                    "run `make build` before you measure or deploy it");
}

// Of a node whose status has no clock.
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
  examination.add(
      Severity::kWarning, Check::kVersion, name,
      fmt::format("runs a release before 0.4.0, without {}. Its clock and disk are not checked", missing_features(capabilities)),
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
  check_optimised(examination, kThisMachine, version());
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
    check_version(examination, node, *reply);
    check_optimised(examination, node.name, reply->status.version);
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
