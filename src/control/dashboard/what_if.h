// What would run where if a link, a node or a rate were another: the fleet planned anew with that, beside the same plan of the
// fleet as it is. Thread-safe; one question at a time, and a newer one ends the one before.
//
//   what_if.ask(R"({"links": {"gw1 -> cloud": 40}, "nodes": {"gw1": 2}, "tasks": {"door": 10}})")
//
// Links in Mbit/s, nodes so many times as fast, tasks in requests per second. The answer is JSON: {"ms": 3.1, "now": PLAN,
// "then": PLAN}, each {"fit": 12, "tasks": {"door": {"cut", "nodes", "bound_ms"} or {"why"}}, "reserved": {"gw1 -> cloud": 0.4}}.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::page {

class WhatIf {
 public:
  // `profiles` must outlive it; `options` say how to plan.
  WhatIf(fleet::Fleet site, const fleet::FleetProfiles& profiles, fleet::FleetPlanOptions options)
      : site_(std::move(site)), profiles_(profiles), options_(std::move(options)) {}

  // `tasks`: those that there are now. kInvalidArgument for what is no question, and names what the site does not have;
  // kCancelled: a newer question has come.
  // `profiles`: those that have replaced the constructor's; null: none have.
  Result<std::string> ask(std::string_view question, std::vector<fleet::FleetTask> tasks,
                          std::shared_ptr<const fleet::FleetProfiles> profiles = nullptr);
  // Ends the question under way, and takes no more.
  void end();

 private:
  fleet::Fleet site_;  // without tasks
  const fleet::FleetProfiles& profiles_;
  const fleet::FleetPlanOptions options_;
  std::mutex cancel_mutex_;
  CancelToken newest_;  // guarded by cancel_mutex_
  bool is_over_ = false;
  std::mutex mutex_;  // held while one is planned
  // Guarded by mutex_:
  std::vector<fleet::FleetTask> tasks_;                         // that `now_` is of
  std::shared_ptr<const fleet::FleetProfiles> newer_profiles_;  // the same
  std::string now_;                                             // the plan of the fleet as it is
};

}  // namespace tideline::page
