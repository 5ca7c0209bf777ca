// The admission control of `fleet plan` on random sites of 13 to 300 tasks. Markdown.
//
//   bench_admission quality [SITES] [ROUNDS]   against a search that is judged by an independent simulation
//   bench_admission lateness [SITES]           the admitted tasks in that simulation, without the search
//   bench_admission relations [SITES]          better sites, and what refusals name
//   bench_admission scaling                    planning time by the size of the site
#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <string>
#include <string_view>

#include <fmt/format.h>

#include "fleet_referee.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kTasksMost = 300;
constexpr std::uint64_t kSeed = 44;
// Simulated time in requests, so that all sites cost the same.
constexpr double kJudgedRequests = 400'000;
constexpr double kSearchRequests = 100'000;

double cpu_seconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }
double ratio(std::size_t a, std::size_t b) { return b == 0 ? 1 : static_cast<double>(a) / static_cast<double>(b); }

double seconds_for(const SiteNumbers& site, const Choice& choice, double requests) {
  double rate_hz = 1;
  for (std::size_t j = 0; j < choice.size(); ++j) rate_hz += choice[j].empty() ? 0 : site.tasks[j].rate_hz;
  return requests / rate_hz;
}

void quality(std::size_t count, std::optional<std::size_t> rounds) {
  std::size_t admitted = 0, best = 0, late = 0;
  double ratios = 0, least = 1, latest = 0, planning_s = 0;
  fmt::print("| site | arrivals | servers x workers | tasks | admitted | best found | most late | tasks over 1 % |\n");
  fmt::print("|---|---|---|---|---|---|---|---|\n");
  for (std::size_t n = 0; n < count; ++n) {
    schedule::Random random(kSeed, n);
    const SiteNumbers site = random_busy_site(random, kTasksMost);
    planning_s -= cpu_seconds();
    const Choice choice = choice_of(site, planned_site(site, false));
    planning_s += cpu_seconds();
    const std::vector<double> parts = late_parts(site, choice, seconds_for(site, choice, kJudgedRequests));
    const auto over = static_cast<std::size_t>(std::ranges::count_if(parts, [](double part) { return part > 0.01; }));
    const std::size_t found =
        running(rounds ? improved_choice(site, choice, seconds_for(site, choice, kSearchRequests), *rounds) : choice);
    fmt::print("| {} | {} | {} x {} | {} | {} | {} | {:.2f} % | {} |\n", n, site.periodic ? "periodic" : "poisson", site.clouds,
               site.cloud_workers, site.tasks.size(), running(choice), rounds ? std::to_string(found) : "",
               100 * std::ranges::max(parts), over);
    admitted += running(choice);
    best += found;
    late += over;
    ratios += ratio(running(choice), found);
    least = std::min(least, ratio(running(choice), found));
    latest = std::max(latest, std::ranges::max(parts));
  }
  const auto sites = static_cast<double>(count);
  fmt::print("\n{} admitted, {} of them with over 1 % late requests (at most {:.2f} %); {:.2f} s of CPU time for a search.\n",
             admitted, late, 100 * latest, planning_s / sites);
  if (rounds)
    fmt::print("Admitted / best found: {:.3f} of all tasks, {:.3f} on the mean site, {:.3f} on the worst.\n",
               ratio(admitted, best), ratios / sites, least);
}

void relations(std::size_t count) {
  std::size_t fewer = 0, refusals = 0, cured = 0, rates = 0, rates_cured = 0, reasons = 0, unconfirmed = 0;
  double loss = 0, planning_s = 0;
  for (std::size_t n = 0; n < count; ++n) {
    schedule::Random random(kSeed, n);
    const SiteNumbers site = random_busy_site(random, kTasksMost);
    planning_s -= cpu_seconds();
    const FleetPlan plan = planned_site(site);
    planning_s += cpu_seconds();
    reasons += plan.tasks.size() - plan.admitted();
    for (const FleetTaskPlan& task : plan.tasks) unconfirmed += task.why.ends_with("keep their placements)") ? 1 : 0;
    SiteNumbers more = site;
    std::string what = "one more task";
    if (random.below(3) > 0) {
      what = give_more(random, more);
    } else {
      more.tasks.push_back(site.tasks[random.below(static_cast<std::uint32_t>(site.tasks.size()))]);
      more.tasks.back().name = "more";
    }
    if (const std::uint32_t after = planned_site(more, false).admitted(); after < plan.admitted()) {
      ++fewer;
      loss = std::max(loss, 1 - ratio(after, plan.admitted()));
      fmt::print("- site {}: {} admitted, and {} with {}\n", n, plan.admitted(), after, what);
    }
    const auto refused = std::ranges::find_if(plan.tasks, [](const FleetTaskPlan& task) { return !task.admitted; });
    if (refused == plan.tasks.end()) continue;
    ++refusals;
    const auto task = static_cast<std::size_t>(refused - plan.tasks.begin());
    if (refused->max_rate_hz) {
      ++rates;
      if (planned_site(with_max_rate(site, plan, task), false).admitted() > plan.admitted())
        ++rates_cured;
      else
        fmt::print("- site {}: not cured by its rate: {}\n", n, refused->why);
    }
    const SiteNumbers granted = with_needs_granted(site, plan, task);
    if (planned_site(granted, false).admitted() == granted.tasks.size())
      ++cured;
    else
      fmt::print("- site {}: not cured: {}\n", n, refused->why);
  }
  fmt::print("\nFewer tasks on {} of {} better sites, by at most {:.1f} %. Granting its needs cured {} of {} refusals.\n", fewer,
             count, 100 * loss, cured, refusals);
  fmt::print("The named rate cured {} of {}. {} of {} refusals were unconfirmed. {:.2f} s of CPU time for a whole plan.\n",
             rates_cured, rates, unconfirmed, reasons, planning_s / static_cast<double>(count));
}

// Gateways with six different tasks each, which compete for one server.
SiteNumbers wide_site(std::size_t gateways) {
  schedule::Random random(kSeed);
  SiteNumbers site;
  site.devices.push_back({0, 100});
  site.cloud_slowdown = 20 / static_cast<double>(gateways);
  site.models = {{{2, 4, 2}, {50'000, 20'000, 4'000, 400}}, {{6, 10}, {100'000, 10'000, 400}}};
  for (std::size_t g = 0; g < gateways; ++g) {
    site.gateways.push_back({2.0 * (1 + random.below(4)), 10.0 * (1 + random.below(4)), 10});
    for (std::size_t j = 0; j < 6; ++j)
      site.tasks.push_back({.name = fmt::format("t{}-{}", g, j),
                            .model = j % 2,
                            .source = g,
                            .rate_hz = 1.0 + random.below(6),
                            .deadline_ms = 150.0 * (1 + random.below(4))});
  }
  return site;
}

void scaling() {
  fmt::print("| gateways | tasks | admitted | CPU seconds | times the row above |\n|---|---|---|---|---|\n");
  double before_s = 0;
  for (const std::size_t gateways : {10, 100, 1000}) {
    const SiteNumbers site = wide_site(gateways);
    const double began = cpu_seconds();
    const std::uint32_t admitted = planned_site(site).admitted();
    const double took_s = cpu_seconds() - began;
    fmt::print("| {} | {} | {} | {:.2f} | {} |\n", gateways, site.tasks.size(), admitted, took_s,
               before_s > 0 ? fmt::format("{:.1f}", took_s / before_s) : "");
    before_s = took_s;
  }
}

}  // namespace
}  // namespace tideline::fleet

int main(int argc, char** argv) try {
  using namespace tideline::fleet;
  const std::string_view what = argc > 1 ? argv[1] : "";
  const std::size_t count = argc > 2 ? std::strtoul(argv[2], nullptr, 10) : 200;
  if (what == "quality" && count > 0) {
    quality(count, argc > 3 ? std::strtoul(argv[3], nullptr, 10) : 100);
  } else if (what == "lateness" && count > 0) {
    quality(count, std::nullopt);
  } else if (what == "relations") {
    relations(count);
  } else if (what == "scaling") {
    scaling();
  } else {
    fmt::print(stderr, "usage: bench_admission quality [SITES] [ROUNDS] | lateness [SITES] | relations [SITES] | scaling\n");
    return 2;
  }
  return 0;
} catch (const std::exception& error) {
  fmt::print(stderr, "bench_admission: {}\n", error.what());
  return 1;
}
