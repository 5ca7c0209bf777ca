// PlanLog: records which tasks each new plan has moved, and why, for the status and the news. The functions below describe plans
// and their inputs for the debug log. Only the coordinator's thread uses them.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "control/coordinator/planning/plan_review.h"

namespace tideline::fleet {

// "on gw and cloud, cut at conv in int8 at 2.5/s".
std::string placement_text(const Cluster& cluster, const FleetTaskPlan& plan, const FleetTask& task, double rate_share);
// Logs the basis of a plan, and for each task what it asks for and what it gets.
void log_plan(const WantedFleet& wanted, const PlanningInput& input, const FleetPlan& plan);
// Logs both outcomes for each task that a fresh plan would place differently.
void log_differences(const WantedFleet& wanted, const PlanningInput& input, const Replanned& present, const Replanned& fresh);

class PlanLog {
 public:
  // Whether a task that did not run before counts as moved. One that is merely tried again does not.
  enum class StoppedTasks : std::uint8_t { kCount, kIgnore };

  PlanLog(const WantedFleet& wanted, NewsQueue& news) : wanted_(wanted), news_(news), started_at_(wanted.setup().clock->now()) {}

  // Calls `replan`, and records a switch if that has moved a task. Returns whether it has.
  bool record(const std::string& why, StoppedTasks stopped, const std::function<void()>& replan);
  bool has_switched_within(Millis time) const;
  const std::vector<FleetSwitch>& latest() const { return switches_; }
  std::uint64_t count() const { return count_; }

 private:
  std::string text_of(const ManagedTask& task) const;

  const WantedFleet& wanted_;
  NewsQueue& news_;
  const SteadyTime started_at_;
  std::vector<FleetSwitch> switches_;
  std::uint64_t count_ = 0;
};

}  // namespace tideline::fleet
