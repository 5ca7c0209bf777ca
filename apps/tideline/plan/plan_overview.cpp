#include "plan_overview.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/quantities.h"
#include "core/report/table.h"
#include "options/model_options.h"
#include "plan_print.h"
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
  Plan plan = {};
  bool is_tie = false;
  bool is_recoded = false;  // Its frames become JPEG files, whose effect nothing has measured.
};

bool is_exact_plan(const Plan& plan) { return plan.variant.empty() && !plan.exit && lossy_codecs(plan).empty(); }

// As JSON and CSV have it.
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

// The chosen plan, then the others by latency. Rows that differ only in a tensor codec have one name: `keeps_all` keeps them.
Result<std::vector<OverviewRow>> overview_rows(const PlanAnswer& answer, bool with_images, bool keeps_all,
                                               const CancelToken& cancel) {
  std::vector<OverviewRow> rows{{answer.plan.tiling ? answer.where : option_name(answer, answer.plan), answer.values, true,
                                 is_exact_plan(answer.plan), "", tideline::option_name(answer.plan), answer.plan}};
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
      if (std::string name = option_name(answer, plan); keeps_all || std::ranges::count(rows, name, &OverviewRow::name) == 0)
        rows.push_back({std::move(name), values, false, is_exact_plan(plan), is_possible ? "" : "breaks a limit",
                        tideline::option_name(plan), plan});
    }
  }
  std::ranges::stable_sort(rows.begin() + 1, rows.end(), {}, [](const OverviewRow& row) { return row.values.latency_ms; });
  return rows;
}

// The chosen plan, then the allowed options by the objective, then the forbidden ones.
Result<std::vector<OverviewRow>> rows_for_people(const PlanAnswer& answer, bool has_budget, const CancelToken& cancel) {
  std::vector<Candidate> options{static_cast<const Candidate&>(answer)};
  options.front().is_chosen = true;
  if (answer.best_cuts) options.emplace_back(*answer.best_cuts).is_chosen = false;
  options.insert(options.end(), answer.candidates.begin(), answer.candidates.end());
  // The candidates have their best codecs, and so may lack the exact plans.
  if (has_budget || answer.question.tolerance) {
    TIDELINE_TRY(const std::vector<OverviewRow> others, overview_rows(answer, has_budget, true, cancel));
    for (const OverviewRow& row : others) options.push_back({.plan = row.plan, .values = row.values, .ruled_out = row.ruled_out});
  }
  std::vector<OverviewRow> rows;
  for (const Candidate& one : options) {
    if (!is_worth_listing(answer, one) || (!one.ruled_out.empty() && has_budget && !is_exact_plan(one.plan))) continue;
    if (std::string label = label_of(answer, one); std::ranges::count(rows, label, &OverviewRow::name) == 0)
      rows.push_back({std::move(label), one.values, rows.empty(), is_exact_plan(one.plan),
                      one.ruled_out.empty() ? "" : "not possible: " + one.ruled_out, tideline::option_name(one.plan), one.plan,
                      one.is_tie});
  }
  std::ranges::stable_sort(rows.begin() + 1, rows.end(), {}, [&](const OverviewRow& row) {
    return std::pair(!row.ruled_out.empty(), cost_of(answer.question.objective, row.values));
  });
  return rows;
}

// In front if it is chosen, and otherwise last.
void add_cascade(const PlanAnswer& answer, const LossyOptions* lossy, std::vector<OverviewRow>& rows) {
  if (!answer.cascade || lossy == nullptr || !lossy->first_stage) return;
  const CascadePlan& cascade = *answer.cascade;
  const std::string name = fmt::format("{} on {}, then {:.0f} %: {}", lossy->first_stage->variant,
                                       answer.cluster.nodes[static_cast<std::size_t>(answer.cluster.source)].name,
                                       100 * lossy->first_stage->passed, option_name(answer, cascade.second.plan));
  if (cascade.is_chosen) rows.front().is_chosen = false;
  rows.insert(cascade.is_chosen ? rows.begin() : rows.end(), {.name = name,
                                                              .values = cascade.values,
                                                              .is_chosen = cascade.is_chosen,
                                                              .is_exact = false,
                                                              .ruled_out = "",
                                                              .plan = cascade.second.plan});
}

void mark_recoded_video(std::vector<OverviewRow>& rows) {
  for (OverviewRow& row : rows)
    if (row.is_exact && (row.plan.tiling || row.plan.segments.front().at > 0)) {
      row.is_exact = false;
      row.is_recoded = true;
    }
}

void print_overview_verdict(const PlanAnswer& answer, const std::vector<OverviewRow>& rows, bool is_manual) {
  print_headline(is_manual ? "Plan" : "Best", rows.front().name, rows.front().values);
  const bool is_cascade = answer.cascade && answer.cascade->is_chosen;
  fmt::print("{}\n", is_cascade ? fmt::format("A cascade is best. An input that is passed on takes {}.",
                                              format_millis(Millis(answer.cascade->values.limited(Objective::kLatency))))
                                : verdict_of(answer));
  const auto exact = std::ranges::find_if(rows, [](const OverviewRow& row) { return row.is_exact && row.ruled_out.empty(); });
  if (exact != rows.end() && !exact->is_chosen) print_headline("Best exact option", exact->name, exact->values);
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

// Only --max-loss measures it for a plan that is not exact.
std::optional<double> agreement_of(const PlanAnswer& answer, const OverviewRow& row, const LossyOptions* lossy) {
  if (row.is_recoded || (!row.is_exact && lossy == nullptr)) return std::nullopt;
  return 1 - (answer.profile().accuracy - row.values.accuracy);
}

report::Table::Cell agreement_cell(const PlanAnswer& answer, const OverviewRow& row, const LossyOptions* lossy) {
  if (row.is_recoded) return {"? (JPEG)", std::string()};
  const std::optional<double> agreement = agreement_of(answer, row, lossy), strict = strict_agreement(row, lossy);
  if (!agreement) {
    const bool has_error =
        row.plan.variant.empty() && !row.plan.exit && !row.plan.tiling && std::isfinite(row.values.output_error);
    return {has_error ? fmt::format("error {:.2g}", row.values.output_error) : "?", std::string()};
  }
  if (row.is_exact) return {"exact", *agreement};
  return {fmt::format("{:.1f} %{}", 100 * *agreement, strict ? fmt::format(" (strictly {:.1f} %)", 100 * *strict) : ""),
          *agreement};
}

// `more`: further columns.
report::Table overview_table(const PlanAnswer& answer, const std::vector<OverviewRow>& rows, const LossyOptions* lossy,
                             const std::vector<Objective>& more) {
  std::vector<report::Table::Column> columns{{"", "mark", report::Table::kLeft},
                                             {"option", "option", report::Table::kLeft},
                                             {"latency", "latency_ms"},
                                             {"frames/s", "frames_per_s"},
                                             {"upload", "upload_bytes"}};
  for (const Objective quantity : more) columns.push_back({std::string(to_string(quantity)), std::string(key_of(quantity))});
  columns.insert(columns.end(), {{"agreement", "agreement"}, {"", "not_possible", report::Table::kLeft}});
  report::Table table(std::move(columns));
  for (const OverviewRow& row : rows) {
    const Values& values = row.values;
    const char* const tie = row.is_tie ? "=" : " ";
    std::vector<report::Table::Cell> cells{row.is_chosen ? "*" : tie,
                                           row.name,
                                           {format_millis(Millis(values.latency_ms)), values.latency_ms},
                                           {fmt::format("{:.1f}", frames_per_s(values)), frames_per_s(values)},
                                           {format_bytes(static_cast<Bytes>(values.upload_bytes)), values.upload_bytes}};
    for (const Objective quantity : more) cells.emplace_back(format_value(quantity, values.of(quantity)));
    cells.push_back(agreement_cell(answer, row, lossy));
    cells.emplace_back(row.ruled_out);
    table.add(std::move(cells));
  }
  return table;
}

// "upload" counts both directions, which misleads where nearly all of it comes back.
void note_large_result(const Context& context, const PlanAnswer& answer, const std::vector<OverviewRow>& rows) {
  constexpr double kResultShareMin = 0.8;
  if (answer.inputs.profiles.empty() || answer.inputs.result_to != ResultTo::kSource) return;
  const Bytes result = answer.inputs.profiles.front()->cuts.back().bytes;
  const auto is_mostly_result = [bytes = static_cast<double>(result)](const OverviewRow& row) {
    return row.is_exact && row.values.upload_bytes > bytes && bytes >= kResultShareMin * row.values.upload_bytes;
  };
  if (std::ranges::any_of(rows, is_mostly_result))
    print_note(context,
               fmt::format("`upload` counts both directions, and the result that comes back has {}", format_bytes(result)));
}

nlohmann::ordered_json overview_json(const PlanAnswer& answer, const std::vector<OverviewRow>& rows, const LossyOptions* lossy) {
  auto document = nlohmann::ordered_json::parse(plan_json(answer));
  const nlohmann::ordered_json unknown;
  for (const OverviewRow& row : rows) {
    const std::optional<double> agreement = agreement_of(answer, row, lossy);
    document["options"].push_back(
        {{"option", row.name},
         {"chosen", row.is_chosen},
         {"latency_ms", row.values.latency_ms},
         {"frames_per_s", frames_per_s(row.values)},
         {"upload_bytes", row.values.upload_bytes},
         {"agreement", agreement ? nlohmann::ordered_json(*agreement) : unknown},
         {"possible", row.ruled_out.empty()},
         {"strict_agreement", agreement ? nlohmann::ordered_json(strict_agreement(row, lossy).value_or(*agreement)) : unknown}});
  }
  if (lossy != nullptr) document["following"] = following_json(*lossy);
  if (answer.cascade && lossy != nullptr && lossy->first_stage)
    document["cascade"] = {{"first_stage", lossy->first_stage->variant},
                           {"chosen", answer.cascade->is_chosen},
                           {"passed", lossy->first_stage->passed},
                           {"longest_ms", answer.cascade->values.limited(Objective::kLatency)}};
  return document;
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

Status print_overview(const Context& context, const PlanAnswer& answer, const PlanChoice& choice, bool recodes_video) {
  const LossyOptions* const lossy = choice.lossy.get();
  if (!is_prose(context)) {
    TIDELINE_TRY(std::vector<OverviewRow> rows, overview_rows(answer, lossy != nullptr, false, context.interrupted));
    add_cascade(answer, lossy, rows);
    if (recodes_video) mark_recoded_video(rows);
    if (is_csv(context))
      print_table(context, overview_table(answer, rows, lossy, {}));
    else
      fmt::print("{}\n", overview_json(answer, rows, lossy).dump(2));
    return {};
  }
  TIDELINE_TRY(std::vector<OverviewRow> rows, rows_for_people(answer, lossy != nullptr, context.interrupted));
  add_cascade(answer, lossy, rows);
  if (recodes_video) mark_recoded_video(rows);
  const bool has_tiles = choice.tiles != "auto" && choice.tiles != "off";
  print_overview_verdict(answer, rows, choice.is_fixed() || has_tiles || !choice.codecs.empty());
  std::vector<Objective> more = shown_quantities(answer);
  std::erase_if(more,
                [&](Objective one) { return one != Objective::kEnergy && (one != Objective::kAccuracy || lossy != nullptr); });
  print_table(context, overview_table(answer, rows, lossy, more));
  note_large_result(context, answer, rows);
  if (lossy != nullptr) {
    print_following(*lossy);
    print_rejected(*lossy);
  }
  print_plan_details(context, answer);
  return {};
}

}  // namespace tideline::app
