// Random sites with tasks, as numbers that a test may change before it asks again.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/schedule/random.h"

namespace tideline::fleet {

struct SiteNumbers {
  struct Gateway {
    double slowdown = 1;
    double mbit_s = 10;  // to each cloud
    double rtt_ms = 1;
  };
  struct Device {
    std::size_t gateway = 0;
    double mbit_s = 10;
  };
  struct Model {
    std::vector<double> block_ms;
    std::vector<double> cut_bytes;  // one more than blocks
  };
  struct Task {
    std::string name;
    std::size_t model = 0;
    bool at_device = false;
    std::size_t source = 0;  // a device or a gateway
    double rate_hz = 1;
    double deadline_ms = 100;
    int priority = 0;
  };
  std::vector<Gateway> gateways;
  std::vector<Device> devices;
  std::size_t clouds = 1;  // equal ones, each linked to every gateway
  std::size_t cloud_workers = 1;
  double cloud_slowdown = 1;
  bool periodic = true;
  std::vector<Model> models;
  std::vector<Task> tasks;

  double run_ms(const Task& task, std::size_t first, std::size_t end, double slowdown) const;
  std::size_t gateway_of(const Task& task) const { return task.at_device ? devices[task.source].gateway : task.source; }
  // Of a request that meets no other, with so many blocks on the gateway.
  double alone_ms(const Task& task, std::size_t blocks) const;
  double fastest_ms(const Task& task) const;
};

// Up to three gateways, devices at some, one cloud; from two tasks on. Deadlines are from tight to loose, and every task could
// run alone.
SiteNumbers random_site(schedule::Random& random, std::size_t tasks_most);
// From 13 tasks on, of 3 to 12 kinds and one priority, and usually more than fit. Up to four gateways, and two clouds with up to
// four workers. One site in four has Poisson arrivals.
SiteNumbers random_busy_site(schedule::Random& random, std::size_t tasks_most);

// Changes one thing that cannot make the site worse; says which.
std::string give_more(schedule::Random& random, SiteNumbers& site);
// The admitted tasks and one refused one, on a site that has what its refusal names.
SiteNumbers with_needs_granted(const SiteNumbers& site, const FleetPlan& plan, std::size_t refused);
// The same tasks on the unchanged site, the refused one at the rate that its refusal names.
SiteNumbers with_max_rate(const SiteNumbers& site, const FleetPlan& plan, std::size_t refused);

struct AskedFleet {
  Fleet fleet;
  FleetProfiles profiles;
};
struct Written {
  bool in_kbit = false;    // the same numbers in other units
  bool backwards = false;  // nodes, links and tasks in another order
};
AskedFleet as_fleet(const SiteNumbers& site, const Written& written = {});
// Of the site as written by default.
FleetPlan planned_site(const SiteNumbers& site, bool explains_refusals = true);

struct Route {
  std::size_t blocks = 0;  // on the gateway
  std::size_t cloud = 0;
  auto operator<=>(const Route&) const = default;
};
// By task: its routes, which take its requests in turn; none if it does not run.
using Choice = std::vector<std::vector<Route>>;
Choice choice_of(const SiteNumbers& site, const FleetPlan& plan);

// How many sites a test tries: SITES of the environment, for longer runs by hand, or what is usual.
std::size_t sites(std::size_t usual);

}  // namespace tideline::fleet
