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
  // The latest requests have all ended without a result of a planned route: on a standby, or with none.
  struct Detour {
    Millis length{0};
    Millis unanswered{0};  // its last part, in which not even a result that a standby had overtaken has arrived
  };
  struct Summary {
    std::uint64_t from_standby = 0;                  // results
    std::map<SiteResource, Millis> mean_delay = {};  // beyond the times of the profile and the cluster file
  };

  explicit TaskTraffic(const MonotonicClock& clock = real_clock()) : clock_(clock) {}

  // The task runs under a new plan. By the name of the node; empty: it has no such prediction.
  void expect(std::map<std::string, Expected> by_node);
  // The plan is changing, so until the next one results measure nothing. Misses still count.
  void expect_change();
  void answered(Millis latency, Millis deadline, const RunAnswer& answer);
  // Or a frame within its guarantee was dropped.
  void timed_out();

  // Two of the last ten requests under this plan were.
  bool is_late() const;
  // Over its last three results on time, and up to now.
  double on_time_hz() const;
  // Whether the timings of those requests show that they have lost their time on the link, or elsewhere. Nothing: they cannot
  // tell.
  std::optional<bool> is_delayed_by(const SiteResource& link) const;
  // It outlasts a deployment on the same nodes, since a server that fails requests causes one after another.
  std::optional<Detour> detour() const;
  void forget_detour();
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
  void extend_detour();
  void count(std::optional<Millis> overdue);
  void measure(const std::vector<StageReport>& stages, const std::string* variant = nullptr);
  void measure_uplink(std::uint32_t index, const Link& link, const StageReport& sender, const StageReport& receiver);
  void add_sample(const adapt::Sample& sample);
  void add_loss(const SiteResource& resource, Millis time);

  const MonotonicClock& clock_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::string, Expected> expected_;
  bool is_changing_ = false;
  SteadyTime since_{};
  SteadyTime heard_ = clock_.now();
  std::deque<SteadyTime> on_time_at_;
  std::optional<Detour> detour_;
  SteadyTime detour_end_{};
  std::deque<Request> recent_;
  std::vector<adapt::Sample> samples_;
  std::map<SiteResource, Millis> carried_;
  std::uint64_t from_standby_ = 0;
  std::map<SiteResource, std::pair<Millis, std::uint64_t>> delays_;  // their sum and their number
};

}  // namespace tideline::fleet
