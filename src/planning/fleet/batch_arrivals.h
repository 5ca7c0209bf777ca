// Tasks of one camera get each frame at the same moment, so their requests reach a resource as one batch
// (docs/internals/admission.md). A request waits for other batches, and then within its own. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "planning/fleet/waiting_time.h"

namespace tideline::fleet {

// The flows of one resource that come from shared cameras: the number of tasks, by Demands::feed() and flow.
using FeedFlows = std::map<std::pair<std::uint32_t, Flow>, int>;

// As wait_cdf(), until the batch of `own` begins. `feed` is 0 for a flow that has its source to itself. REQUIRES here and below:
// all of `feeds` are in the queue.
WaitCdf batch_wait_cdf(const Queue& queue, const FeedFlows& feeds, std::uint32_t feed, const Flow& own, double slack_s);

// The longest wait for the other requests of the same frame.
double wait_in_batch_s(const Queue& queue, const FeedFlows& feeds, std::uint32_t feed, const Flow& own);

}  // namespace tideline::fleet
