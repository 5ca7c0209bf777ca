#include "runtime/events/hosted_budget.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include <task.pb.h>

#include "core/base/limits.h"
#include "core/base/text.h"

namespace tideline {
namespace {

// A fit has a few dozen options, and only those that have run are reported.
constexpr int kBudgetOptionsMax = 256;

Error invalid_budget(std::string_view what) {
  return {ErrorCode::kInvalidArgument, "the task's accuracy budget has " + std::string(what)};
}

// Also false for NaN.
bool is_budget_share(double value) { return value >= 0 && value <= 1; }

void write_result_part(const ResultPart& part, proto::Budget::Part& message) {
  message.set_name(part.name);
  message.set_type(static_cast<std::uint32_t>(part.type));
  message.set_tensor(static_cast<std::uint32_t>(part.tensor));
  message.set_ranks(part.ranks);
  if (part.value) message.set_value(write_value_sections({*part.value}));
  message.set_is_assumed(part.is_assumed);
}

Result<ResultPart> read_result_part(const proto::Budget::Part& message, std::size_t outputs) {
  if (message.type() > static_cast<std::uint32_t>(ResultType::kText) || message.tensor() >= outputs)
    return invalid_budget("an invalid part of a result");
  ResultPart part{.name = message.name(),
                  .type = static_cast<ResultType>(message.type()),
                  .tensor = message.tensor(),
                  .ranks = message.ranks(),
                  .is_assumed = message.is_assumed()};
  if (message.value().empty()) return part;
  TIDELINE_TRY(const std::vector<ValueSection> values, parse_value_sections(message.value()));
  if (values.size() != 1) return invalid_budget("an invalid named value");
  part.value = values.front();
  return part;
}

Result<CheckRules> read_check_rules(const proto::Budget& message, std::size_t outputs) {
  if (!is_budget_share(message.max_loss()) || !std::isfinite(message.score()) || !is_budget_share(message.margin()))
    return invalid_budget("an invalid loss or threshold");
  if (static_cast<std::size_t>(message.parts_size()) > limits::kFrameTensorsMax + kNamedValuesMax)
    return invalid_budget("too many parts of a result");
  CheckRules rules{.max_loss = message.max_loss(), .can_follow = message.can_follow(), .steers_video = message.steers_video()};
  TIDELINE_TRY(rules.signature, parse_signature(message.signature()));
  if (message.has_score()) rules.threshold = BoxThreshold{message.score(), message.margin()};
  if (!rules.signature.input || ((rules.can_follow || rules.steers_video) && !rules.threshold))
    return invalid_budget("no images, or no boxes to follow");
  for (const auto& part : message.parts()) {
    TIDELINE_TRY(rules.parts.emplace_back(), read_result_part(part, outputs));
  }
  return rules;
}

void write_agreement(const MeasuredAgreement& measured, proto::SourceCounts::Agreement& message) {
  message.set_option(measured.option);
  message.set_frames(measured.frames);
  message.set_overall(measured.overall);
  message.set_worst_class(measured.worst_class);
  message.set_of_worst_class(measured.of_worst_class);
  if (measured.strict) message.set_strict(*measured.strict);
  if (measured.followed) message.set_followed(*measured.followed);
}

MeasuredAgreement read_agreement(const proto::SourceCounts::Agreement& message) {
  const auto share = [](double value) { return value > 0 ? std::min(value, 1.0) : 0; };
  MeasuredAgreement measured{.option = printable(message.option()),
                             .frames = message.frames(),
                             .overall = share(message.overall()),
                             .worst_class = printable(message.worst_class()),
                             .of_worst_class = share(message.of_worst_class())};
  if (message.has_strict()) measured.strict = share(message.strict());
  if (message.has_followed()) measured.followed = share(message.followed());
  return measured;
}

}  // namespace

bool CheckRules::operator==(const CheckRules& other) const {
  const auto own = [](const CheckRules& rules) {
    return std::tie(rules.max_loss, rules.signature, rules.threshold, rules.can_follow, rules.steers_video);
  };
  const auto fields = [](const ResultPart& part) {
    return std::tie(part.name, part.type, part.tensor, part.ranks, part.value, part.is_assumed);
  };
  return own(*this) == own(other) &&
         std::ranges::equal(parts, other.parts, [&](const auto& a, const auto& b) { return fields(a) == fields(b); });
}

std::string write_hosted_budget(const HostedBudget& budget) {
  const CheckRules& rules = budget.rules;
  proto::Budget message;
  message.set_max_loss(rules.max_loss);
  message.set_signature(write_signature(rules.signature));
  for (const ResultPart& part : rules.parts) write_result_part(part, *message.add_parts());
  if (rules.threshold) {
    message.set_score(rules.threshold->score);
    message.set_margin(rules.threshold->margin);
  }
  message.set_can_follow(rules.can_follow);
  message.set_steers_video(rules.steers_video);
  // A plan beyond the protocol's limits becomes one that the reader refuses.
  if (std::vector<std::byte> plan; wire::encode(budget.exact, plan))
    message.set_exact(reinterpret_cast<const char*>(plan.data()), plan.size());
  for (const std::string& option : budget.orders.following) message.add_following()->set_option(option);
  message.set_fit(budget.orders.fit);
  message.set_sample(budget.orders.sample);
  return message.SerializeAsString();
}

Result<HostedBudget> parse_hosted_budget(const std::string& bytes) {
  proto::Budget message;
  if (!message.ParseFromString(bytes) || message.following_size() > kBudgetOptionsMax) return invalid_budget("damaged bytes");
  auto exact = wire::decode<wire::StartStream>(std::as_bytes(std::span(message.exact())), 0);
  if (!exact) return invalid_budget("an invalid plan: " + exact.error().message);
  HostedBudget budget{.orders = {.fit = message.fit(), .sample = message.sample()}, .exact = std::move(*exact)};
  TIDELINE_TRY(budget.rules, read_check_rules(message, budget.exact.outputs.size()));
  for (const auto& following : message.following()) budget.orders.following.insert(following.option());
  return budget;
}

std::vector<std::byte> write_check_report(const CheckReport& report) {
  proto::SourceCounts message;
  proto::SourceCounts::Checks& checks = *message.mutable_checks();
  checks.set_fit(report.fit);
  for (const MeasuredAgreement& measured : report.measured) write_agreement(measured, *checks.add_measured());
  for (const MeasuredAgreement& breach : report.breaches) write_agreement(breach, *checks.add_breaches());
  const std::string text = message.SerializeAsString();
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}

std::optional<CheckReport> read_check_report(std::span<const std::byte> bytes) {
  proto::SourceCounts message;
  if (bytes.empty() || !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || !message.has_checks())
    return std::nullopt;
  const proto::SourceCounts::Checks& checks = message.checks();
  if (std::max(checks.measured_size(), checks.breaches_size()) > kBudgetOptionsMax) return std::nullopt;
  CheckReport report{.fit = checks.fit()};
  for (const auto& measured : checks.measured()) report.measured.push_back(read_agreement(measured));
  for (const auto& breach : checks.breaches()) report.breaches.push_back(read_agreement(breach));
  return report;
}

}  // namespace tideline
