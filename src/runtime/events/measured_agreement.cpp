#include "runtime/events/measured_agreement.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "planning/choose/lossy_options.h"
#include "runtime/budget/settings.h"

namespace tideline {
namespace {

std::string share_text(const MeasuredAgreement& measured) {
  if (measured.passed) return fmt::format(", and passes on {:.0f} % of the inputs", 100 * *measured.passed);
  return measured.followed ? fmt::format(", with {:.0f} % of the results followed", 100 * *measured.followed) : "";
}

}  // namespace

std::string MeasuredAgreement::name() const { return followed ? following_name(option) : option; }

std::string MeasuredAgreement::text() const {
  std::vector<std::string> details;
  if (strict) details.push_back(fmt::format("strictly {:.1f} %", 100 * *strict));
  if (!worst_class.empty()) details.push_back(fmt::format("{}: {:.1f} %", worst_class, 100 * of_worst_class));
  return fmt::format("{} has {:.1f} % agreement{} after {} checked frame{}{}", name(), 100 * overall,
                     details.empty() ? "" : fmt::format(" ({})", fmt::join(details, "; ")), frames, frames == 1 ? "" : "s",
                     share_text(*this));
}

std::string MeasuredAgreement::withdrawal_text() const {
  return fmt::format("{} is in doubt about {:.0f} % of the inputs, so its cascade saves nothing", option,
                     100 * passed.value_or(1));
}

std::string MeasuredAgreement::report() const {
  if (frames >= budget::kTellingChecks) return text();
  return fmt::format("the agreement of {} is not yet measured: {} of {} frames checked{}", name(), frames, budget::kTellingChecks,
                     share_text(*this));
}

nlohmann::ordered_json agreement_json(const std::vector<MeasuredAgreement>& options) {
  auto json = nlohmann::ordered_json::array();
  for (const MeasuredAgreement& each : options) {
    json.push_back({{"variant", each.name()}, {"frames", each.frames}, {"overall", each.overall}, {"worst_class", nullptr}});
    if (!each.worst_class.empty()) json.back()["worst_class"] = {{"name", each.worst_class}, {"agreement", each.of_worst_class}};
    json.back()["measured"] = each.frames >= budget::kTellingChecks;
    json.back()["strict"] = each.strict.value_or(each.overall);
    json.back()["followed"] = each.followed.value_or(0);
    json.back()["passed"] = each.passed.value_or(0);
  }
  return json;
}

}  // namespace tideline
