#include "busy_server.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <numeric>
#include <set>
#include <sstream>
#include <stdexcept>

#include <fmt/format.h>

#include "planning/fleet/admission_search.h"

namespace tideline::fleet {
namespace {

double log_uniform(schedule::Random& random, double low, double high) { return low * std::pow(high / low, random.unit()); }

template <class List>
auto one_of(schedule::Random& random, const List& list) {
  return list[random.below(static_cast<std::uint32_t>(list.size()))];
}

// By cut: the time of the blocks before it.
std::vector<double> elapsed_ms(const SiteNumbers::Model& model) {
  std::vector<double> elapsed{0};
  for (const double ms : model.block_ms) elapsed.push_back(elapsed.back() + ms);
  return elapsed;
}

std::vector<std::uint32_t> cuts_to_try(const SiteNumbers::Model& model, double tolerance) {
  const std::vector<double> elapsed = elapsed_ms(model);
  const auto count = static_cast<std::uint32_t>(model.block_ms.size());
  std::vector<std::uint32_t> inner(count - 1), kept{0, count};
  std::iota(inner.begin(), inner.end(), 1U);
  std::ranges::stable_sort(inner, {}, [&](std::uint32_t cut) { return model.cut_bytes[cut]; });
  for (const std::uint32_t cut : inner) {
    const auto is_near = [&](std::uint32_t other) {
      return std::abs(elapsed[cut] - elapsed[other]) < tolerance * elapsed.back();
    };
    if (std::ranges::none_of(kept, is_near)) kept.push_back(cut);
  }
  return kept;
}

// No plan with these fixed cuts has more tasks: the lightest ones that are in time alone, up to the server's mean load.
std::size_t fixed_cut_bound(const SiteNumbers& site, const Restriction& cuts) {
  std::vector<double> loads;
  for (const SiteNumbers::Task& task : site.tasks)
    if (const std::size_t cut = cuts[task.model].front(); site.alone_ms(task, cut) <= task.deadline_ms)
      loads.push_back(task.rate_hz * site.run_ms(task, cut, site.models[task.model].block_ms.size(), site.cloud_slowdown) / 1e3);
  std::ranges::sort(loads);
  std::partial_sum(loads.begin(), loads.end(), loads.begin());
  const double capacity = static_cast<double>(site.cloud_workers) / kProfileMargin;
  return static_cast<std::size_t>(std::ranges::upper_bound(loads, capacity) - loads.begin());
}

}  // namespace

std::vector<SiteNumbers::Model> trained_models(const std::string& folder) {
  std::set<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator(folder))
    if (entry.path().extension() == ".json") files.insert(entry.path());
  std::vector<SiteNumbers::Model> models;
  for (const std::filesystem::path& file : files) {
    std::ostringstream text;
    text << std::ifstream(file).rdbuf();
    const auto profile = parse_profile(text.str(), file.string());
    if (!profile) throw std::runtime_error(profile.error().message);
    SiteNumbers::Model& model = models.emplace_back();
    for (const BlockProfile& block : profile->blocks) model.block_ms.push_back(block.time.count());
    for (const CutProfile& cut : profile->cuts) model.cut_bytes.push_back(static_cast<double>(cut.bytes));
  }
  return models;
}

SiteNumbers random_server_fleet(schedule::Random& random, const std::vector<SiteNumbers::Model>& models,
                                const FleetShape& shape) {
  constexpr std::array kMbitPerS{10.0, 20.0, 50.0, 100.0, 100.0, 300.0, 1000.0};
  SiteNumbers site;
  site.devices = {{.gateway = 0, .mbit_s = 100}};
  const std::size_t first_model = random.below(static_cast<std::uint32_t>(models.size()));
  for (std::size_t m = 0, count = shape.is_mixed ? 2 + random.below(2) : 1; m < count; ++m)
    site.models.push_back(models[(first_model + m) % models.size()]);
  const std::size_t gateways =
      shape.gateways_min + random.below(static_cast<std::uint32_t>(shape.gateways_max - shape.gateways_min + 1));
  const std::size_t tasks_each = shape.tasks_each > 0 ? shape.tasks_each : one_of(random, std::array{1U, 1U, 1U, 2U, 3U, 4U});
  const double slowdown = log_uniform(random, 300, 2000) / elapsed_ms(site.models.front()).back();

  // A mixed fleet has three types of gateway, or no two alike.
  std::size_t types = 1;
  if (shape.is_mixed) types = random.below(2) == 0 ? 3 : gateways;
  for (std::size_t g = 0; g < gateways; ++g)
    site.gateways.push_back(
        g >= types ? site.gateways[g % types]
                   : SiteNumbers::Gateway{.slowdown = slowdown * (shape.is_mixed ? log_uniform(random, 0.6, 1.8) : 1),
                                          .mbit_s = one_of(random, kMbitPerS),
                                          .rtt_ms = log_uniform(random, 2, 30)});

  std::vector<SiteNumbers::Task> jobs;
  for (std::size_t n = 0; n < (shape.is_mixed ? 2 * site.models.size() : 1); ++n) {
    const std::size_t model = n % site.models.size();
    const double gateway_ms = slowdown * elapsed_ms(site.models[model]).back();
    jobs.push_back({.name = "",
                    .model = model,
                    .rate_hz = random.uniform(0.4, 1.4) * 1e3 / gateway_ms / static_cast<double>(tasks_each),
                    .deadline_ms = random.uniform(0.5, 1.15) * gateway_ms * std::sqrt(tasks_each)});
  }
  double cores = 0;
  for (std::size_t j = 0; j < gateways * tasks_each; ++j) {
    SiteNumbers::Task& task = site.tasks.emplace_back(one_of(random, jobs));
    task.name = fmt::format("t{}", j);
    task.source = j / tasks_each;
    cores += task.rate_hz * elapsed_ms(site.models[task.model]).back() / 1e3;
  }
  site.cloud_workers = gateways < 30 ? 1 : one_of(random, std::array{1U, 1U, 2U, 4U});
  site.cloud_slowdown = log_uniform(random, 0.7, 4) * static_cast<double>(site.cloud_workers) / cores;
  for (SiteNumbers::Task& task : site.tasks) task.deadline_ms = std::max(task.deadline_ms, 1.3 * site.fastest_ms(task));
  return site;
}

std::size_t admitted_under(const AskedFleet& asked, const Restriction& restriction, double effort) {
  Fleet fleet = asked.fleet;
  for (FleetTask& task : fleet.tasks) task.allowed_cuts = restriction[task.model];
  const Demands demands(fleet, asked.profiles);
  Schedulability test(fleet, demands);
  AdmissionSearch(fleet, demands, test).admit_all(effort);
  std::size_t admitted = 0;
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) admitted += test.runs(j) ? 1 : 0;
  return admitted;
}

FixedCuts best_fixed_cuts(const SiteNumbers& site, const AskedFleet& asked) {
  constexpr std::size_t kFinalists = 3;
  FixedCuts best{.cuts = Restriction(site.models.size(), {0})};
  std::set<Restriction> tried;
  std::multimap<std::size_t, Restriction, std::greater<>> ranking;
  for (bool has_improved = true; std::exchange(has_improved, false);)
    for (std::size_t m = 0; m < site.models.size(); ++m)
      for (const std::uint32_t cut : cuts_to_try(site.models[m], site.models.size() > 1 ? 0.01 : 0)) {
        Restriction cuts = best.cuts;
        cuts[m] = {cut};
        if (!tried.insert(cuts).second || fixed_cut_bound(site, cuts) <= best.admitted) continue;
        const std::size_t admitted = admitted_under(asked, cuts, 0);
        ranking.emplace(admitted, cuts);
        if (admitted <= best.admitted) continue;
        best = {.cuts = cuts, .admitted = admitted};
        has_improved = true;
      }
  auto finalist = ranking.begin();
  for (std::size_t n = 0; n < kFinalists && finalist != ranking.end(); ++n, ++finalist)
    if (const std::size_t admitted = admitted_under(asked, finalist->second); admitted > best.admitted)
      best = {.cuts = finalist->second, .admitted = admitted};
  return best;
}

std::vector<Restriction> other_restrictions(const SiteNumbers& site, const FixedCuts& fixed) {
  std::vector<Restriction> all{Restriction(site.models.size(), {0, kAllBlocks}), {}};
  for (const std::vector<std::uint32_t>& cut : fixed.cuts) all.back().push_back({0, cut.front(), kAllBlocks});
  for (const double share : {0.3, 0.6}) {
    Restriction& deep = all.emplace_back();
    for (const SiteNumbers::Model& model : site.models) {
      const std::vector<double> elapsed = elapsed_ms(model);
      std::vector<std::uint32_t>& cuts = deep.emplace_back();
      for (std::uint32_t cut = 0; cut < elapsed.size(); ++cut)
        if (elapsed[cut] >= share * elapsed.back()) cuts.push_back(cut);
    }
  }
  return all;
}

}  // namespace tideline::fleet
