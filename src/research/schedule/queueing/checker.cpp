// Independent of reduction.cpp: knows nothing of choices or reduced instances, only of the slices that a task was given.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "research/schedule/queueing/queueing.h"

namespace tideline::schedule {
namespace {

constexpr double kTolerance = 1e-9;

Error broken_condition(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

Status check_grant(const Instance& instance, std::size_t j, const Grant& grant) {
  const std::vector<Layer>& layers = instance.models[instance.tasks[j].model].layers;
  const double work = grant.layers == 0 ? 0 : layers[grant.layers - 1].gflop_per_mb;
  const double output = grant.layers == 0 ? 1 : layers[grant.layers - 1].ratio;
  if ((work > 0 && grant.gflop_s_per_mb == 0) || (output > 0 && grant.mbit_s_per_mb == 0))
    return broken_condition(fmt::format("task {} has an invalid slice", j));
  return {};
}

}  // namespace

Result<ExtendedReport> check_queueing(const Instance& instance, const QueueingSchedule& schedule) {
  TIDELINE_CHECK_OK(check(schedule.options));
  const WaitTable waits = waits_of(schedule.options);
  return check_grants(instance, schedule.grants, [&](std::size_t j) -> Result<double> {
    const Grant& grant = schedule.grants[j];
    TIDELINE_CHECK_OK(check_grant(instance, j, grant));
    const Task& task = instance.tasks[j];
    const RequestTimes times = times_of(instance, task, grant, schedule.options.cloud_gflop_s, waits);
    if (times.load > waits.load_max() * (1 + kTolerance))
      return broken_condition(
          fmt::format("task {} loads one of its slices to {:.6f}, at most {} can be served", j, times.load, waits.load_max()));
    if (times.bound_s() > task.latency_s * (1 + kTolerance))
      return broken_condition(
          fmt::format("task {} takes {:.6g} s with its wait, its limit is {:.6g} s", j, times.bound_s(), task.latency_s));
    return times.bound_s();
  });
}

}  // namespace tideline::schedule
