#include <algorithm>

#include <fmt/format.h>

#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {

std::string link_name(const Cluster& cluster, std::size_t link) {
  return fmt::format("{} -> {}", cluster.nodes[static_cast<std::size_t>(cluster.links[link].from)].name,
                     cluster.nodes[static_cast<std::size_t>(cluster.links[link].to)].name);
}

Shortages::Shortages(const Fleet& fleet, const SiteInstance& site, const SiteSchedule& schedule)
    : fleet_(fleet), site_(site), schedule_(schedule) {
  for (const schedule::Server& server : site.instance.servers) {
    mbit_s_.push_back(server.bandwidth_mbit_s);
    work_.push_back(server.capacity_gflop_s);
  }
  for (std::size_t j = 0; j < schedule.grants.size(); ++j)
    if (schedule.grants[j].admitted)
      each_need(j, schedule.grants[j],
                [&](bool is_link, std::size_t i, double needed) { (is_link ? mbit_s_ : work_)[i] -= needed; });
  for (std::vector<double>* free : {&mbit_s_, &work_})
    for (double& each : *free) each = std::max(0.0, each);
}

template <class Add>
void Shortages::each_need(std::size_t task, const schedule::Grant& grant, const Add& add) const {
  for (const schedule::Touch& touch : site_.instance.touches_of(site_.instance.tasks[task])) {
    add(true, touch.server, grant.mbit_s_per_mb * touch.data_mb_s);
    add(false, touch.server, grant.gflop_s_per_mb * touch.data_mb_s);
  }
}

Shortage Shortages::of(std::size_t task) const {
  if (schedule_.choices_of[task] == SiteSchedule::kNoChoice) return {};
  const auto lacks = [&](bool is_link, std::size_t i, double needed) {
    return needed > (is_link ? mbit_s_ : work_)[i] * (1 + 1e-9);
  };
  const schedule::Grant* least = nullptr;
  double least_over = 0;
  for (const schedule::Grant& grant : schedule_.choices[schedule_.choices_of[task]]) {
    double over = 0;
    each_need(task, grant, [&](bool is_link, std::size_t i, double needed) {
      const schedule::Server& server = site_.instance.servers[i];
      if (lacks(is_link, i, needed))
        over = std::max(
            over, (needed - (is_link ? mbit_s_ : work_)[i]) / (is_link ? server.bandwidth_mbit_s : server.capacity_gflop_s));
    });
    if (over == 0) continue;  // there is room now: the policy did not find it, or the cloud has none
    if (least != nullptr && over >= least_over) continue;
    least = &grant;
    least_over = over;
  }
  if (least == nullptr) return {};
  Shortage shortage{.needs = {}, .blocks = site_.blocks_of(task, least->layers)};
  each_need(task, *least, [&](bool is_link, std::size_t i, double needed) {
    if (!lacks(is_link, i, needed)) return;
    if (is_link)
      shortage.needs.push_back({link_name(fleet_.cluster, site_.uplinks[i]), "Mbit/s", needed, mbit_s_[i]});
    else
      shortage.needs.push_back(
          {fleet_.cluster.nodes[site_.gateways[i]].name, "cores", needed / kMsPerSecond, work_[i] / kMsPerSecond});
  });
  return shortage;
}

std::string why_refused(const std::vector<FleetNeed>& needs, const std::string& cut) {
  const std::string placement = cut == "the output"  ? "running on the gateway"
                                : cut == "the input" ? "running on the server"
                                                     : "a split after " + cut;
  std::string text = fmt::format("not enough capacity: {} would need ", placement);
  const char* comma = "";
  for (const FleetNeed& need : needs) {
    text += fmt::format("{}{:.3g} {} of {} ({:.3g} free)", comma, need.needs, need.unit, need.what, need.free);
    comma = " and ";
  }
  return text;
}

}  // namespace tideline::fleet
