// "This was normal" on the dashboard. It runs `tideline watch --accept`, so the site's folder has one kind of editor.
// Thread-safe.
#pragma once

#include <string>

#include <nlohmann/json_fwd.hpp>

#include "core/base/result.h"
#include "planning/fleet/fleet.h"

namespace tideline::page {

// In the rows of GET /sensors, gives `accepted` to each alert that can be accepted.
void mark_accepted(const fleet::Fleet& site, nlohmann::json& rows);
// POST /accept (docs/reference/apis.md). Returns when the site has reloaded.
Status run_accept(const fleet::Fleet& site, const std::string& request);

}  // namespace tideline::page
