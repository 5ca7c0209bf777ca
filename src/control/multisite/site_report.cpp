#include "control/multisite/site_report.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/version/version.h"

namespace tideline::multisite {

bool runs_version(const fleet::FleetView& view, const std::string& entry, const HeldVersion& version) {
  const auto model = std::ranges::find(view.site->models, entry, &fleet::FleetModel::name);
  std::error_code ignored;
  return model != view.site->models.end() && !version.file.empty() &&
         std::filesystem::equivalent(model->file, std::filesystem::path(view.site->folder) / version.file, ignored);
}

Report report_of(const fleet::FleetView& view, const Membership& membership) {
  Report report{.program = version()};
  for (const fleet::TaskView& task : view.tasks) {
    if (task.task.frames.kind == fleet::FrameOrigin::Kind::kCrops) continue;
    ++report.cameras;
    report.cameras_up += task.state == fleet::TaskState::kRunning ? 1 : 0;
    if (!report.model.empty() && task.model != membership.entry) continue;
    report.model_hash = task.model_hash;
    const bool is_sent = !membership.current.id.empty() && runs_version(view, task.model, membership.current);
    report.model = is_sent ? membership.current.name : "its own";
  }
  if (view.monthly) {
    report.month_bytes = view.monthly->used_bytes;
    report.budget_bytes = view.monthly->budget_bytes;
  }
  // The names and errors of sinks stay at the site: their addresses may hold tokens.
  const auto is_failing = [](const answers::SinkStatus& sink) { return !sink.error.empty(); };
  if (std::ranges::any_of(view.sinks, is_failing)) report.problem = "one of its sinks fails";
  if (!view.silent.empty()) report.problem = fmt::format("it cannot use the node '{}'", view.silent.front().name);
  if (!view.state_error.empty()) report.problem = "it cannot store its state";
  return report;
}

Service service_of(const fleet::FleetView& view, const std::string& entry, bool is_recent) {
  Service service{.is_alone = !view.silent.empty() || (view.monthly && view.monthly->is_held)};
  for (const fleet::TaskView& task : view.tasks) {
    if (task.model != entry || task.state == fleet::TaskState::kEnded) continue;
    const fleet::TaskTotals totals = task.totals.value_or(fleet::TaskTotals());
    service.tasks[task.task.name] = {
        .runs = task.runs() && task.state != fleet::TaskState::kFailing,
        .is_starting = task.is_starting,
        .requests = is_recent ? task.recent.requests : totals.latency.count() + totals.failed + totals.dropped,
        .missed = is_recent ? task.recent.late + task.recent.dropped : totals.late + totals.dropped,
        .guaranteed_mhz = static_cast<std::uint64_t>(1e3 * task.guaranteed_hz()),
        .why = task.why};
  }
  return service;
}

}  // namespace tideline::multisite
