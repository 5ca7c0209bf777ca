#include "control/watch/supervisor.h"

#include <algorithm>
#include <chrono>

#include <fmt/format.h>

namespace tideline::watch {

Result<FleetStep> Supervisor::step(const fleet::FleetView& view, SteadyTime now) {
  constexpr std::chrono::seconds kPaceReviewPeriod{5};
  // The coordinator does not retry a video whose reader cannot start.
  for (const fleet::TaskView& task : view.tasks)
    if (task.state == fleet::TaskState::kEnded && task.frames && task.frames->read == 0)
      return Error{
          ErrorCode::kDisconnected,
          fmt::format("cannot read the {} of task {}: {}", site_.has_images ? "video" : "file", task.task.name,
                      task.frames->why.empty() ? (site_.has_images ? "it has no frames" : "it fills no window of the model")
                                               : task.frames->why)};
  const auto count = [&](fleet::TaskState state) {
    return static_cast<std::size_t>(std::ranges::count(view.tasks, state, &fleet::TaskView::state));
  };
  // The last results are due one deadline after the last frame.
  const auto is_reading = [](const fleet::TaskView& task) {
    return task.state != fleet::TaskState::kEnded && task.task.frames.kind != fleet::FrameOrigin::Kind::kCrops;
  };
  if (std::ranges::any_of(view.tasks, is_reading)) last_active_ = now;
  if (now - last_active_ > site_.pace.deadline) return FleetStep::kStop;
  if (std::ranges::all_of(view.tasks, &fleet::TaskView::runs)) last_complete_ = now;
  if (site_.fixed_rate_hz > 0 || now - last_complete_ < kPaceReviewPeriod) return FleetStep::kContinue;
  last_complete_ = now;
  const Pace pace = count(fleet::TaskState::kRefused) > 0 ? measured_pace(view) : slowed_pace(view);
  if (pace == site_.pace) return FleetStep::kContinue;
  site_.pace = pace;
  return FleetStep::kReload;
}

// By the profile and the cost of decoding as they are known now. If nothing fits, the coordinator has logged why.
Pace Supervisor::measured_pace(const fleet::FleetView& view) const {
  if (!view.site || !view.profiles) return site_.pace;
  fleet::Fleet measured = *view.site;
  measured.tasks.clear();
  for (const fleet::TaskView& task : view.tasks)
    if (!task.submitted) measured.tasks.push_back(task.task);
  if (measured.tasks.empty()) return site_.pace;
  const auto pace = choose_pace(std::move(measured), *view.profiles, site_.pace.rate_hz);
  return pace ? Pace{.rate_hz = pace->rate_hz, .deadline = std::max(pace->deadline, site_.pace.deadline)} : site_.pace;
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
