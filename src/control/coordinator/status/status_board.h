// StatusBoard: holds the latest FleetView for other threads, and turns the differences between views into news. Thread-safe, but
// only one thread may publish.
#pragma once

#include <atomic>
#include <memory>

#include "control/coordinator/decision_log.h"
#include "control/coordinator/fleet_view.h"
#include "control/coordinator/wakeup.h"

namespace tideline::fleet {

class StatusBoard {
 public:
  struct Progress {
    bool has_plan = false;
    bool has_retried = false;     // A deployment has failed, and was planned again.
    std::size_t deployments = 0;  // in progress
  };

  StatusBoard(const MonotonicClock& clock, NewsQueue& news, Wakeup& wakeup)
      : clock_(clock), news_(news), wakeup_(wakeup), started_at_(clock.now()) {}

  void publish(const std::shared_ptr<const FleetView>& next, const Progress& progress);
  // Replaces the view without any news.
  void replace(std::shared_ptr<const FleetView> next);
  std::shared_ptr<const FleetView> view() const;
  // Whether every task has run, or has a reason why it does not.
  bool has_started() const { return has_started_; }

  // Returns the view for `fleet status`. It waits a moment for the counters to be stored, so that a crash does not take back what
  // a user has seen. The publishing thread takes that request, stores the state, publishes, and confirms.
  std::shared_ptr<const FleetView> stored_view();
  bool take_store_request();
  void confirm_store();

 private:
  const MonotonicClock& clock_;
  NewsQueue& news_;
  Wakeup& wakeup_;
  const SteadyTime started_at_;
  std::shared_ptr<const FleetView> announced_;  // The news have reported the tasks up to this view.
  SteadyTime announced_at_{};
  std::atomic<bool> has_started_ = false;
  mutable Mutex mutex_;
  Condition stored_;
  std::shared_ptr<const FleetView> view_ TIDELINE_GUARDED_BY(mutex_) = std::make_shared<FleetView>();
  std::shared_ptr<const FleetView> stored_view_ TIDELINE_GUARDED_BY(mutex_);
  bool is_store_requested_ TIDELINE_GUARDED_BY(mutex_) = false;
};

}  // namespace tideline::fleet
