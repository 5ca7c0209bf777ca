#include "runtime/events/measured_agreement.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "planning/choose/lossy_options.h"
#include "runtime/budget/settings.h"

namespace tideline {

std::string MeasuredAgreement::name() const { return followed ? following_name(option) : option; }

std::string MeasuredAgreement::text() const {
  std::vector<std::string> details;
  if (strict) details.push_back(fmt::format("strictly {:.1f} %", 100 * *strict));
  if (!worst_class.empty()) details.push_back(fmt::format("{}: {:.1f} %", worst_class, 100 * of_worst_class));
  return fmt::format("{} has {:.1f} % agreement{} after {} checked frame{}{}", name(), 100 * overall,
                     details.empty() ? "" : fmt::format(" ({})", fmt::join(details, "; ")), frames, frames == 1 ? "" : "s",
                     followed ? fmt::format(", with {:.0f} % of the results followed", 100 * *followed) : "");
}

std::string MeasuredAgreement::report() const {
  if (frames >= budget::kTellingChecks) return text();
  return fmt::format("the agreement of {} is not yet measured: {} of {} frames checked{}", name(), frames, budget::kTellingChecks,
                     followed ? fmt::format(", with {:.0f} % of the results followed", 100 * *followed) : "");
}

nlohmann::ordered_json agreement_json(const std::vector<MeasuredAgreement>& options) {
  auto json = nlohmann::ordered_json::array();
  for (const MeasuredAgreement& each : options) {
    json.push_back({{"variant", each.name()}, {"frames", each.frames}, {"overall", each.overall}, {"worst_class", nullptr}});
    if (!each.worst_class.empty()) json.back()["worst_class"] = {{"name", each.worst_class}, {"agreement", each.of_worst_class}};
    json.back()["measured"] = each.frames >= budget::kTellingChecks;
    json.back()["strict"] = each.strict.value_or(each.overall);
    json.back()["followed"] = each.followed.value_or(0);
  }
  return json;
}

}  // namespace tideline
