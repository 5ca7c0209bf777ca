// What the links of a cluster do now, measured between the nodes themselves: echoes to the near end, and over the link to the far
// one; what the second take longer is the link's.
#pragma once

#include "core/base/cancel.h"
#include "net/client/client.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct LinkSpeed {
  Millis rtt{0};
  double bytes_per_s = 0;       // from -> to; infinite where nothing of it is seen
  double back_bytes_per_s = 0;  // to -> from
};

// On a link with a monthly budget, the transfers are too short for an accurate figure above this speed.
inline constexpr double kBudgetedBytesPerSecondMax = 10e6;

// Takes about a second, and up to 16 MB there and back for each of its tries; on a link with a monthly budget, 8 MB in all.
// kDisconnected, kDeadlineExceeded when an end does not answer.
Result<LinkSpeed> measure_link(ClusterClient& client, const Link& link, const CancelToken& cancel);

}  // namespace tideline
