#include "control/coordinator/plan_costs.h"

#include <algorithm>
#include <memory>

#include <fmt/format.h>

#include "control/tasks/fleet_models.h"
#include "control/tasks/frame_profiles.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "planning/fleet/all_cores.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/variant_times.h"

namespace tideline::fleet {

PlanCosts::PlanCosts(const Fleet& fleet, const HeldModels& models, FleetProfiles profiles, std::vector<PendingProfiles> pending,
                     Transport& transport)
    : fleet_(fleet),
      models_(models),
      transport_(transport),
      at_start_(std::move(pending)),
      last_{.profiles = std::move(profiles)} {
  add_refiner(at_start_);
}

ProfileRefiner& PlanCosts::add_refiner(std::vector<PendingProfiles> pending) {
  const auto on_profile = [this](std::size_t model, std::size_t node, Profile profile) {
    const std::lock_guard lock(mutex_);
    measured_.insert_or_assign({model, node}, std::move(profile));
  };
  return refiners_.emplace_back(fleet_, models_, std::move(pending), transport_, on_profile);
}

void PlanCosts::refine(std::optional<std::size_t> held) {
  for (ProfileRefiner& refiner : refiners_) {
    refiner.hold(held);
    (void)refiner.start();
  }
}

std::set<std::size_t> PlanCosts::measure_for(FleetTask task) {
  task.avoided.clear();
  ProfileNeeds needs;
  needs.add(fleet_, task);
  needs.others.insert(needs.needed.begin(), needs.needed.end());
  std::set<std::size_t> awaited;
  for (const PendingProfiles& known : at_start_) {
    const std::size_t model = known.model;
    if (!may_run_model(fleet_, task, model)) continue;
    const auto is_lacking = [&](std::size_t node) {
      return last_.profiles.of[model][node] == nullptr && std::ranges::count(known.missing_nodes, node) == 0;
    };
    // As at the start, optional nodes are measured only together with a needed one.
    const bool lacks_needed = std::ranges::any_of(needs.needed, is_lacking);
    PendingProfiles pending{.model = model, .options = known.options, .whole = known.whole};
    for (const std::size_t node : needs.others) {
      // A reload has carried it over.
      if (const Profile* const profile = last_.profiles.of[model][node];
          profile != nullptr && profile->is_short && fleet_.models[model].profile.empty() &&
          !fleet_.models[model].profiles.contains(fleet_.cluster.nodes[node].name) &&
          std::ranges::count(known.missing_nodes, node) == 0 && requested_.emplace(model, node).second)
        pending.short_nodes.push_back(node);
      if (!lacks_needed || !is_lacking(node)) continue;
      if (needs.needed.contains(node)) awaited.insert(node);
      if (requested_.emplace(model, node).second) pending.missing_nodes.push_back(node);
    }
    if (pending.missing_nodes.empty() && pending.short_nodes.empty()) continue;
    if (std::ranges::count(pending.options.codecs, task.codec) == 0) pending.options.codecs.push_back(task.codec);
    (void)add_refiner({std::move(pending)}).start();
  }
  return awaited;
}

std::optional<Error> PlanCosts::failure_for(const FleetTask& task) {
  const std::set<std::size_t> awaited = measure_for(task);
  for (const auto& [model, node] : requested_) {
    if (!awaited.contains(node) || !may_run_model(fleet_, task, model)) continue;
    if (auto failure = failure_of(model, node))
      return with_context(std::move(*failure), fmt::format("model '{}'", fleet_.models[model].name));
  }
  return std::nullopt;
}

std::optional<Error> PlanCosts::failure_of(std::size_t model, std::size_t node) const {
  for (const ProfileRefiner& refiner : refiners_)
    if (auto failure = refiner.failure_of(model, node)) return failure;
  return std::nullopt;
}

void PlanCosts::observe(const FleetTask& task, const camera::CameraLoad& load) {
  have_cameras_changed_ = cameras_.observe(fleet_, task, load) || have_cameras_changed_;
  if (const auto known = cameras_.find(fleet_, task)) {
    formats_[task.name] = {task.model, known->format};
    for (std::size_t m = task.model + 1; m < fleet_.models.size(); ++m)
      if (may_run_model(fleet_, task, m)) formats_[task.name + "/" + fleet_.models[m].variant] = {m, known->format};
    // A task that was submitted may read a camera that is known.
    if (!is_updating_ && task.camera.format != known->format) have_cameras_changed_ = true;
  }
}

std::set<std::size_t> PlanCosts::unmeasured_nodes() const {
  std::set<std::size_t> nodes;
  for (const PendingProfiles& pending : at_start_)
    for (const std::size_t node : pending.needed_nodes)
      if (last_.profiles.of[pending.model][node] == nullptr) nodes.insert(node);
  return nodes;
}

std::optional<PlanCosts::Update> PlanCosts::take_update() {
  const std::lock_guard lock(mutex_);
  if (ready_) {
    last_ = *std::exchange(ready_, std::nullopt);
    is_updating_ = false;
    return last_;
  }
  if (is_updating_ || (measured_.empty() && !have_cameras_changed_)) return std::nullopt;
  std::set<ModelAndFormat> formats;
  for (const auto& [task, format] : formats_) formats.insert(format);
  is_updating_ = pool_.post([this, before = last_, cameras = cameras_, measured = measured_, formats]() mutable {
    before.news.clear();
    guarded("updating the plan's costs", [&] {
      if (const Status stored = cameras.write(profiles_folder(fleet_.cluster_file), before.cameras); !stored)
        log(LogLevel::kWarning, fmt::format("`fleet plan` will not know the cameras: {}", stored.error().message));
      before = updated({.profiles = before.profiles, .cameras = cameras}, std::move(measured), formats);
    });
    const std::lock_guard done(mutex_);
    ready_ = std::move(before);
    became_ready_.notify_all();
  });
  if (is_updating_) {
    measured_.clear();
    have_cameras_changed_ = false;
  }
  return std::nullopt;
}

void PlanCosts::await_update() {
  std::unique_lock lock(mutex_);
  became_ready_.wait(lock, [&] { return !is_updating_ || ready_; });
}

PlanCosts::Update PlanCosts::updated(Update update, std::map<ModelAndNode, Profile> measured,
                                     const std::set<ModelAndFormat>& formats) const {
  FleetProfiles& profiles = update.profiles;
  std::erase_if(profiles.for_frames, [&](const auto& row) {
    return !formats.contains(row.first) ||
           std::ranges::any_of(measured, [&](const auto& one) { return one.first.first == row.first.first; });
  });
  for (auto& [where, profile] : measured) {
    const auto [model, node] = where;
    update.news.push_back(fmt::format("node {} has measured a {} profile of {}", fleet_.cluster.nodes[node].name,
                                      profile.is_short ? "short" : "full", fleet_.models[model].name));
    profiles.of[model][node] =
        profiles.owned.emplace_back(std::make_shared<Profile>(as_planned(fleet_, node, std::move(profile)))).get();
  }
  for (const auto& [model, format] : formats)
    if (const Status added = add_frame_profiles(profiles, model, *models_[model]->inputs.loaded, format); !added)
      log(LogLevel::kWarning, fmt::format("frames of {} x {} are planned like the sample of model '{}': {}", format.width,
                                          format.height, fleet_.models[model].name, added.error().message));
  share_variant_times(fleet_, profiles);
  return update;
}

}  // namespace tideline::fleet
