#include "control/coordinator/wanted/task_options.h"

#include <algorithm>
#include <utility>

#include "control/coordinator/fleet_parts.h"
#include "models/load/weight_bytes.h"
#include "planning/fleet/task_budget.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// A task that lacks capacity because a node is away or has no profile yet only has to wait, and needs no fit.
bool is_short_of_capacity(const FleetParts& parts, const ManagedTask& task) {
  return (task.assigned.lacks_capacity || task.assigned.rate_share < 1) && task.task.avoided.empty() &&
         parts.health.seen().dead.empty();
}

// Without what has been measured since.
PendingProfiles still_pending(PendingProfiles pending, const std::vector<const Profile*>& profiles) {
  for (const std::size_t node : std::exchange(pending.missing_nodes, {}))
    (profiles[node] == nullptr ? pending.missing_nodes : pending.short_nodes).push_back(node);
  std::erase_if(pending.short_nodes, [&](std::size_t node) { return profiles[node] == nullptr || !profiles[node]->is_short; });
  std::erase_if(pending.failures, [&](const auto& failure) { return profiles[failure.first] != nullptr; });
  return pending;
}

PendingProfiles pending_variant(const Fleet& fleet, std::size_t model, const LoadedModel& loaded, SiteProfileOptions options) {
  ProfileNeeds needs;
  for (const FleetTask& task : fleet.tasks)
    if (may_run_model(fleet, task, model)) needs.add(fleet, task);
  needs.needed.merge(needs.others);
  options.upload_time_max = upload_times_max(fleet, model, weight_bytes_of(loaded));
  return {.model = model, .options = std::move(options), .missing_nodes = {needs.needed.begin(), needs.needed.end()}};
}

// `fleet` is the wanted one with other fitted variants. Those that are new are in `loaded`, and the nodes will profile them.
void replace_variants(FleetParts& parts, Fleet fleet, const BudgetOffer::Variants& loaded) {
  const CoordinatorSetup& before = parts.wanted.setup();
  const FleetProfiles& measured = parts.costs.profiles();
  CoordinatorSetup next = before;
  next.profiles = {};
  next.pending_profiles.clear();
  HeldModels held;
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    FleetModel& model = fleet.models[m];
    const std::size_t was = model.is_fitted ? model_index(before.fleet, model.name) : m;
    const bool is_new = was == before.fleet.models.size();
    const auto pending = std::ranges::find(before.pending_profiles, is_new ? model.full_model : was, &PendingProfiles::model);
    if (is_new) {
      model.profiles.clear();
      held.push_back(hold_fitted_variant(fleet, m, loaded.at(model.file)));
      next.profiles.of.emplace_back(fleet.cluster.nodes.size());
      parts.news.add(fmt::format("a fit has added the variant {}", model.name));
    } else {
      model = before.fleet.models[was];
      held.push_back(parts.wanted.models()[was]);
      next.profiles.of.push_back(measured.of[was]);
    }
    if (pending == before.pending_profiles.end()) continue;
    next.pending_profiles.push_back(is_new ? pending_variant(fleet, m, *held[m]->inputs.loaded, pending->options)
                                           : still_pending(*pending, measured.of[was]));
    next.pending_profiles.back().model = m;
  }
  for (const std::shared_ptr<Profile>& profile : measured.owned)
    if (std::ranges::any_of(next.profiles.of, [&](const auto& row) { return std::ranges::count(row, profile.get()) > 0; }))
      next.profiles.owned.push_back(profile);
  next.fleet = std::move(fleet);
  parts.costs.stop();
  FleetProfiles profiles = parts.costs.with_frame_profiles(next.profiles, held);
  parts.wanted.replace_files(std::move(next), std::move(held));
  parts.costs.start(std::move(profiles));
  (void)parts.costs.awaits_profiles(parts.health.seen().dead);
}

}  // namespace

TaskOptions::TaskOptions(NewsQueue& news)
    : keeper_([&news](LogLevel level, const std::string& line) {
        if (level == LogLevel::kInfo)
          news.add(line);
        else
          log(level, printable(line, kLogLineBytesMax));
      }) {}

void TaskOptions::follow(FleetParts& parts) {
  const CoordinatorSetup& setup = parts.wanted.setup();
  keeper_.keep(setup.budgets ? *setup.budgets : std::vector<KeptBudget>());
  offers_.clear();
  options_.clear();
  (void)update(parts);
}

void TaskOptions::take_offers(FleetParts& parts) {
  const Fleet& present = parts.wanted.fleet();
  Fleet fleet = present;
  // They come last, so the other models keep their numbers.
  std::erase_if(fleet.models, [](const FleetModel& model) { return model.is_fitted; });
  BudgetOffer::Variants loaded;
  for (std::size_t m = 0; m < present.models.size(); ++m)
    if (const auto& held = parts.wanted.models()[m]; present.models[m].is_fitted)
      loaded[present.models[m].file] = {held, held->inputs.loaded};
  for (FleetTask& task : fleet.tasks) {
    const auto offer = offers_.find(task.lossy.folder);
    if (offer == offers_.end()) continue;
    loaded.insert(offer->second->variants.begin(), offer->second->variants.end());
    LossyOptions lossy = offer->second->lossy;
    // A reload has not found its file.
    std::erase_if(lossy.options, [&](const LossyOption& option) {
      return option.is_within_budget && !option.variant.empty() && !loaded.contains(variant_file(lossy.folder, option));
    });
    give_lossy_options(fleet, task, std::move(lossy));
    options_[offer->first] = task.lossy;
  }
  if (!std::ranges::equal(fleet.models, present.models, {}, &FleetModel::name, &FleetModel::name))
    replace_variants(parts, std::move(fleet), loaded);
}

bool TaskOptions::update(FleetParts& parts) {
  if (BudgetKeeper::Offers offers = keeper_.update(); offers != offers_) {
    offers_ = std::move(offers);
    take_offers(parts);
  }
  bool has_changed = false;
  std::set<std::string> short_folders;
  for (const auto& task : parts.wanted.tasks()) {
    const auto offered = options_.find(task->task.lossy.folder);
    if (task->is_removed || offered == options_.end()) continue;
    if (is_short_of_capacity(parts, *task)) short_folders.insert(offered->first);
    if (task->task.lossy == offered->second) continue;
    const LossyOptions before = std::exchange(task->task.lossy, offered->second);
    task->assigned.refused_video.remove_from(task->task.lossy);
    if (task->task.lossy.options == before.options && task->task.lossy.outside == before.outside) continue;
    log_decision("budget: task '{}' has {} lossy options", task->name(), task->task.lossy.options.size());
    FleetPlanner::plan_afresh(*task);
    has_changed = true;
  }
  keeper_.set_short_of_capacity(short_folders);
  return has_changed;
}

}  // namespace tideline::fleet
