// The dashboard's buttons that accept an incident, pause a camera or forget a sensor. Each runs the `tideline` command for that,
// so the site's folder has one kind of editor. Thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/coordinator/fleet_view.h"
#include "core/base/result.h"

namespace tideline::page {

// In the rows of GET /sensors, gives `accepted` to each alert that can be accepted.
void mark_accepted(const fleet::Fleet& site, nlohmann::json& rows);
// Whether the commands can reach this fleet: it is a site, with its default control socket.
bool takes_commands(const fleet::Fleet& site);
bool is_command_route(std::string_view path);
// A POST to such a path (docs/reference/apis.md). Returns the command's notes when it has ended. REQUIRES: view.site.
Result<std::vector<std::string>> run_command(const fleet::FleetView& view, std::string_view path, const std::string& request);

}  // namespace tideline::page
