#include "control/watch/pace.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "control/coordinator/planning/task_places.h"
#include "core/base/limits.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::watch {
namespace {

constexpr double kRateReserve = 1.5;
// Times the wait of the last frame when all sources send at once.
constexpr double kDeadlineReserve = 3;
// Enough for two digits over the whole range of rates.
constexpr int kBisections = 12;

void set_pace(fleet::Fleet& site, const Pace& pace) {
  CropRule crops;
  for (fleet::FleetTask& task : site.tasks) {
    if (task.then) crops = task.then->crops;
    task.rate_hz = task.frames.kind == fleet::FrameOrigin::Kind::kCrops ? crop_rate_hz(crops, pace.rate_hz) : pace.rate_hz;
    task.deadline = pace.deadline;
    task.tiled.reset();
  }
}

double floor_to_two_digits(double value) {
  const double scale = std::pow(10, 1 - std::floor(std::log10(value)));
  return std::floor(value * scale) / scale;
}

}  // namespace

double crop_rate_hz(const CropRule& crops, double frame_rate_hz) {
  return std::min(limits::kFleetRateMax, frame_rate_hz * (crops.max_boxes > 0 ? crops.max_boxes : 4));
}

Error too_much_sound(double rate_hz, const Pace& pace) {
  return {ErrorCode::kInfeasible,
          fmt::format("the model takes {:g} windows of sound a second, and this machine sustains {:g} for each source", rate_hz,
                      pace.rate_hz)};
}

bool is_elastic(const fleet::Fleet& site, const fleet::FleetTask& task) {
  // A lowered task would leave nothing for its second model.
  return task.may_cut() && !task.then && fleet::can_lower_rate(site, task);
}

Result<Pace> choose_pace(fleet::Fleet site, const fleet::FleetProfiles& profiles, double max_rate_hz,
                         std::optional<Millis> fixed_deadline) {
  const Pace slowest{.rate_hz = std::min(Pace{}.rate_hz, max_rate_hz), .deadline = fixed_deadline.value_or(Pace{}.deadline)};
  set_pace(site, slowest);
  // The deadline follows from the fastest routes. With an hour to spare, `max_loss` would take a slow one to save bytes.
  for (Link& link : site.cluster.links) link.metered = false;
  TIDELINE_TRY(const fleet::FleetPlan idle, fleet::plan_fleet(site, profiles, {}));
  Millis latency{0};
  for (const fleet::FleetTaskPlan& task : idle.tasks) {
    if (!task.admitted) return Error{ErrorCode::kInfeasible, "this machine cannot run these sources at any rate: " + task.why};
    latency = std::max(latency, task.predicted.value_or(Millis(0)));
  }
  const fleet::Placement placement = fleet::placement_of(idle);
  // A placement has no entry for tiles and private tasks, so it says nothing about their rates.
  const bool has_only_cuts = std::ranges::all_of(placement, [](const auto& routes) { return routes.has_value(); });
  fleet::FleetPlanOptions options;
  options.explains_refusals = false;
  const auto fits = [&](double rate_hz, Millis deadline) {
    set_pace(site, {.rate_hz = kRateReserve * rate_hz, .deadline = deadline});
    const auto plan = fleet::plan_as(site, profiles, placement, options);
    if (has_only_cuts && plan && plan->has_value()) return true;
    // Under load, other nodes or a variant may fit where the placement of an idle site does not.
    if (has_only_cuts && site.cluster.nodes.size() == 1 && !site.tasks.front().min_accuracy) return false;
    const auto other = fleet::plan_fleet(site, profiles, options);
    return other && std::ranges::all_of(other->tasks, &fleet::FleetTaskPlan::admitted);
  };

  const double turns = std::ceil(static_cast<double>(site.tasks.size()) / fleet::workers_of(site, profiles, 0));
  Millis deadline =
      fixed_deadline.value_or(Millis(1e3 * std::max(1.0, std::ceil(kDeadlineReserve * turns * latency.count() / 1e3))));
  while (!fits(slowest.rate_hz, deadline)) {
    deadline *= 2;
    if (deadline >= slowest.deadline) return slowest;
  }
  const bool is_each_elastic =
      has_only_cuts && std::ranges::all_of(site.tasks, [&](const fleet::FleetTask& task) { return is_elastic(site, task); });
  if (fits(max_rate_hz, deadline)) return Pace{.rate_hz = max_rate_hz, .deadline = deadline, .is_elastic = is_each_elastic};
  double low = slowest.rate_hz, high = max_rate_hz;
  for (int step = 0; step < kBisections; ++step) {
    const double middle = std::sqrt(low * high);
    (fits(middle, deadline) ? low : high) = middle;
  }
  return Pace{.rate_hz = floor_to_two_digits(low), .deadline = deadline, .is_elastic = is_each_elastic};
}

}  // namespace tideline::watch
