// What --report makes of a run's answers: a page with the picture, the verdict and where the time went.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "command.h"
#include "control/api/run.h"
#include "core/report/page.h"
#include "plan/plan_page.h"
#include "run_session.h"
#include "run_timeline.h"

namespace tideline::app {

// One picture with what was found in it.
struct SavedResult {
  std::string file;    // the picture
  std::string answer;  // its answer.json
};
std::vector<SavedResult> saved_results(const std::string& input, const std::string& answers);
Result<nlohmann::ordered_json> read_saved_json(const std::string& path);
// Four, clockwise from the upper left; fewer where some are not numbers.
std::vector<report::Point> corners_of_box(const nlohmann::ordered_json& box);

// Nothing without --report. `plan` is absent where nothing was predicted; `advice` is what follows from what was measured.
Status write_run_page(const Context& context, const RunArguments& arguments, const RunReport& report, const PlanAnswer& plan,
                      const std::vector<std::string>& advice, const std::string& answers, const Cluster& cluster,
                      const Replay& replay);

}  // namespace tideline::app
