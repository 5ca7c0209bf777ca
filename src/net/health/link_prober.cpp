#include "net/health/link_prober.h"

#include <algorithm>
#include <utility>

#include "core/base/error_kinds.h"
#include "core/base/log.h"

namespace tideline {
namespace {

// Less is what a busy processor takes to wake a thread.
constexpr Millis kTransferClear{5};
constexpr Millis kTransferAim{15};
// An echo does not grow further when a slower link on the way takes this long for it.
constexpr Millis kTransferMax{60};
constexpr double kProbeBytesMin = 500;
constexpr double kProbeBytesFirst = 16'000;
constexpr double kProbeBytesMax = 1'000'000;
constexpr double kProbeGrowth = 4;
// A link counts as this much faster than expected only by an echo of this size.
constexpr double kRecoveryFactor = 3;
constexpr double kRecoveryBytesMin = 6000;

}  // namespace

LinkProber::LinkProber(Transport& transport, Cluster cluster)
    : transport_(transport), cluster_(std::move(cluster)), links_(cluster_.links.size()) {}

Result<Millis> LinkProber::echo(const LinkProbe& asked, bool over_it, double bytes) {
  const auto once = [&]() -> Result<Millis> {
    TIDELINE_TRY(const auto report,
                 links_[asked.link].client->ping(cluster_.links[asked.link], over_it, static_cast<std::uint64_t>(bytes), 0,
                                                 {deadline_in(asked.timeout), asked.cancel}));
    return Millis(report.total);
  };
  TIDELINE_TRY(const Millis first, once());
  if (asked.expected_bytes_per_s <= 0) return first;
  TIDELINE_TRY(const Millis second, once());
  return std::min(first, second);
}

LinkReading LinkProber::probe(const LinkProbe& asked) {
  PerLink& known = links_[asked.link];
  std::vector<bool> usable = asked.usable;
  usable[asked.link] = true;
  if (!known.client || known.usable != usable) {
    Cluster reachable = cluster_;
    reachable.links.clear();
    for (std::size_t i = 0; i < usable.size(); ++i)
      if (usable[i]) reachable.links.push_back(cluster_.links[i]);
    known.client = std::make_unique<ClusterClient>(transport_, reachable, asked.timeout);
    known.usable = std::move(usable);
  }
  const auto far = echo(asked, true, 0);
  const bool has_other_version = !far && far.error().reason == ErrorReason::kOtherVersion;
  if (!std::exchange(known.has_other_version, has_other_version) && has_other_version)
    log(LogLevel::kWarning, far.error().message);
  if (!far && is_offline(far.error())) {
    // A connection that was cut silently would stay silent after the link has returned.
    known.client.reset();
    return {.is_up = false};
  }
  if (!far || asked.expected_bytes_per_s <= 0) return {};
  const auto near = echo(asked, false, 0);
  if (!near) return {};
  LinkReading reading{.rtt = std::max(Millis(0), *far - *near)};
  measure_bandwidth(asked, *near, *far, reading);
  return reading;
}

void LinkProber::measure_bandwidth(const LinkProbe& asked, Millis near_empty, Millis far_empty, LinkReading& reading) {
  double& bytes = links_[asked.link].bytes;
  const double aim = std::clamp(asked.expected_bytes_per_s * kTransferAim.count() / 1e3, kProbeBytesMin, kProbeBytesMax);
  for (bytes = std::min(aim, bytes > 0 ? bytes : kProbeBytesFirst);; bytes = std::min(kProbeGrowth * bytes, kProbeBytesMax)) {
    const auto near = echo(asked, false, bytes);
    const auto far = near ? echo(asked, true, bytes) : near;
    if (near) reading.bytes += 2 * bytes;
    if (!far) {
      if (near && far.error().code == ErrorCode::kDeadlineExceeded)
        reading.bytes_per_s = 1e3 * bytes / Millis(asked.timeout).count();
      bytes = kProbeBytesMin;
      return;
    }
    const Millis before = std::max(Millis(0), *near - near_empty), own = *far - far_empty - before;
    reading.busy += std::max(Millis(0), *far - far_empty);
    const double at_least = 1e3 * bytes / std::max(own, kTransferClear).count();
    if (before > kTransferMax) {
      // The slower link hides this one.
      bytes = std::max(kProbeBytesMin, bytes / kProbeGrowth);
      return;
    }
    // A small echo passes within a shaper's burst, and a busy host then makes it look measured.
    if (bytes < kRecoveryBytesMin && at_least > kRecoveryFactor * asked.expected_bytes_per_s) continue;
    if (own >= kTransferClear || bytes >= kProbeBytesMax) {
      if (own >= kTransferClear || at_least > asked.expected_bytes_per_s) reading.bytes_per_s = at_least;
      return;
    }
  }
}

}  // namespace tideline
