#include "fleet_site.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <numeric>
#include <stdexcept>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tideline::fleet {
namespace {

constexpr double kAccessRttMs = 1;

std::string cloud_name(std::size_t cloud) { return cloud == 0 ? "cloud" : fmt::format("cloud{}", cloud); }

double wide(schedule::Random& random, double low, double high) { return low * std::pow(high / low, random.unit()); }

// The refused task, and then the admitted ones.
SiteNumbers with_one_refused(const SiteNumbers& site, const FleetPlan& plan, std::size_t refused) {
  SiteNumbers fewer = site;
  fewer.tasks = {site.tasks[refused]};
  for (std::size_t j = 0; j < site.tasks.size(); ++j)
    if (plan.tasks[j].admitted) fewer.tasks.push_back(site.tasks[j]);
  return fewer;
}

}  // namespace

double SiteNumbers::run_ms(const Task& task, std::size_t first, std::size_t end, double slowdown) const {
  const std::vector<double>& ms = models[task.model].block_ms;
  return slowdown *
         std::accumulate(ms.begin() + static_cast<std::ptrdiff_t>(first), ms.begin() + static_cast<std::ptrdiff_t>(end), 0.0);
}

double SiteNumbers::alone_ms(const Task& task, std::size_t blocks) const {
  const Gateway& gateway = gateways[gateway_of(task)];
  const std::vector<double>& bytes = models[task.model].cut_bytes;
  const std::size_t all = models[task.model].block_ms.size();
  const auto over = [](double count, double mbit_s) { return count * 8e-3 / mbit_s; };
  double ms = run_ms(task, 0, blocks, gateway.slowdown);
  if (task.at_device)
    ms += over(bytes.front(), devices[task.source].mbit_s) + over(bytes.back(), devices[task.source].mbit_s) + kAccessRttMs;
  if (blocks < all)
    ms += over(bytes[blocks], gateway.mbit_s) + over(bytes.back(), gateway.mbit_s) + gateway.rtt_ms +
          run_ms(task, blocks, all, cloud_slowdown);
  return ms;
}

double SiteNumbers::fastest_ms(const Task& task) const {
  double least = std::numeric_limits<double>::infinity();
  for (std::size_t k = 0; k <= models[task.model].block_ms.size(); ++k) least = std::min(least, alone_ms(task, k));
  return least;
}

SiteNumbers random_site(schedule::Random& random, std::size_t tasks_most) {
  SiteNumbers site;
  const std::size_t gateways = 1 + random.below(3);
  for (std::size_t g = 0; g < gateways; ++g) {
    site.gateways.push_back({wide(random, 1, 8), wide(random, 4, 100), wide(random, 1, 30)});
    for (int d = 0; d < 2; ++d) site.devices.push_back({g, wide(random, 8, 100)});
  }
  site.cloud_slowdown = wide(random, 0.5, 2);
  for (std::uint32_t m = 1 + random.below(3); m > 0; --m) {
    SiteNumbers::Model& model = site.models.emplace_back();
    const double input = wide(random, 5e3, 2e5);
    model.cut_bytes.push_back(std::round(input));
    for (std::uint32_t b = 1 + random.below(3); b > 0; --b) {
      model.block_ms.push_back(wide(random, 0.5, 15));
      model.cut_bytes.push_back(b == 1 ? 400 : std::round(input * wide(random, 0.02, 1)));
    }
  }
  const std::size_t tasks = 2 + random.below(static_cast<std::uint32_t>(tasks_most) - 1);
  for (std::size_t j = 0; j < tasks; ++j) {
    SiteNumbers::Task task{.name = fmt::format("t{}", j),
                           .model = random.below(static_cast<std::uint32_t>(site.models.size())),
                           .at_device = random.below(2) == 0,
                           .rate_hz = wide(random, 0.5, 10),
                           .priority = random.below(4) == 0 ? 1 : 0};
    task.source = random.below(static_cast<std::uint32_t>(task.at_device ? site.devices.size() : site.gateways.size()));
    task.deadline_ms = site.fastest_ms(task) * wide(random, 1.05, 5);
    // More than one engine computes in any way is refused at once, with all others.
    double most_hz = 0;
    const std::size_t blocks = site.models[task.model].block_ms.size();
    for (std::size_t k = 0; k <= blocks; ++k)
      if (site.alone_ms(task, k) <= task.deadline_ms)
        most_hz = std::max(most_hz, 900 / std::max(site.run_ms(task, 0, k, site.gateways[site.gateway_of(task)].slowdown),
                                                   site.run_ms(task, k, blocks, site.cloud_slowdown)));
    task.rate_hz = std::min(task.rate_hz, most_hz);
    site.tasks.push_back(task);
  }
  return site;
}

SiteNumbers random_busy_site(schedule::Random& random, std::size_t tasks_most) {
  SiteNumbers site;
  const auto tasks = static_cast<std::size_t>(wide(random, 13, static_cast<double>(tasks_most) + 1));
  for (std::size_t g = 0, gateways = 1 + random.below(4); g < gateways; ++g) {
    site.gateways.push_back({wide(random, 2, 12), wide(random, 10, 200), wide(random, 1, 20)});
    for (int d = 0; d < 2; ++d) site.devices.push_back({g, wide(random, 30, 300)});
  }
  site.clouds = 1 + random.below(2);
  site.cloud_workers = std::size_t{1} << random.below(3);
  site.cloud_slowdown = wide(random, 0.5, 2) * std::sqrt(static_cast<double>(site.cloud_workers));
  site.periodic = random.below(4) > 0;
  const double size = 100 / static_cast<double>(tasks) * wide(random, 0.7, 2);
  for (std::uint32_t m = 1 + random.below(3); m > 0; --m) {
    SiteNumbers::Model& model = site.models.emplace_back();
    const double input = size * wide(random, 1e4, 1e5);
    model.cut_bytes.push_back(std::round(input));
    for (std::uint32_t b = 1 + random.below(3); b > 0; --b) {
      model.block_ms.push_back(size * wide(random, 1, 8));
      model.cut_bytes.push_back(b == 1 ? 400 : std::round(input * wide(random, 0.02, 1)));
    }
  }
  std::vector<SiteNumbers::Task> kinds(3 + random.below(10));
  for (SiteNumbers::Task& kind : kinds) {
    kind.model = random.below(static_cast<std::uint32_t>(site.models.size()));
    kind.at_device = random.below(3) == 0;
    kind.source = random.below(static_cast<std::uint32_t>(kind.at_device ? site.devices.size() : site.gateways.size()));
    // Low enough that it could run alone.
    kind.rate_hz = std::min(wide(random, 1, 8), 600 / site.fastest_ms(kind));
    kind.deadline_ms = site.fastest_ms(kind) * wide(random, 1.3, 15);
  }
  for (std::size_t j = 0; j < tasks; ++j) {
    site.tasks.push_back(kinds[random.below(static_cast<std::uint32_t>(kinds.size()))]);
    site.tasks.back().name = fmt::format("t{}", j);
  }
  return site;
}

std::string give_more(schedule::Random& random, SiteNumbers& site) {
  const double times = random.uniform(1.02, 3);
  const auto one_of = [&](auto& all) -> auto& { return all[random.below(static_cast<std::uint32_t>(all.size()))]; };
  const std::vector<std::pair<const char*, std::function<void(SiteNumbers&)>>> changes{
      {"a wider uplink", [&](SiteNumbers& more) { one_of(more.gateways).mbit_s *= times; }},
      {"a nearer cloud", [&](SiteNumbers& more) { one_of(more.gateways).rtt_ms /= times; }},
      {"a faster gateway", [&](SiteNumbers& more) { one_of(more.gateways).slowdown /= times; }},
      {"a faster cloud", [&](SiteNumbers& more) { more.cloud_slowdown /= times; }},
      {"a wider link from a device", [&](SiteNumbers& more) { one_of(more.devices).mbit_s *= times; }},
      {"a longer deadline", [&](SiteNumbers& more) { one_of(more.tasks).deadline_ms *= times; }},
      {"a lower rate", [&](SiteNumbers& more) { one_of(more.tasks).rate_hz /= times; }},
      {"another gateway",
       [&](SiteNumbers& more) {
         more.gateways.push_back({1, 100, 1});
       }},
  };
  const auto& [what, change] = one_of(changes);
  change(site);
  return fmt::format("{}, times {}", what, times);
}

SiteNumbers with_max_rate(const SiteNumbers& site, const FleetPlan& plan, std::size_t refused) {
  SiteNumbers slower = with_one_refused(site, plan, refused);
  slower.tasks.front().rate_hz = plan.tasks[refused].max_rate_hz.value();
  return slower;
}

SiteNumbers with_needs_granted(const SiteNumbers& site, const FleetPlan& plan, std::size_t refused) {
  SiteNumbers more = with_one_refused(site, plan, refused);
  // What is equal for all clouds grows by the most that one of them needs.
  for (const FleetNeed& need : plan.tasks[refused].needs) {
    const double lacking = need.needs - need.free;
    if (need.what == "deadline") more.tasks.front().deadline_ms = need.needs;
    for (std::size_t g = 0; g < more.gateways.size(); ++g) {
      const std::string name = fmt::format("gw{}", g);
      SiteNumbers::Gateway& gateway = more.gateways[g];
      if (need.what == name) gateway.slowdown /= 1 + lacking;
      if (need.what.starts_with(name + " ->")) gateway.mbit_s = std::max(gateway.mbit_s, site.gateways[g].mbit_s + lacking);
    }
    for (std::size_t d = 0; d < more.devices.size(); ++d)
      if (need.what.starts_with(fmt::format("cam{} ->", d))) more.devices[d].mbit_s += lacking;
    if (need.what.starts_with("cloud"))
      more.cloud_slowdown =
          std::min(more.cloud_slowdown, site.cloud_slowdown / (1 + lacking / static_cast<double>(site.cloud_workers)));
  }
  return more;
}

AskedFleet as_fleet(const SiteNumbers& site, const Written& written) {
  std::vector<std::string> nodes, links, tasks;
  int port = 1;
  std::map<std::string, double> slowdowns;  // in the profiles: a cluster file can make no node faster
  const auto node = [&](const std::string& name, const char* tier, double slowdown, std::size_t workers = 1) {
    nodes.push_back(fmt::format("  - {{name: {}, tier: {}, address: 127.0.0.1:{}, workers: {}}}\n", name, tier, port++, workers));
    slowdowns[name] = slowdown;
  };
  const auto link = [&](const std::string& from, const std::string& to, double mbit_s, double rtt_ms) {
    links.push_back(fmt::format("  - {{from: {}, to: {}, bandwidth: {:.17g}{}, rtt: {:.17g}ms, metered: false}}\n", from, to,
                                written.in_kbit ? 1e3 * mbit_s : mbit_s, written.in_kbit ? "kbit/s" : "Mbit/s", rtt_ms));
  };
  for (std::size_t d = 0; d < site.devices.size(); ++d) {
    node(fmt::format("cam{}", d), "device", 1);
    link(fmt::format("cam{}", d), fmt::format("gw{}", site.devices[d].gateway), site.devices[d].mbit_s, kAccessRttMs);
  }
  for (std::size_t g = 0; g < site.gateways.size(); ++g) {
    node(fmt::format("gw{}", g), "edge", site.gateways[g].slowdown);
    for (std::size_t c = 0; c < site.clouds; ++c)
      link(fmt::format("gw{}", g), cloud_name(c), site.gateways[g].mbit_s, site.gateways[g].rtt_ms);
  }
  for (std::size_t c = 0; c < site.clouds; ++c) node(cloud_name(c), "cloud", site.cloud_slowdown, site.cloud_workers);
  for (const SiteNumbers::Task& task : site.tasks)
    tasks.push_back(
        fmt::format("  - {{name: {}, model: m{}, source: {}{}, rate: {:.17g}{}, deadline: {:.17g}{}, priority: {}}}\n", task.name,
                    task.model, task.at_device ? "cam" : "gw", task.source, written.in_kbit ? 60 * task.rate_hz : task.rate_hz,
                    written.in_kbit ? "/min" : "/s", written.in_kbit ? task.deadline_ms / 1e3 : task.deadline_ms,
                    written.in_kbit ? "s" : "ms", task.priority));
  if (written.backwards)
    for (std::vector<std::string>* all : {&nodes, &links, &tasks}) std::reverse(all->begin(), all->end());
  const std::string cluster =
      fmt::format("version: 2\nnodes:\n{}links:\n{}source: cam0\n", fmt::join(nodes, ""), fmt::join(links, ""));
  std::string text = "version: 1\ncluster: site.yaml\nmodels:\n";
  for (std::size_t m = 0; m < site.models.size(); ++m)
    text += fmt::format("  - {{name: m{0}, file: m{0}.onnx, profiles: m{0}.json}}\n", m);
  text += fmt::format("arrivals: {}\ntasks:\n{}", site.periodic ? "periodic" : "poisson", fmt::join(tasks, ""));
  auto fleet = parse_fleet(text, "fleet.yaml", [&](const std::string&) { return parse_cluster(cluster, "site.yaml"); });
  if (!fleet) throw std::runtime_error(fleet.error().message + "\n" + cluster + text);
  AskedFleet asked{.fleet = std::move(*fleet), .profiles = {}};
  for (const SiteNumbers::Model& model : site.models) {
    std::vector<const Profile*>& of_nodes = asked.profiles.of.emplace_back();
    for (const Node& at : asked.fleet.cluster.nodes) {
      Profile profile{.model_name = "net", .host = "test"};
      for (std::size_t b = 0; b < model.block_ms.size(); ++b)
        profile.blocks.push_back({.name = fmt::format("b{}", b), .time = Millis(slowdowns[at.name] * model.block_ms[b])});
      for (const double bytes : model.cut_bytes) profile.cuts.push_back({.bytes = static_cast<Bytes>(bytes)});
      asked.profiles.owned.push_back(std::make_unique<Profile>(std::move(profile)));
      of_nodes.push_back(asked.profiles.owned.back().get());
    }
  }
  return asked;
}

FleetPlan planned_site(const SiteNumbers& site, bool explains_refusals) {
  const AskedFleet asked = as_fleet(site);
  auto plan = plan_fleet(asked.fleet, asked.profiles, {.threads = 1, .cancel = {}, .explains_refusals = explains_refusals});
  if (!plan) throw std::runtime_error(plan.error().message);
  return std::move(*plan);
}

Choice choice_of(const SiteNumbers& site, const FleetPlan& plan) {
  const std::size_t first_cloud = site.devices.size() + site.gateways.size();
  Choice choice(plan.tasks.size());
  for (std::size_t j = 0; j < choice.size(); ++j)
    for (const TaskRoute& route : plan.tasks[j].routes)
      choice[j].push_back({route.blocks, std::max(route.server, first_cloud) - first_cloud});
  return choice;
}

std::size_t sites(std::size_t usual) {
  const char* given = std::getenv("SITES");
  return given != nullptr ? std::strtoul(given, nullptr, 10) : usual;
}

}  // namespace tideline::fleet
