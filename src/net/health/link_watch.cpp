#include "net/health/link_watch.h"

#include <algorithm>
#include <cmath>
#include <system_error>

#include "core/base/guard.h"

namespace tideline {
namespace {

using LinkClock = std::chrono::steady_clock;

// Less is what a busy processor takes to wake a thread.
constexpr Millis kClearTime{5};
constexpr Millis kEchoTime{15};
constexpr double kEchoBytesMin = 500;
constexpr double kEchoBytesMax = 1'000'000;
constexpr int kEchoesMax = 5;
constexpr std::chrono::seconds kEchoPatience{2};
constexpr std::chrono::milliseconds kWatchPeriod{250};
constexpr std::chrono::seconds kLinkFresh{1};
// Echoes leave a slow link alone for so many times what they took, within reason.
constexpr double kEchoRest = 30;
constexpr std::chrono::seconds kEchoRestMax{10};
constexpr std::chrono::seconds kLinkRemembered{10};
// Of a link that is silent.
constexpr double kNothing = 1e-6;

}  // namespace

LinkWatch::LinkWatch(ClusterClient& client, const Cluster& cluster, std::vector<std::uint32_t> links)
    : client_(client), cluster_(cluster), links_(std::move(links)), seen_(cluster.links.size()) {
  for (const std::uint32_t link : links_) measure(link);
  if (links_.empty()) return;
  try {
    thread_ = std::thread([this] { watch(); });
  } catch (const std::system_error&) {
    report_exception("starting the link monitor");
    // Requests alone tell then.
    const MutexLock lock(mutex_);
    for (Seen& seen : seen_) seen.has_echoes = false;
  }
}

LinkWatch::~LinkWatch() {
  stop_.cancel();
  if (thread_.joinable()) thread_.join();
}

void LinkWatch::learn(std::uint32_t link, Millis expected, Millis took) {
  if (took < kClearTime || expected <= Millis(0)) return;
  const MutexLock lock(mutex_);
  Seen& seen = seen_[link];
  seen.states.add(std::log(std::max(kNothing, expected / took)));
  seen.factor = std::exp(seen.states.level());
  seen.at = LinkClock::now();
  seen.due = seen.at + kLinkFresh;
}

void LinkWatch::has_failed(std::uint32_t link) {
  const MutexLock lock(mutex_);
  Seen& seen = seen_[link];
  seen.states = ChangePoints();
  seen.factor = kNothing;
  seen.at = LinkClock::now();
  seen.due = seen.at + kLinkFresh;
}

std::vector<double> LinkWatch::factors() const {
  const MutexLock lock(mutex_);
  std::vector<double> factors;
  for (const Seen& seen : seen_)
    factors.push_back(seen.has_echoes || LinkClock::now() - seen.at < kLinkRemembered ? seen.factor : 1.0);
  return factors;
}

void LinkWatch::watch() {
  while (!stop_.wait_for(kWatchPeriod))
    for (const std::uint32_t link : links_) {
      bool is_due = false;
      {
        const MutexLock lock(mutex_);
        is_due = seen_[link].has_echoes && LinkClock::now() >= seen_[link].due;
      }
      if (is_due && !stop_.cancelled()) measure(link);
    }
}

Result<Millis> LinkWatch::time_of(const Link& link, std::uint64_t bytes) const {
  // The faster of two is the one that nobody disturbed.
  const auto least = [&](bool over_it, std::uint64_t size) -> Result<Millis> {
    Nanos time = Nanos::max();
    for (int i = 0; i < 2; ++i) {
      TIDELINE_TRY(const auto echo, client_.ping(link, over_it, size, 0, {deadline_in(kEchoPatience), stop_}));
      time = std::min(time, echo.total);
    }
    return Millis(time);
  };
  // What the same bytes take to get as far as the link is not its own.
  TIDELINE_TRY(const Millis near_empty, least(false, 0));
  TIDELINE_TRY(const Millis near, least(false, bytes));
  TIDELINE_TRY(const Millis empty, least(true, 0));
  TIDELINE_TRY(const Millis far, least(true, bytes));
  return far - empty - std::max(Millis(0), near - near_empty);
}

void LinkWatch::measure(std::uint32_t index) {
  const Link& link = cluster_.links[index];
  const double bytes_per_s = link.bytes_per_s * factors()[index];
  double bytes = std::clamp(bytes_per_s * kEchoTime.count() / 1000, kEchoBytesMin, kEchoBytesMax);
  // More of them where the link has become faster than it was.
  for (int echo = 1;; ++echo) {
    const auto took = time_of(link, static_cast<std::uint64_t>(bytes));
    if (stop_.cancelled()) return;
    if (!took) {
      if (took.error().code == ErrorCode::kDeadlineExceeded || took.error().code == ErrorCode::kDisconnected)
        return has_failed(index);
      const MutexLock lock(mutex_);
      seen_[index].has_echoes = false;
      return;
    }
    const bool is_last = bytes >= kEchoBytesMax || echo == kEchoesMax;
    if (*took >= kClearTime || is_last) {
      learn(index, Millis(1000 * bytes / link.bytes_per_s), std::max(*took, kClearTime));
      const auto rest = std::clamp<Millis>(kEchoRest * *took, kLinkFresh, kEchoRestMax);
      const MutexLock lock(mutex_);
      seen_[index].due = LinkClock::now() + std::chrono::duration_cast<Nanos>(rest);
      return;
    }
    bytes = std::min(8 * bytes, kEchoBytesMax);
  }
}

}  // namespace tideline
