// TaskTraffic: what the results of one task say about its nodes: how fast they and their links are, whether the task is late, and
// where. Thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "core/platform/clock.h"
#include "net/client/report.h"
#include "planning/fleet/fleet.h"
#include "runtime/adapt/conditions.h"

namespace tideline::fleet {

class TaskTraffic {
 public:
  struct Expected {
    std::uint32_t node = 0;
    Millis compute{0};     // by the profile
    bool is_last = false;  // a route ends here
    // The link by which requests reach a server; nothing if there are several.
    std::optional<std::pair<std::uint32_t, Link>> uplink = {};
    // Replaces `compute` where routes differ in it: by a result's variant, and by whether it ends on this node.
    std::map<std::pair<std::string, bool>, Millis> by_route = {};
  };
  struct Summary {
    std::uint64_t from_standby = 0;                  // results
    std::map<SiteResource, Millis> mean_delay = {};  // beyond the times of the profile and the cluster file
  };

  explicit TaskTraffic(const MonotonicClock& clock = real_clock()) : clock_(clock) {}

  // The task runs under a new plan. By the name of the node; empty: the plan is changing, or has no such prediction.
  void expect(std::map<std::string, Expected> by_node);
  void answered(Millis latency, Millis deadline, const RunAnswer& answer);
  // Or a frame within its guarantee was dropped.
  void timed_out();

  // Two of the last ten requests under this plan were.
  bool is_late() const;
  // Whether a request was late or dropped in that time, also during a deployment.
  bool has_missed_within(Millis time) const;
  // Over its last three results on time, and up to now.
  double on_time_hz() const;
  // Whether the timings of those requests show that they have lost their time on the link, or elsewhere. Nothing: they cannot
  // tell.
  std::optional<bool> is_delayed_by(const SiteResource& link) const;
  // For how long all results have come from a standby. Nothing: the last one has not.
  std::optional<Millis> time_on_standby() const;
  // For how long requests have ended without a result of that server, across deployments. The count starts again when the name
  // changes; an empty one stops it.
  Millis time_without(const std::string& server);
  // Since the last result, the last new plan or resume().
  Millis silence() const;
  // The task has not been expected to have results until now.
  void resume();
  // Those since the last call.
  std::vector<adapt::Sample> take_samples();
  // By link, as LaneReport::carried.
  std::map<SiteResource, Millis> take_carried();
  // Of the results since the last call.
  Summary take_summary();

 private:
  struct Request {
    std::optional<Millis> overdue;             // beyond the deadline; nothing: it has timed out
    std::map<SiteResource, Millis> lost = {};  // beyond the times of the profile and the cluster file
  };

  // These require mutex_. Measurements belong to the request that was counted last.
  void note_missed_server();
  void count(std::optional<Millis> overdue);
  void measure(const std::vector<StageReport>& stages, const std::string* variant = nullptr);
  void measure_uplink(std::uint32_t index, const Link& link, const StageReport& sender, const StageReport& receiver);
  void add_sample(const adapt::Sample& sample);
  void add_loss(const SiteResource& resource, Millis time);

  const MonotonicClock& clock_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::string, Expected> expected_;
  SteadyTime since_{};
  SteadyTime heard_ = clock_.now();
  std::deque<SteadyTime> on_time_at_;
  std::optional<SteadyTime> missed_at_;
  std::optional<SteadyTime> on_standby_since_;
  std::string server_;
  std::optional<std::pair<SteadyTime, SteadyTime>> missed_server_;  // the first and the last time in a row
  std::deque<Request> recent_;
  std::vector<adapt::Sample> samples_;
  std::map<SiteResource, Millis> carried_;
  std::uint64_t from_standby_ = 0;
  std::map<SiteResource, std::pair<Millis, std::uint64_t>> delays_;  // their sum and their number
};

}  // namespace tideline::fleet
