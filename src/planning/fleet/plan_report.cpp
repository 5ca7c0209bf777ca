#include "planning/fleet/plan_report.h"

#include <algorithm>
#include <map>
#include <tuple>

#include <fmt/format.h>

#include "planning/fleet/site_policies.h"

namespace tideline::fleet {
namespace {

using schedule::Grant;

// What a task has of an engine or a link over what its requests take, where there is so much.
constexpr double kPeriodicRoom = 1.25;
constexpr double kRandomRoom = 4;

class Report {
 public:
  Report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options, const SiteInstance& site,
         const SiteSchedule& schedule, const InTimeReport* in_time)
      : fleet_(fleet), profiles_(profiles), options_(options), site_(site), schedule_(schedule), in_time_(in_time) {}

  Result<FleetPlan> report() {
    FleetPlan plan{.policy = options_.policy, .model = options_.model};
    if (!policies_.is_everywhere()) plan.upper_bound = std::min(schedule_.upper_bound, static_cast<double>(fleet_.tasks.size()));
    std::vector<double> mbit_s(fleet_.cluster.nodes.size()), cores(fleet_.cluster.nodes.size());  // by node
    for (std::size_t j = 0; j < fleet_.tasks.size(); ++j) {
      if (!schedule_.grants[j].admitted) {
        plan.tasks.push_back(refused_task(j));
        continue;
      }
      TIDELINE_TRY(FleetTaskPlan task, admitted_task(j));
      for (const FleetShare& share : task.shares) {
        mbit_s[share.gateway] += share.mbit_s;
        cores[share.gateway] += share.cores;
      }
      plan.tasks.push_back(std::move(task));
    }
    for (std::size_t i = 0; i < site_.gateways.size(); ++i) {
      const double bandwidth = site_.instance.servers[i].bandwidth_mbit_s;
      const std::size_t gateway = site_.gateways[i];
      plan.resources.push_back({true, site_.uplinks[i], link_name(fleet_.cluster, site_.uplinks[i]), bandwidth, mbit_s[gateway],
                                schedule_.multipliers.bandwidth[i] / bandwidth});
      plan.resources.push_back(
          {false, gateway, fleet_.cluster.nodes[gateway].name, 1, cores[gateway], schedule_.multipliers.compute[i]});
    }
    for (std::size_t node = 0; node < cloud_cores_.size(); ++node)
      if (cloud_cores_[node] > 0)
        plan.resources.push_back({false, node, fleet_.cluster.nodes[node].name, 1, cloud_cores_[node], 0});
    return plan;
  }

 private:
  // Tasks of one group ask the same.
  Result<Millis> alone_once(const FleetTask& task, const FleetSource& source, std::uint32_t blocks) {
    const auto key = std::tuple(task.model, source.node, blocks, task.codec, task.tolerance, video_bytes(task));
    if (const auto known = alone_.find(key); known != alone_.end()) return known->second;
    TIDELINE_TRY(const Millis time, alone(fleet_, profiles_, task, source, blocks));
    return alone_[key] = time;
  }

  Result<FleetTaskPlan> admitted_task(std::size_t j) {
    const FleetTask& task = fleet_.tasks[j];
    const Grant& grant = schedule_.grants[j];
    const schedule::Task& entry = site_.instance.tasks[j];
    FleetTaskPlan plan{.admitted = true, .blocks = site_.blocks_of(j, grant.layers)};
    for (const FleetSource& source : task.sources) {
      const SitePath& way = *ways_[source.node];
      const Profile& profile = *profiles_.of[task.model][way.gateway];
      const double cloud_cores =
          task.rate_hz * source.share / kMsPerSecond *
          run_ms(fleet_, profiles_, task.model, way.cloud, plan.blocks, static_cast<std::uint32_t>(profile.blocks.size()));
      plan.cloud_cores += cloud_cores;
      cloud_cores_[way.cloud] += cloud_cores;
      plan.cut = cut_name(profile, plan.blocks);
      if (plan.codec == "raw") plan.codec = crossing_of(fleet_, profiles_, task, way, plan.blocks).codec;
      const double data = entry.rate_hz * picture_form(task, profile).bytes / 1e6;
      plan.shares.push_back(in_time_ != nullptr ? share_of(j, way, plan.blocks)
                                                : FleetShare{.gateway = way.gateway,
                                                             .uplink = way.uplink,
                                                             .mbit_s = grant.mbit_s_per_mb * data,
                                                             .cores = grant.gflop_s_per_mb * data / kMsPerSecond});
      const auto add_node = [&](std::size_t node) {
        if (std::find(plan.nodes.begin(), plan.nodes.end(), node) == plan.nodes.end()) plan.nodes.push_back(node);
      };
      if (plan.blocks > 0) add_node(way.gateway);
      if (plan.blocks < profile.blocks.size()) add_node(way.cloud);
      TIDELINE_TRY(const Millis time, alone_once(task, source, plan.blocks));
      plan.predicted = std::max(plan.predicted.value_or(Millis(0)), time);
    }
    if (video_bytes(task) > 0) {
      TIDELINE_TRY(plan.carriages, carriages_of(task));
    }
    if (in_time_ != nullptr) plan.bound = std::max(Millis(kMsPerSecond * in_time_->now.latency_s(j)), *plan.predicted);
    return plan;
  }

  // To the cloud from the gateway of its first source: as video, as JPEGs, and the quickest as tensors.
  Result<std::vector<FleetCarriage>> carriages_of(const FleetTask& task) {
    const FleetSource& source = task.sources.front();
    const SitePath& way = *ways_[source.node];
    const Profile& profile = *profiles_.of[task.model][way.gateway];
    std::vector<FleetCarriage> list;
    const auto add = [&](const FleetTask& as, std::string what, double bytes, std::uint32_t blocks) {
      if (blocks < task.keep_on_source) return;
      // No memory for it is no way.
      if (const auto time = alone(fleet_, profiles_, as, source, blocks))
        list.push_back({std::move(what), cut_name(profile, blocks), bytes, *time});
    };
    if (const PictureForm form = picture_form(task, profile); form.codec != "raw") add(task, form.codec, form.bytes, 0);
    FleetTask as_jpegs = task;
    as_jpegs.frames = {};
    add(as_jpegs, "jpeg", static_cast<double>(profile.cuts.front().bytes), 0);
    const std::size_t files = list.size();
    for (std::uint32_t k = 1; k < profile.blocks.size(); ++k) {
      add(task, "tensors", crossing_of(fleet_, profiles_, task, way, k).bytes, k);
      if (list.size() == files + 2) {
        if (list.back().predicted < list[files].predicted) std::swap(list[files], list.back());
        list.pop_back();
      }
    }
    return list;
  }

  // What the task's requests take, and of what is left as much again as others have of it. That is who goes first when somebody
  // sends more than they said.
  FleetShare share_of(std::size_t j, const SitePath& way, std::uint32_t blocks) const {
    const FleetTask& task = fleet_.tasks[j];
    const auto room = [&](std::uint32_t place) {
      return std::min(fleet_.periodic ? kPeriodicRoom : kRandomRoom, 1 / std::max(in_time_->now.load(place), 1e-9));
    };
    return {.gateway = way.gateway,
            .uplink = way.uplink,
            .mbit_s = room(in_time_->demands.up(way.uplink)) * task.rate_hz * 8e-6 *
                      crossing_of(fleet_, profiles_, task, way, blocks).bytes,
            .cores = room(static_cast<std::uint32_t>(way.gateway)) * task.rate_hz *
                     run_ms(fleet_, profiles_, task.model, way.gateway, 0, blocks) / kMsPerSecond};
  }

  FleetTaskPlan refused_task(std::size_t j) const {
    FleetTaskPlan plan;
    if (in_time_ != nullptr) {
      const Refusal& refusal = in_time_->lacking.of(j);
      plan.why = refusal.why;
      plan.needs = refusal.needs;
      return plan;
    }
    const FleetTask& task = fleet_.tasks[j];
    const SitePath& way = *ways_[task.sources.front().node];
    if (schedule_.choices_of[j] == SiteSchedule::kNoChoice) {
      plan.why = fmt::format("no cut meets the deadline of {} under this latency model", format_millis(task.deadline));
      return plan;
    }
    const Shortage shortage = shortages_.of(j);
    plan.needs = shortage.needs;
    plan.why = shortage.needs.empty()
                   ? fmt::format("policy '{}' found no capacity left for it", options_.policy)
                   : why_refused(shortage.needs, cut_name(*profiles_.of[task.model][way.gateway], shortage.blocks));
    return plan;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const FleetPlanOptions& options_;
  const SiteInstance& site_;
  const SiteSchedule& schedule_;
  const InTimeReport* in_time_;
  const std::vector<std::optional<SitePath>> ways_ = site_paths_of(fleet_.cluster);  // by node
  std::vector<double> cloud_cores_ = std::vector<double>(fleet_.cluster.nodes.size());
  const Shortages shortages_{fleet_, site_, schedule_};
  const SitePolicies policies_{fleet_, options_};
  std::map<std::tuple<std::size_t, std::size_t, std::uint32_t, std::string, double, double>, Millis> alone_;
};

}  // namespace

Result<FleetPlan> plan_report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                              const SiteInstance& site, const SiteSchedule& schedule, const InTimeReport* in_time) {
  return Report(fleet, profiles, options, site, schedule, in_time).report();
}

}  // namespace tideline::fleet
