// A site at one moment as one JSON document (docs/internals/formats/dashboard-state.md): what the page shows, and what scripts
// may read. No value of an object is null: a key that has nothing to say is not there, so that a merge patch says what has
// changed. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_view.h"
#include "control/dashboard/past.h"
#include "planning/cluster/cluster.h"

namespace tideline::page {

struct PageEvent {
  std::uint64_t number = 0;
  std::int64_t time_ms = 0;
  std::string text;
};

// What only a reload changes.
struct ShownSite {
  std::string name;
  Cluster cluster;
  double time_scale = 1;  // everything takes so many times as long
};

// `now_ms`: since 1970.
nlohmann::json site_json(const ShownSite& site, const fleet::FleetView& view, const Past& past,
                         const std::deque<PageEvent>& events, std::int64_t now_ms);

}  // namespace tideline::page
