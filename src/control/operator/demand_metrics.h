// The metrics by which an autoscaler sizes the cloud tier (docs/reference/apis.md). Pure.
#pragma once

#include "control/coordinator/fleet_view.h"
#include "net/metrics/exposition.h"

namespace tideline::fleet_operator {

// Tasks that could not run even alone are no demand: no replica would admit them.
void add_demand_metrics(const fleet::FleetView& view, metrics::Exposition& out);

}  // namespace tideline::fleet_operator
