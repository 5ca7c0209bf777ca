#include "core/series/reading_counts.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace tideline::series {

std::string describe(const ReadingCounts& counts) {
  std::string text = fmt::format("{} reading{}", counts.read, counts.read == 1 ? "" : "s");
  if (counts.sensors > 1) text += fmt::format(" of {} sensors", counts.sensors);
  text += fmt::format(": {} used", counts[Outcome::kUsed]);
  for (std::size_t i = 1; i < kOutcomeNames.size(); ++i) {
    std::string name(kOutcomeNames[i]);
    std::ranges::replace(name, '_', ' ');
    if (counts.outcomes[i] > 0) text += fmt::format(", {} {}", counts.outcomes[i], name);
  }
  if (counts.waiting > 0) text += fmt::format(", {} waiting", counts.waiting);
  if (counts.repeated > 0) text += fmt::format("; {} with repeated values", counts.repeated);
  if (counts.gaps > 0) text += fmt::format("; {} gap{}", counts.gaps, counts.gaps == 1 ? "" : "s");
  if (!counts.last_problem.empty()) text += "; last problem: " + counts.last_problem;
  if (!counts.warning.empty()) text += "; " + counts.warning;
  return text;
}

std::string to_json_text(const ReadingCounts& counts) {
  nlohmann::json json{{"read", counts.read}, {"waiting", counts.waiting}, {"repeated", counts.repeated},
                      {"gaps", counts.gaps}, {"sensors", counts.sensors}, {"summary", describe(counts)}};
  if (!counts.columns.empty()) json["columns"] = counts.columns;
  for (std::size_t i = 0; i < kOutcomeNames.size(); ++i) json[kOutcomeNames[i]] = counts.outcomes[i];
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace tideline::series
