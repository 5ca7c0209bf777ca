// The overview of a server's sites, for its status, dashboard and metrics (docs/internals/sites.md). Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "control/multisite/site_table.h"
#include "net/metrics/exposition.h"

namespace tideline::multisite {

// {"sites": [...], "rollout": {...}}. Sites with problems come first.
nlohmann::json overview_json(const SiteTable& table);
void add_site_metrics(const SiteTable& table, metrics::Exposition& out);

}  // namespace tideline::multisite
