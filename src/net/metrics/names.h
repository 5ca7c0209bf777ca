// The metric families that `serve` and the dashboard share. The first label is `model` in `serve` and `task` in a fleet.
// docs/operate/metrics.md lists all families with their labels.
#pragma once

#include "net/metrics/exposition.h"

namespace tideline::metrics {

// Second label: `outcome`, one of the constants below.
inline constexpr CounterName kRequests{"tideline_requests_total", "Finished inference requests, by outcome."};
inline constexpr const char* kOutcomeOk = "ok";            // a result was returned, on time or late
inline constexpr const char* kOutcomeInvalid = "invalid";  // the request was malformed
inline constexpr const char* kOutcomeDropped = "dropped";  // it was not run because of overload
inline constexpr const char* kOutcomeFailed = "failed";

inline constexpr HistogramName kRequestDuration{"tideline_request_duration_seconds",
                                                "Latency of successful requests, including queueing."};
inline constexpr CounterName kDeadlinesMissed{"tideline_deadlines_missed_total",
                                              "Requests that failed or finished after their deadline."};
inline constexpr GaugeName kRequestsInFlight{"tideline_requests_in_flight", "Requests that have started and not finished."};
inline constexpr GaugeName kRequestsQueued{"tideline_requests_queued", "Requests that are waiting to start."};
inline constexpr CounterName kPlanSwitches{"tideline_plan_switches_total", "Plan changes caused by adaptation or fail-over."};
// Label: `link`.
inline constexpr CounterName kLinkBytes{"tideline_link_bytes_total", "Tensor bytes sent over a link."};

}  // namespace tideline::metrics
