#include "plan_overview.h"

#include <algorithm>
#include <cstdlib>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/quantities.h"
#include "core/report/table.h"
#include "planning/choose/lossy_options.h"
#include "planning/plan/image_cuts.h"
#include "planning/planner/exits.h"
#include "planning/profile/variant_profiles.h"

namespace tideline::app {
namespace {

constexpr int kAssumedWorkers = 4;
constexpr Millis kAssumedRoundTrip{20};

struct OverviewRow {
  std::string name;
  Values values;
  bool is_chosen = false;
  bool is_exact = true;
  std::string ruled_out;
  std::string lossy_option = {};  // its option_name()
};

std::string option_name(const PlanAnswer& answer, const Plan& plan) {
  const auto image = std::ranges::find_if(plan.codecs, is_image_codec);
  const PlanSegment& last = plan.segments.back();
  Candidate named{.plan = plan};
  name_plan(answer, named);
  if (plan.exit || plan.segments.size() > 2) return named.where;
  const std::string where = plan.segments.size() == 1    ? "everything on " + last.node
                            : image != plan.codecs.end() ? fmt::format("resize, {} to {}", *image, last.node)
                                                         : fmt::format("blocks 0-{} on {}, the rest on {}", last.first_block - 1,
                                                                       plan.segments.front().node, last.node);
  return plan.variant.empty() ? where : fmt::format("{}: {}", plan.variant, where);
}

// Of one model file: everything on each node, the best lossless plan on several nodes and cut of the network, and each image
// codec towards each other node.
Result<std::vector<Plan>> plans_of_file(const PlanAnswer& answer, const Profile& file, bool with_images,
                                        const CancelToken& cancel) {
  PlanRequest request{.cost = answer.inputs.cost(answer.cluster), .cancel = cancel};
  for (const Profile*& profile : request.cost.profiles)
    if ((profile = variant_profile(*profile, file.variant)) == nullptr) return std::vector<Plan>();
  if (const auto kept = answer.question.keep_on_source)
    request.question.keep_on_source = file.variant.empty() ? *kept : kept_of_variant(answer.profile(), file, *kept);
  TIDELINE_TRY(std::vector<Candidate> plain, candidates(request));
  TIDELINE_TRY(const std::vector<Candidate> cuts, cut_candidates(request));
  plain.insert(plain.end(), cuts.begin(), cuts.end());
  std::vector<Plan> plans;
  for (const Candidate& candidate : plain) {
    if (!candidate.ruled_out.empty()) continue;
    plans.push_back(candidate.plan);
    const std::uint32_t hops = candidate.plan.segments.front().at;
    if (!with_images || candidate.kind != Candidate::Kind::kNative || hops == 0) continue;
    for (const CodecProfile& codec : file.codecs) {
      if (!is_image_codec(codec.name)) continue;
      Plan& plan = plans.emplace_back(candidate.plan);
      resize_on_source(plan);
      plan.codecs.assign(plan.route.size() - 1, "raw");
      std::fill_n(plan.codecs.begin(), hops, codec.name);
    }
  }
  return plans;
}

// The chosen plan, then the others by latency.
Result<std::vector<OverviewRow>> overview_rows(const PlanAnswer& answer, bool with_images, const CancelToken& cancel) {
  const auto is_exact = [](const Plan& plan) { return plan.variant.empty() && !plan.exit && lossy_codecs(plan).empty(); };
  std::vector<OverviewRow> rows{{answer.plan.tiling ? answer.where : option_name(answer, answer.plan), answer.values, true,
                                 is_exact(answer.plan), "", tideline::option_name(answer.plan)}};
  std::vector<const Profile*> files{&answer.profile()};
  for (const Profile& variant : answer.profile().variants) files.push_back(&variant);
  for (const Profile* file : files) {
    TIDELINE_TRY(const std::vector<Plan> plans, plans_of_file(answer, *file, with_images, cancel));
    for (const Plan& plan : plans) {
      TIDELINE_TRY(const Estimate estimated, estimate(answer.inputs.cost(answer.cluster), plan));
      const Values values = values_of(estimated);
      const bool is_possible = estimated.infeasible.empty() && std::ranges::all_of(kObjectives, [&](Objective objective) {
                                 const auto limit = answer.question.limits.of(objective);
                                 return !limit || keeps(objective, values.limited(objective), *limit);
                               });
      if (std::string name = option_name(answer, plan); std::ranges::count(rows, name, &OverviewRow::name) == 0)
        rows.push_back(
            {std::move(name), values, false, is_exact(plan), is_possible ? "" : "breaks a limit", tideline::option_name(plan)});
    }
  }
  std::ranges::stable_sort(rows.begin() + 1, rows.end(), {}, [](const OverviewRow& row) { return row.values.latency_ms; });
  return rows;
}

double frames_per_s(const Values& values) { return 1e3 / std::max(values.period_ms, 1e-6); }

void print_overview_verdict(const PlanAnswer& answer, const std::vector<OverviewRow>& rows) {
  const auto say = [](std::string_view title, const OverviewRow& row) {
    fmt::print("{}: {} ({}, {:.1f} frames/s).\n", title, row.name, format_millis(Millis(row.values.latency_ms)),
               frames_per_s(row.values));
  };
  say("Best", rows.front());
  const auto exact = std::ranges::find_if(rows, [](const OverviewRow& row) { return row.is_exact && row.ruled_out.empty(); });
  if (exact != rows.end() && !exact->is_chosen) say("Fastest exact option", *exact);
  if (const std::string bandwidth = best_split_bandwidth_text(answer); !bandwidth.empty()) {
    const Candidate& split = *best_split_of(answer);
    const bool has_variants = !answer.profile().variants.empty();
    say(has_variants ? "The best split of the same model file" : "The best split",
        {option_name(answer, split.plan), split.values, false, false, ""});
    fmt::print("{}{}\n", bandwidth, has_variants ? " Splits of the other files are in the table." : "");
  }
  fmt::print("\n");
}

// Nothing if the model has no score margin.
std::optional<double> strict_agreement(const OverviewRow& row, const LossyOptions* lossy) {
  if (lossy == nullptr) return std::nullopt;
  const auto found =
      std::ranges::find(lossy->options, row.lossy_option, [](const LossyOption& each) { return tideline::option_name(each); });
  return found == lossy->options.end() ? std::nullopt : found->strict;
}

void print_following(const LossyOptions& lossy) {
  std::string lines;
  for (const FollowingOption& each : lossy.following)
    if (each.is_within_budget)
      lines += fmt::format("{} will run the model on {:.0f} % of the frames, at {:.1f} % agreement{}.\n",
                           following_name(each.option), 100 * each.run_share, 100 * each.agreement,
                           each.strict ? fmt::format(" (strictly {:.1f} %)", 100 * *each.strict) : "");
  if (!lines.empty()) fmt::print("\n{}", lines);
}

nlohmann::ordered_json following_json(const LossyOptions& lossy) {
  auto json = nlohmann::ordered_json::array();
  for (const FollowingOption& each : lossy.following)
    json.push_back({{"option", following_name(each.option)},
                    {"used", each.is_within_budget},
                    {"run_share", each.run_share},
                    {"agreement", each.agreement},
                    {"strict_agreement", each.strict.value_or(each.agreement)}});
  return json;
}

void print_rejected(const LossyOptions& lossy) {
  std::vector<std::string> rejected;
  for (const LossyOption& option : lossy.options) {
    if (option.is_within_budget) continue;
    const std::string codec = is_image_codec(option.codec) ? option.codec + " " : "";
    rejected.push_back(fmt::format("{}{}{}({:.1f} %{})", option.variant, option.variant.empty() ? "" : " ", codec,
                                   100 * option.agreement, option.failed_class.empty() ? "" : "; " + option.failed_class));
  }
  if (!rejected.empty()) fmt::print("\nNot safely within the budget: {}\n", fmt::join(rejected, ", "));
}

Result<double> parse_gateway_slowdown(std::string_view word) {
  const std::string text(word);
  char* end = nullptr;
  const double value = std::strtod(text.c_str(), &end);
  if (*end == '\0' && value >= 1 && value <= 1e6) return value;
  return Error{ErrorCode::kInvalidArgument, "expected a factor from 1 to 1000000, such as 8"};
}

}  // namespace

Cluster TwoMachines::cluster() const {
  Cluster two{.nodes = {{.name = "gateway", .tier = Tier::kEdge, .host = "127.0.0.1", .port = 7411, .workers = kAssumedWorkers},
                        {.name = "server", .tier = Tier::kCloud, .host = "127.0.0.1", .port = 7412, .workers = kAssumedWorkers}}};
  two.nodes.front().slowdown = slowdown.value_or(1);
  Link& link = two.links.emplace_back();
  link.to = static_cast<NodeId>(1);
  link.bytes_per_s = link.back_bytes_per_s = bytes_per_s.value_or(0);
  link.rtt = rtt.value_or(kAssumedRoundTrip);
  return two;
}

void add_two_machine_options(CLI::App& command, TwoMachines& machines) {
  const auto add = [&](const char* flag, const char* type, auto& target, auto parse, const char* help) {
    const auto read = [flag, &target, parse](const std::string& text) {
      const auto value = parse(text);
      if (!value) CLI::refuse(flag, value.error().message);
      target = *value;
    };
    command.add_option_function<std::string>(flag, read, help)->type_name(type);
  };
  add("--bandwidth", "RATE", machines.bytes_per_s, parse_bandwidth_bytes_per_s,
      "Instead of --cluster: plan for a gateway and a server of four cores each, with this link between them, such as 2Mbit/s");
  add("--slowdown", "N", machines.slowdown, parse_gateway_slowdown,
      "With --bandwidth: the gateway is N times slower than this machine, which stands for the server (default: 1)");
  add("--rtt", "DURATION", machines.rtt, parse_latency, "With --bandwidth: the link's round-trip time (default: 20ms)");
}

Status print_overview(const Context& context, const PlanAnswer& answer, const LossyOptions* lossy) {
  TIDELINE_TRY(const std::vector<OverviewRow> rows, overview_rows(answer, lossy != nullptr, context.interrupted));
  report::Table table({{"", "mark", report::Table::kLeft},
                       {"option", "option", report::Table::kLeft},
                       {"latency", "latency_ms"},
                       {"frames/s", "frames_per_s"},
                       {"upload", "upload_bytes"},
                       {"agreement", "agreement"},
                       {"", "not_possible", report::Table::kLeft}});
  auto document = nlohmann::ordered_json::parse(plan_json(answer));
  for (const OverviewRow& row : rows) {
    const auto& [name, values, is_chosen, is_exact, ruled_out, lossy_option] = row;
    // Only --max-loss measures it.
    const bool is_known = is_exact || lossy != nullptr;
    const double agreement = 1 - (answer.profile().accuracy - values.accuracy);
    const std::optional<double> strict = strict_agreement(row, lossy);
    const std::string measured =
        fmt::format("{:.1f} %{}", 100 * agreement, strict ? fmt::format(" (strictly {:.1f} %)", 100 * *strict) : "");
    using Field = report::Table::Cell;
    table.add({std::string(is_chosen ? "*" : " "),
               name,
               {format_millis(Millis(values.latency_ms)), values.latency_ms},
               {fmt::format("{:.1f}", frames_per_s(values)), frames_per_s(values)},
               {format_bytes(static_cast<Bytes>(values.upload_bytes)), values.upload_bytes},
               is_known ? Field(is_exact ? "exact" : measured, agreement) : Field(std::string("?"), std::string()),
               ruled_out});
    document["options"].push_back(
        {{"option", name},
         {"chosen", is_chosen},
         {"latency_ms", values.latency_ms},
         {"frames_per_s", frames_per_s(values)},
         {"upload_bytes", values.upload_bytes},
         {"agreement", is_known ? nlohmann::ordered_json(agreement) : nlohmann::ordered_json()},
         {"possible", ruled_out.empty()},
         {"strict_agreement", is_known ? nlohmann::ordered_json(strict.value_or(agreement)) : nlohmann::ordered_json()}});
  }
  if (lossy != nullptr) document["following"] = following_json(*lossy);
  if (context.output == Output::kJson) {
    fmt::print("{}\n", document.dump(2));
    return {};
  }
  if (is_prose(context)) print_overview_verdict(answer, rows);
  print_table(context, table);
  if (!is_prose(context) || lossy == nullptr) return {};
  print_following(*lossy);
  print_rejected(*lossy);
  return {};
}

}  // namespace tideline::app
