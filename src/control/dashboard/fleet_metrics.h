// A fleet's Prometheus metrics (docs/reference/apis.md). Labels are the names of its current tasks, nodes, links and sinks.
// Pure.
#pragma once

#include <string>

#include "control/coordinator/fleet_view.h"
#include "net/metrics/exposition.h"

namespace tideline::page {

// Unlike those of the status, the counters start at zero with the process. The state file lags behind them, so after a crash
// they would fall slightly, and Prometheus would take their whole value for an increase.
void add_fleet_metrics(const fleet::FleetView& view, metrics::Exposition& out);
// The same as a whole scrape.
std::string fleet_metrics(const fleet::FleetView& view);

}  // namespace tideline::page
