// The page of `local fleet --report`: which tasks were in time, predicted beside measured, and how full links and nodes were.
#pragma once

#include <string>

#include "command.h"
#include "trial_report.h"

namespace tideline::app {

// Nothing for an empty `file`; `of` is the fleet's own file.
Status write_fleet_page(const Context& context, const std::string& file, const std::string& of, const TrialReport& facts);

}  // namespace tideline::app
