#include "control/watch/supervisor.h"

#include <algorithm>
#include <chrono>

#include <fmt/format.h>

namespace tideline::watch {

Result<FleetStep> Supervisor::step(const fleet::FleetView& view, SteadyTime now) {
  // The coordinator does not retry a video whose reader cannot start.
  for (const fleet::TaskView& task : view.tasks)
    if (task.state == fleet::TaskState::kEnded && task.frames && task.frames->read == 0)
      return Error{
          ErrorCode::kDisconnected,
          fmt::format("cannot read the {} of task {}: {}", site_.has_images ? "video" : "file", task.task.name,
                      task.frames->why.empty() ? (site_.has_images ? "it has no frames" : "it fills no window of the model")
                                               : task.frames->why)};
  // The last results are due one deadline after the last frame.
  const auto is_reading = [](const fleet::TaskView& task) {
    return task.state != fleet::TaskState::kEnded && task.task.frames.kind != fleet::FrameOrigin::Kind::kCrops;
  };
  if (std::ranges::any_of(view.tasks, is_reading)) last_active_ = now;
  if (now - last_active_ > site_.pace.deadline) return FleetStep::kStop;
  const Pace pace = site_.fixed_rate_hz > 0 ? site_.pace : next_pace(view, now);
  if (pace == site_.pace) return FleetStep::kContinue;
  site_.pace = pace;
  raise_at_ = now + raise_backoff_.next();
  return FleetStep::kReload;
}

Pace Supervisor::next_pace(const fleet::FleetView& view, SteadyTime now) {
  constexpr std::chrono::seconds kPaceReviewPeriod{5};
  // A new pace restarts the tasks.
  constexpr double kRaiseMin = 1.2;
  if (std::ranges::all_of(view.tasks, [](const fleet::TaskView& task) { return task.runs() && task.rate_share >= 1; })) {
    last_complete_ = now;
    if (now < raise_at_) return site_.pace;
    if (std::exchange(before_raise_, std::nullopt)) raise_backoff_.reset();
    if (site_.pace.rate_hz >= top_rate_hz_) return site_.pace;
    const Pace raised = measured_pace(view, top_rate_hz_);
    if (raised.rate_hz < std::min(top_rate_hz_, kRaiseMin * site_.pace.rate_hz)) {
      raise_at_ = now + kPaceReviewPeriod;
      return site_.pace;
    }
    before_raise_ = site_.pace;
    return raised;
  }
  if (now - last_complete_ < kPaceReviewPeriod) return site_.pace;
  last_complete_ = now;
  // Profiles do not show that the node is still slow.
  if (before_raise_) return *std::exchange(before_raise_, std::nullopt);
  const auto has = [&](fleet::TaskState state) { return std::ranges::count(view.tasks, state, &fleet::TaskView::state) > 0; };
  if (has(fleet::TaskState::kDown) && !has(fleet::TaskState::kRefused))
    return std::ranges::any_of(view.tasks, &fleet::TaskView::runs) ? slowed_pace(view) : relaxed_pace(view);
  const Pace lowered = measured_pace(view, site_.pace.rate_hz);
  return {.rate_hz = lowered.rate_hz, .deadline = std::max(lowered.deadline, site_.pace.deadline)};
}

// By the profile and the cost of decoding as they are known now. If nothing fits, the coordinator has logged why.
Pace Supervisor::measured_pace(const fleet::FleetView& view, double max_rate_hz) const {
  if (!view.site || !view.profiles) return site_.pace;
  fleet::Fleet measured = *view.site;
  measured.tasks.clear();
  for (const fleet::TaskView& task : view.tasks)
    if (!task.submitted) measured.tasks.push_back(task.task);
  if (measured.tasks.empty()) return site_.pace;
  const auto pace = choose_pace(std::move(measured), *view.profiles, max_rate_hz, site_.fixed_deadline);
  return pace ? *pace : site_.pace;
}

// The controller has stopped every task, since none can meet its deadline. Unless the user chose it, late results are
// better than none. The deadline returns when the rate is raised.
Pace Supervisor::relaxed_pace(const fleet::FleetView& view) const {
  // Ends the search when the tasks are down for another reason.
  constexpr std::chrono::minutes kRelaxedDeadlineMax{1};
  if (site_.fixed_deadline || view.switches.empty() || site_.pace.deadline >= kRelaxedDeadlineMax ||
      std::ranges::any_of(view.tasks, &fleet::TaskView::is_starting) ||
      std::ranges::count(view.silent, site_.node, &fleet::SilentNode::name) > 0)
    return site_.pace;
  return {.rate_hz = equal_rate_hz(site_.pace.rate_hz, 2), .deadline = 3 * site_.pace.deadline};
}

// On a slow node the controller keeps the first tasks at their rates and stops the last. Once for each of its plans, so that a
// task that is down for another reason does not lower the rate again and again.
Pace Supervisor::slowed_pace(const fleet::FleetView& view) {
  if (view.switches.empty() || view.switches.back().at <= handled_switch_) return site_.pace;
  double total_hz = 0;
  for (const fleet::TaskView& task : view.tasks) {
    if (task.is_starting) return site_.pace;
    if (task.runs()) total_hz += task.rate_share * std::min(task.task.rate_hz, site_.pace.rate_hz);
  }
  if (total_hz <= 0) return site_.pace;
  handled_switch_ = view.switches.back().at;
  return {.rate_hz = std::min(site_.pace.rate_hz, equal_rate_hz(total_hz, view.tasks.size())), .deadline = site_.pace.deadline};
}

}  // namespace tideline::watch
