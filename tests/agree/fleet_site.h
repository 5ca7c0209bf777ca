// Random small sites with tasks, as numbers that a test may change before it asks again.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/schedule/random.h"

namespace tideline::fleet {

struct SiteNumbers {
  struct Gateway {
    double slowdown = 1;
    double mbit_s = 10;  // to the cloud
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
  double cloud_slowdown = 1;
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

struct AskedFleet {
  Fleet fleet;
  FleetProfiles profiles;
};
struct Written {
  bool in_kbit = false;    // the same numbers in other units
  bool backwards = false;  // nodes, links and tasks in another order
};
AskedFleet as_fleet(const SiteNumbers& site, const Written& written = {});

// How many sites a test tries: SITES of the environment, for longer runs by hand, or what is usual.
std::size_t sites(std::size_t usual);

}  // namespace tideline::fleet
