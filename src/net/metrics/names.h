// The metric families that several commands export. The first label is `model` in `serve` and `task` in a fleet.
// docs/reference/apis.md lists all families.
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
// Second label: `model_hash`.
inline constexpr GaugeName kModelInfo{"tideline_model_info", "1 for the version of the model that runs."};
// Label: `link`.
inline constexpr CounterName kLinkBytes{"tideline_link_bytes_total", "Tensor bytes sent over a link."};

struct SinkFigures {
  std::string name;
  std::uint64_t delivered = 0;
  std::uint64_t lost = 0;
  std::uint64_t queued = 0;
  bool is_failing = false;
};

inline void add_sink(Exposition& out, const SinkFigures& sink) {
  const Labels labels{{"sink", sink.name}};
  out.add(CounterName{"tideline_sink_events_delivered_total", "Events that a sink has accepted."}, labels, sink.delivered);
  out.add(CounterName{"tideline_sink_events_lost_total", "Events that will never reach a sink."}, labels, sink.lost);
  out.add(GaugeName{"tideline_sink_backlog_events", "Events that wait for a sink, in memory or in its spool."}, labels,
          static_cast<double>(sink.queued));
  out.add(GaugeName{"tideline_sink_failing", "1 while delivery to a sink fails."}, labels, sink.is_failing ? 1 : 0);
}

}  // namespace tideline::metrics
