// A coordinator's replies, for people.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

#include "core/report/table.h"

namespace tideline::app {

using StatusJson = nlohmann::ordered_json;

void print_status(const StatusJson& status);
void print_uses(const StatusJson& status);
void print_reload(const nlohmann::json& reply);
report::Table report_table(const StatusJson& status);
// An SVG of predicted beside measured latency, as shares of each task's deadline.
std::string report_figure(const StatusJson& status);
// Empty for a task that is cut.
std::string tiles_in(const StatusJson& task);

}  // namespace tideline::app
