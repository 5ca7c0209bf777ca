#include "net/client/link_speed.h"

#include <algorithm>
#include <limits>

#include "core/base/limits.h"

namespace tideline {
namespace {

// The fastest of them is the one that nobody disturbed.
constexpr int kTries = 3;
constexpr int kEmptyTries = 10;
// Long enough that a round trip more or less does not matter.
constexpr Millis kTransferMin{100};
constexpr std::uint64_t kBytesAtFirst = 65'536;
// With the smaller transfers before it, all tries of both directions take 8 MB.
constexpr std::uint64_t kBudgetedPayloadBytesMax = 16 * kBytesAtFirst;
constexpr std::chrono::seconds kPatience{30};

class Meter {
 public:
  Meter(ClusterClient& client, const Link& link, const CancelToken& cancel) : client_(client), link_(link), cancel_(cancel) {}

  // How much longer echoes take that go over the link.
  Result<Millis> longer(std::uint64_t there, std::uint64_t back) {
    Nanos near = Nanos::max();
    Nanos far = Nanos::max();
    for (int i = 0; i < (there + back == 0 ? kEmptyTries : kTries); ++i) {
      TIDELINE_TRY(const auto to_near, client_.ping(link_, false, there, back, {deadline_in(kPatience), cancel_}));
      TIDELINE_TRY(const auto to_far, client_.ping(link_, true, there, back, {deadline_in(kPatience), cancel_}));
      near = std::min(near, to_near.total);
      far = std::min(far, to_far.total);
    }
    return std::max(Millis(0), Millis(far - near));
  }

  // Of ever more bytes, until they take their time.
  Result<double> bytes_per_s(bool back, Millis rtt) {
    const std::uint64_t bytes_max = link_.monthly_bytes > 0 ? kBudgetedPayloadBytesMax : limits::kPingPayloadBytesMax;
    for (std::uint64_t bytes = kBytesAtFirst;; bytes *= 4) {
      TIDELINE_TRY(const Millis time, longer(back ? 0 : bytes, back ? bytes : 0));
      const bool is_last = bytes * 4 > bytes_max;
      if (time - rtt < kTransferMin && !is_last) continue;
      return time > rtt ? static_cast<double>(bytes) / ((time - rtt).count() / 1000) : std::numeric_limits<double>::infinity();
    }
  }

 private:
  ClusterClient& client_;
  const Link& link_;
  const CancelToken& cancel_;
};

}  // namespace

Result<LinkSpeed> measure_link(ClusterClient& client, const Link& link, const CancelToken& cancel) {
  // Of two links between the same nodes, one for each direction, the second leads back to where its measuring comes from: it is
  // measured from its other end.
  Link seen = link;
  auto rtt = Meter(client, seen, cancel).longer(0, 0);
  const bool is_turned = !rtt && rtt.error().code == ErrorCode::kInvalidArgument;
  if (is_turned) {
    std::swap(seen.from, seen.to);
    seen.host.clear();
    rtt = Meter(client, seen, cancel).longer(0, 0);
  }
  if (!rtt) return rtt.error();
  Meter meter(client, seen, cancel);
  LinkSpeed speed{.rtt = *rtt};
  TIDELINE_TRY(speed.bytes_per_s, meter.bytes_per_s(false, speed.rtt));
  TIDELINE_TRY(speed.back_bytes_per_s, meter.bytes_per_s(true, speed.rtt));
  if (is_turned) std::swap(speed.bytes_per_s, speed.back_bytes_per_s);
  return speed;
}

}  // namespace tideline
