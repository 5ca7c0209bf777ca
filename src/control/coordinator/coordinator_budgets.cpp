// Tasks with `max_loss`: a BudgetKeeper changes their stored options, and a reload brings those into the plan. It restarts no
// task.
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/budget_keeper.h"
#include "control/coordinator/coordinator.h"
#include "core/base/log.h"
#include "core/codec/video.h"
#include "planning/plan/image_cuts.h"

namespace tideline::fleet {

bool Coordinator::Task::is_withdrawn(const Plan& route) const {
  const std::string name = option_name(route);
  const bool is_fitted = route.variant.find(kSceneSeparator) != std::string::npos;
  if (!task.max_loss || (!is_fitted && std::ranges::none_of(route.codecs, is_image_codec))) return false;
  return std::ranges::none_of(task.lossy.options, [&](const LossyOption& option) {
    return option.variant == route.variant && option_name(option) == name;
  });
}

void Coordinator::keep_budgets() {
  const auto report = [this](LogLevel, const std::string& line) {
    const std::lock_guard lock(mutex_);
    news_.push_back(line);
  };
  if (!budgets_)
    budgets_ = std::make_shared<BudgetKeeper>([this](const CancelToken& cancel) { return revise_budgets(cancel); }, report);
  budgets_->keep(setup_.budgets ? *setup_.budgets : std::vector<KeptBudget>());
  for (const FleetTask& task : setup_.fleet.tasks)
    if (task.max_loss) budgets_->revise_unless_current(task.lossy);
  const std::lock_guard lock(mutex_);
  load_revision_ = nullptr;
  if (!setup_.load_again) return;
  load_revision_ = [load = setup_.load_again, file_sha256 = setup_.file_sha256, files = setup_.files,
                    withheld = setup_.withheld_tasks, site = site_](const CancelToken& cancel) -> Result<CoordinatorSetup> {
    TIDELINE_TRY(CoordinatorSetup next, load(cancel));
    next.file_sha256 = file_sha256;
    next.files = files;
    next.withheld_tasks = withheld;
    // The operator loads a fleet without the addresses of offline nodes.
    next.fleet.cluster = site->cluster;
    next.revises = site;
    return next;
  };
}

Status Coordinator::revise_budgets(const CancelToken& cancel) {
  std::unique_lock lock(mutex_);
  const auto load = load_revision_;
  lock.unlock();
  if (!load) return {};
  TIDELINE_TRY(CoordinatorSetup next, load(cancel));
  TIDELINE_CHECK_OK(reload(std::move(next), cancel));
  return {};
}

void Coordinator::add_budget_view(const Task& task, TaskView& view) const {
  const LossyOptions& lossy = task.task.lossy;
  const auto check = task.task.max_loss ? budgets_->check_of(lossy.folder) : nullptr;
  if (!check) return;
  const std::vector<MeasuredAgreement> measured = check->measured();
  std::set<std::string> options;
  if (task.place)
    for (const TaskRunner::SourcePlan& way : task.place->ways)
      if (way.terms.share > 0) options.insert(option_name(way.plan));
  std::vector<std::string> parts;
  if (const TaskPlacement& routes = task.plan.routes; task.place && routes.size() > 1) {
    std::vector<std::string> shares;
    for (const TaskRoute& route : routes)
      shares.push_back(
          fmt::format("{:.0f} % to {}", 100 / spacing_of(routes, route), setup_.fleet.cluster.nodes[route.server].name));
    parts.push_back(fmt::format("frames are divided, {}", fmt::join(shares, " and ")));
  }
  for (const std::string& option : options) {
    if (const auto found = std::ranges::find(measured, option, &MeasuredAgreement::option); found != measured.end())
      parts.push_back(view.agreement.emplace_back(*found).text());
    else if (!option.empty())
      parts.push_back(option + " has no checked frame with objects yet");
    else
      parts.emplace_back(options.size() == 1 ? "results are exact" : "some results are exact");
  }
  if (std::string progress = budgets_->progress_of(lossy.folder); !progress.empty())
    parts.push_back(std::move(progress));
  else if (lossy.fitted_ms == 0)
    parts.emplace_back("waiting for a fit");
  else if (lossy.options.empty())
    parts.emplace_back("no lossy option is within the budget");
  if (!parts.empty()) view.notes.push_back(fmt::format("max_loss {:g}%: {}", 100 * *task.task.max_loss, fmt::join(parts, "; ")));
}

bool Coordinator::drop_refused_video(Task& task, const Error& refusal) {
  const auto is_h264 = [](const std::string& name) {
    const auto codec = find_hop_codec(name);
    return codec && is_scaled_video(*codec);
  };
  if (refusal.code != ErrorCode::kUnsupported || !is_h264(task.plan.codec)) return false;
  log(LogLevel::kWarning, fmt::format("task '{}' is planned without H.264: {}", task.task.name, refusal.message));
  std::erase_if(task.task.lossy.options, [&](const LossyOption& option) { return is_h264(option.codec); });
  task.home.reset();
  is_plan_due_ = true;
  return true;
}

}  // namespace tideline::fleet
