// The result of `local fleet` as text, as JSON and as an exit code. Figures are in the time of the fleet file, whatever the trial
// was stretched by.
#pragma once

#include <optional>
#include <vector>

#include <nlohmann/json.hpp>

#include "control/trial/lone_requests.h"
#include "control/trial/trial.h"
#include "fleet/task_notes.h"

namespace tideline::app {

struct TrialReport {
  const fleet::Fleet& fleet;
  const fleet::FleetPlan& plan;
  const fleet::TrialResult& run;
  const std::vector<fleet::TaskFigures>& simulated;  // empty, or one per task
  const std::vector<fleet::LoneRequest>& alone;      // that the simulation used
  double time_scale = 1;
  bool is_verified = false;  // results were compared with the unsplit model's
};

nlohmann::ordered_json trial_json(const TrialReport& facts);
void print_trial(const TrialReport& facts);
TaskNotes notes_of(const TrialReport& facts);
// Why the trial is no success: no task with a latency guarantee had a result in time.
std::optional<Error> nothing_in_time(const TrialReport& facts);

}  // namespace tideline::app
