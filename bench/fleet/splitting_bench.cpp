// What free cuts gain on random fleets of 10 to 90 gateways behind one server (tests/agree/busy_server.h). Markdown. Run it in
// the project's root.
//
//   bench_splitting rivals [FLEETS] [FIRST]     admitted tasks, against fixed cuts and other restrictions
//   bench_splitting arrivals [FLEETS] [FIRST]   tasks submitted one at a time, against the plan made in advance
//   bench_splitting time [FLEETS] [FIRST]       processor time of whole plans of 24 and 1,000 tasks
//   bench_splitting replans [FLEETS] [FIRST]    the same of re-plans, when the server dies, slows down or returns
//
// Fleets with odd numbers are mixed. A line for each fleet goes to standard error.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <map>
#include <numeric>
#include <set>
#include <string>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "busy_server.h"
#include "planning/fleet/admission_search.h"
#include "planning/fleet/outage.h"
#include "planning/fleet/replan.h"

namespace tideline::fleet {
namespace {

constexpr std::uint64_t kSeed = 2018;

double cpu_seconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }
double ratio(std::size_t a, std::size_t b) { return static_cast<double>(a) / static_cast<double>(std::max<std::size_t>(b, 1)); }

// Values by fleets and measure.
class Summary {
 public:
  void add(const std::string& fleets, const std::string& measure, double value) { rows_[{fleets, measure}].push_back(value); }
  void print(std::string_view heading) const {
    fmt::print("| fleets | {} | count | least | geometric mean | most |\n|---|---|---|---|---|---|\n", heading);
    for (const auto& [key, values] : rows_) {
      double logs = 0;
      for (const double value : values) logs += std::log(value);
      fmt::print("| {} | {} | {} | {:.2f} | {:.2f} | {:.2f} |\n", key.first, key.second, values.size(), std::ranges::min(values),
                 std::exp(logs / static_cast<double>(values.size())), std::ranges::max(values));
    }
  }

 private:
  std::map<std::pair<std::string, std::string>, std::vector<double>> rows_;
};

SiteNumbers numbered_fleet(std::size_t number, FleetShape shape = {}) {
  static const std::vector<SiteNumbers::Model> kModels = trained_models("bench/fleet/profiles");
  schedule::Random random(kSeed, number);
  shape.is_mixed = number % 2 == 1;
  return random_server_fleet(random, kModels, shape);
}

std::string type_of(std::size_t number) { return number % 2 == 1 ? "mixed" : "equal"; }

void rivals(std::size_t number, Summary& summary) {
  const SiteNumbers site = numbered_fleet(number);
  const AskedFleet asked = as_fleet(site);
  const FleetPlan plan = planned_site(site, false);
  const FixedCuts fixed = best_fixed_cuts(site, asked);
  std::vector<std::size_t> others;
  for (const Restriction& restriction : other_restrictions(site, fixed)) others.push_back(admitted_under(asked, restriction));
  std::set<std::uint32_t> cuts;
  for (const FleetTaskPlan& task : plan.tasks)
    if (task.admitted) cuts.insert(task.blocks);
  const double bound = std::floor(plan.upper_bound.value_or(0) + 1e-6);
  fmt::print(stderr, "fleet {}: {} gateways, {} tasks, bound {}, admitted {} at {} cuts, fixed {}, other restrictions {}\n",
             number, site.gateways.size(), site.tasks.size(), bound, plan.admitted(), cuts.size(), fixed.admitted,
             fmt::join(others, " "));
  const bool is_busy = others.front() < site.tasks.size();
  const std::string fleets = is_busy ? type_of(number) + ", busy server" : "whole models fit";
  summary.add(fleets, "the best of all restrictions", ratio(plan.admitted(), std::max(fixed.admitted, std::ranges::max(others))));
  if (!is_busy) return;
  summary.add(fleets, "the best fixed cuts", ratio(plan.admitted(), fixed.admitted));
  summary.add(fleets, "whole models", ratio(plan.admitted(), others.front()));
  summary.add(fleets, "the upper bound", plan.admitted() / bound);
}

// The steps of `fleet submit`, without a report after each.
std::size_t admitted_in_turn(const AskedFleet& asked, const Demands& demands, const std::vector<std::size_t>& order) {
  Schedulability test(asked.fleet, demands);
  AdmissionSearch search(asked.fleet, demands, test);
  std::size_t admitted = 0;
  for (const std::size_t task : order) admitted += search.admit_arrival(task) ? 1 : 0;
  return admitted;
}

void arrivals(std::size_t number, Summary& summary) {
  const SiteNumbers site = numbered_fleet(number);
  const AskedFleet asked = as_fleet(site);
  const Demands demands(asked.fleet, asked.profiles);
  const FleetPlan plan = planned_site(site, false);
  std::vector<std::size_t> order(site.tasks.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  schedule::Random random(kSeed + 1, number);
  for (std::size_t n = order.size(); n > 1; --n) std::swap(order[n - 1], order[random.below(static_cast<std::uint32_t>(n))]);
  const std::size_t of_all = admitted_in_turn(asked, demands, order);
  const bool has_refused = std::erase_if(order, [&](std::size_t task) { return !plan.tasks[task].admitted; }) > 0;
  const std::size_t of_planned = has_refused ? admitted_in_turn(asked, demands, order) : of_all;
  fmt::print(stderr, "fleet {}: {} gateways, {} tasks, {} in advance, {} in turn, {} of the planned ones\n", number,
             site.gateways.size(), site.tasks.size(), plan.admitted(), of_all, of_planned);
  summary.add(type_of(number), "all tasks arrive", ratio(of_all, plan.admitted()));
  summary.add(type_of(number), "only that plan's tasks arrive", ratio(of_planned, plan.admitted()));
}

void planning_time(std::size_t number, Summary& summary) {
  for (const auto& [gateways, tasks] : {std::pair<std::size_t, std::size_t>{24, 24}, {90, 1000}}) {
    SiteNumbers site = numbered_fleet(
        number, {.gateways_min = gateways, .gateways_max = gateways, .tasks_each = (tasks + gateways - 1) / gateways});
    // The last task of most gateways goes.
    for (std::size_t each = site.tasks.size() / gateways, g = gateways; site.tasks.size() > tasks; --g)
      site.tasks.erase(site.tasks.begin() + static_cast<std::ptrdiff_t>(g * each - 1));
    const double began = cpu_seconds();
    const std::uint32_t admitted = planned_site(site).admitted();
    const double seconds = cpu_seconds() - began;
    fmt::print(stderr, "fleet {}: {} of {} tasks in {:.2f} s\n", number, admitted, tasks, seconds);
    summary.add(type_of(number), fmt::format("{} tasks on {} gateways", tasks, gateways), seconds);
  }
}

// The admitted tasks of a plan run at their homes, and may lower their rates.
double seconds_to_replan(const AskedFleet& asked, const Placement& homes, const Outage& outage, Placement& current) {
  Fleet site = without(asked.fleet, outage);
  std::vector<TaskHistory> history;
  for (std::size_t j = 0; j < homes.size(); ++j) {
    if (!homes[j]) continue;
    site.tasks.push_back(asked.fleet.tasks[j]);
    history.push_back({.current = current.empty() ? homes[j] : current[history.size()],
                       .home = homes[j],
                       .full_rate_hz = site.tasks.back().rate_hz,
                       .may_lower_rate = true});
  }
  const double began = cpu_seconds();
  current = placement_of(replan(site, asked.profiles, history, {.moves = 4, .evictions = 4}, {}).value().plan);
  return cpu_seconds() - began;
}

void replanning_time(std::size_t number, Summary& summary) {
  for (const std::size_t gateways : {9U, 90U}) {
    const SiteNumbers site = numbered_fleet(number, {.gateways_min = gateways, .gateways_max = gateways, .tasks_each = 11});
    const AskedFleet asked = as_fleet(site);
    const FleetPlan plan = planned_site(site, false);
    const std::size_t server = node_index(asked.fleet.cluster, "cloud");
    const std::vector<std::pair<std::string_view, Outage>> events{
        {"death", {.nodes = {server}}},
        {"return", {}},
        {"half speed", {.slow = {{SiteResource::engine(server), {.factor = 2}}}}}};
    Placement current;
    for (const auto& [event, outage] : events) {
      const double seconds = seconds_to_replan(asked, placement_of(plan), outage, current);
      fmt::print(stderr, "fleet {}: {} tasks, {}: {:.2f} s\n", number, plan.admitted(), event, seconds);
      summary.add(type_of(number), fmt::format("the server's {}, {} gateways", event, gateways), seconds);
    }
  }
}

int run(std::string_view what, std::size_t count, std::size_t first) {
  struct Part {
    void (*measure)(std::size_t, Summary&);
    std::string_view heading;
    std::size_t fleets;
  };
  const std::map<std::string_view, Part> parts{{"rivals", {rivals, "admitted tasks, over", 200}},
                                               {"arrivals", {arrivals, "admitted tasks, over the plan made in advance", 40}},
                                               {"time", {planning_time, "processor seconds for", 12}},
                                               {"replans", {replanning_time, "processor seconds for", 6}}};
  if (!parts.contains(what)) {
    fmt::print(stderr, "usage: bench_splitting rivals|arrivals|time|replans [FLEETS] [FIRST]\n");
    return 2;
  }
  const Part& part = parts.at(what);
  Summary summary;
  for (std::size_t n = 0; n < (count > 0 ? count : part.fleets); ++n) part.measure(first + n, summary);
  summary.print(part.heading);
  return 0;
}

}  // namespace
}  // namespace tideline::fleet

int main(int argc, char** argv) try {
  const auto number = [&](int n) { return argc > n ? std::strtoul(argv[n], nullptr, 10) : 0; };
  return tideline::fleet::run(argc > 1 ? argv[1] : "", number(2), number(3));
} catch (const std::exception& error) {
  fmt::print(stderr, "bench_splitting: {}\n", error.what());
  return 1;
}
