// Random fleets of many gateways behind one server, made from the profiles of trained models, and the rivals of the free search.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "fleet_site.h"

namespace tideline::fleet {

// The block times and tensor sizes of the profiles in that folder, by file name. Throws if one cannot be read.
std::vector<SiteNumbers::Model> trained_models(const std::string& folder);

struct FleetShape {
  std::size_t gateways_min = 10;
  std::size_t gateways_max = 90;
  // Otherwise all gateways, links and tasks are equal.
  bool is_mixed = false;
  std::size_t tasks_each = 0;  // on each gateway; 0: 1 to 4
};
// Whole models would load the server 0.7 to 4 times, and a gateway's time for a model is near its deadline. Every task could run
// alone.
SiteNumbers random_server_fleet(schedule::Random& random, const std::vector<SiteNumbers::Model>& models, const FleetShape& shape);

// By model: the `allowed_cuts` of its tasks.
using Restriction = std::vector<std::vector<std::uint32_t>>;
// The tasks that the search admits under it. Those that it makes impossible count as refused.
std::size_t admitted_under(const AskedFleet& asked, const Restriction& restriction, double effort = 1);

struct FixedCuts {
  Restriction cuts;
  std::size_t admitted = 0;
};
// Tries every cut of each model in turn, beside the best cuts of the others, until none improves. With several models, cuts are
// left out if a neighbour within 1 % of the model's time has a smaller tensor. The best combinations get the full search.
FixedCuts best_fixed_cuts(const SiteNumbers& site, const AskedFleet& asked);
// Whole models; the fixed cuts or whole models; and no cut before 30 % or 60 % of each model's time.
std::vector<Restriction> other_restrictions(const SiteNumbers& site, const FixedCuts& fixed);

}  // namespace tideline::fleet
