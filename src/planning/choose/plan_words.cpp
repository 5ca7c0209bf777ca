// PlanAnswer in words.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "planning/choose/layer_text.h"
#include "planning/choose/placement_text.h"
#include "planning/choose/plan_answer.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
namespace {

using Kind = Candidate::Kind;

std::string variant_words(const Plan& plan) { return plan.variant.empty() ? "" : fmt::format(" (variant {})", plan.variant); }

// In which codec the move from there is.
std::string in_codec(const Plan& plan, std::uint32_t at) {
  return plan.codecs.empty() || plan.codecs[at] == "raw" ? "" : " in " + plan.codecs[at];
}

// "everything on server", "the network on server"; empty for a split.
std::string unsplit_words(const PlanAnswer& answer, const Plan& plan) {
  if (plan.segments.size() == 1) return "everything on " + plan.segments[0].node;
  const std::string node = answer.is_of_table() ? "" : network_node(answer.profile_of(plan), plan);
  return node.empty() ? "" : "the network on " + node;
}

// Beside the best split, the best plan on several nodes is mentioned only if it wins.
bool is_unlisted(const PlanAnswer& answer, const Candidate& candidate) {
  return !answer.is_of_table() && candidate.kind == Kind::kSplit;
}

std::string name_in_verdict(const PlanAnswer& answer, const Candidate& candidate) {
  return is_unlisted(answer, candidate) ? label_of(answer, candidate) : candidate.name;
}

// Those that are as good as the answer: "everything on b", or "everything on b (235 ms)" where people see another number.
struct Tied {
  std::string names;
  bool is_about = false;  // some differ, by less than the measured error
};
Tied tied_with(const PlanAnswer& answer) {
  const Objective objective = answer.question.objective;
  const std::string ours = format_value(objective, answer.values.of(objective));
  Tied tied;
  std::vector<std::string> names;
  for (const Candidate& candidate : answer.candidates) {
    if (candidate.kind == Kind::kRoute || !candidate.is_tie || is_unlisted(answer, candidate)) continue;
    const std::string theirs = format_value(objective, candidate.values.of(objective));
    names.push_back(candidate.name + (theirs == ours ? "" : fmt::format(" ({})", theirs)));
    tied.is_about = tied.is_about || theirs != ours;
  }
  tied.names = fmt::format("{}", fmt::join(names, " and "));
  return tied;
}

// The best one that is possible, of those that `is_meant`; null when there is none.
template <typename Pred>
const Candidate* best_of(const PlanAnswer& answer, Pred is_meant) {
  const Candidate* best = nullptr;
  const auto cost = [&](const Candidate& one) { return cost_of(answer.question.objective, one.values); };
  for (const Candidate& candidate : answer.candidates)
    if (is_meant(candidate) && candidate.ruled_out.empty() && (best == nullptr || cost(candidate) < cost(*best)))
      best = &candidate;
  return best;
}
const Candidate* best_of(const PlanAnswer& answer, Kind kind) {
  return best_of(answer, [kind](const Candidate& candidate) { return candidate.kind == kind; });
}

// The best candidate where the answer is worse: a plan that was placed by hand, or by a planner that does not look at all of
// them.
const Candidate* better_than_chosen(const PlanAnswer& answer) {
  const Objective objective = answer.question.objective;
  return best_of(answer, [&](const Candidate& one) {
    const bool is_fall_back = answer.question.prefers_full_model && one.plan.variant != answer.plan.variant;
    return !one.is_chosen && !one.is_tie && !is_fall_back && cost_of(objective, one.values) < cost_of(objective, answer.values);
  });
}

// Of a model, when more than latency counts.
std::string verdict_within(const PlanAnswer& answer) {
  const std::string_view objective = to_string(answer.question.objective);
  const std::string within =
      answer.question.limits.any() || answer.question.keep_on_source || answer.question.tolerance ? " within the limits" : "";
  std::string text;
  if (const Candidate* better = better_than_chosen(answer))
    text = fmt::format("Not the best plan: {} has a better {}{}.", name_in_verdict(answer, *better), objective, within);
  else if (unsplit_words(answer, answer.plan).empty())
    text = fmt::format("Split: this plan has the best {}{}.", objective, within);
  else
    text = fmt::format("Do not split: {} has the best {}{}.", unsplit_words(answer, answer.plan), objective, within);
  if (const auto block = answer.question.edge_block())
    text += fmt::format("\nOnly plans with block {} on an edge node count, so that devices share the cache there.", *block);
  if (const Tied tied = tied_with(answer); !tied.names.empty())
    text += fmt::format("\n{} as good: {}.", tied.is_about ? "About" : "Just", tied.names);
  if (answer.plan.exit)
    text += fmt::format("\nRequests take the early exit {}: accuracy {:.3g}, against {:.3g} for the whole model.",
                        *answer.plan.exit, answer.estimate.accuracy, answer.profile().accuracy);
  if (!answer.plan.variant.empty() && answer.max_loss)
    text += fmt::format("\nRequests run the variant {}, for which the sample confirms an agreement of at least {:.4g} %.",
                        answer.plan.variant, 100 * (1 - *answer.max_loss));
  else if (!answer.plan.variant.empty())
    text += fmt::format("\nRequests run the variant {}: accuracy {:.4g}, against {:.4g} for the full model.", answer.plan.variant,
                        answer.estimate.accuracy, answer.profile().accuracy);
  return text;
}

std::string tiled_verdict(const PlanAnswer& answer) {
  const char* const divided = answer.plan.tiling->neurons ? "layers" : "image";
  if (!answer.best_cuts) return fmt::format("Divide the {}: {}.", divided, answer.where);
  const Objective objective = answer.question.objective;
  const double gain = answer.best_cuts->values.of(objective) - answer.values.of(objective);
  if (gain < 0)
    return fmt::format("Not the best plan: {} would be {} faster.", label_of(answer, *answer.best_cuts),
                       format_value(objective, -gain));
  return fmt::format("Divide the {}: {} are {} faster than the best plan without them ({}).", divided, answer.where,
                     format_value(objective, gain), label_of(answer, *answer.best_cuts));
}

// Of a link, of a node, of a limit.
int group_of(const Parameter& parameter) {
  switch (parameter.kind) {
    case Parameter::Kind::kBandwidth:
    case Parameter::Kind::kRtt: return 0;
    case Parameter::Kind::kSlowdown:
    case Parameter::Kind::kLoad: return 1;
    case Parameter::Kind::kLimit: return 2;
  }
  return 0;
}

// Two different ones at most: "a link of 34 Mbit/s instead of 20 Mbit/s from camera to gateway, or server 2.1 times as slow".
std::string in_a_sentence(const std::vector<WouldWin>& changes) {
  const int first = group_of(changes[0].parameter);
  const auto other = std::find_if(changes.begin(), changes.end(),
                                  [first](const WouldWin& change) { return group_of(change.parameter) != first; });
  return changes[0].text + (other == changes.end() ? "" : ", or with " + other->text);
}

bool is_of_bandwidth(const WouldWin& change) { return change.parameter.kind == Parameter::Kind::kBandwidth; }

// The bandwidth comes first, because it decides whether a split pays.
std::string changes_for_cut(std::vector<WouldWin> changes, bool is_complete) {
  std::ranges::stable_partition(changes, is_of_bandwidth);
  return in_a_sentence(changes) + (is_complete && !is_of_bandwidth(changes[0]) ? ", but not with another bandwidth alone" : "");
}

// The chosen plan in another form, or one that lacks memory.
bool is_no_rival(const PlanAnswer& answer, const Candidate& candidate) {
  const bool is_split = answer.splits() && (candidate.kind == Kind::kSplit ||
                                            (candidate.kind == Kind::kCut && cuts_network(candidate, answer.plan)));
  const bool is_native = candidate.kind == Kind::kNative && !answer.splits() && !(answer.is_of_table() && answer.plan.exit) &&
                         candidate.plan.segments[0].node == answer.plan.segments[0].node;
  const bool is_same_model = candidate.plan.variant == answer.plan.variant;
  return candidate.is_chosen || (is_same_model && (is_split || is_native)) || !candidate.estimate.infeasible.empty();
}

}  // namespace

Profile PlanAnswer::profile_of(const Plan& of) const {
  if (of.exit)
    if (auto there = at_exit(profile(), *of.exit)) return std::move(*there);
  return variant_or_own(profile(), of.variant);
}

std::string by_way_of(const Cluster& cluster, const Plan& plan) {
  if (is_chain(cluster)) return "";
  std::vector<std::string> names;
  for (std::uint32_t at = 1; at < plan.segments.back().at; ++at) {
    const auto computes = [&](const PlanSegment& segment) { return segment.node == plan.route[at]; };
    if (plan.route[at] == plan.route[0] || std::any_of(plan.segments.begin(), plan.segments.end(), computes)) continue;
    if (std::find(names.begin(), names.end(), plan.route[at]) == names.end()) names.push_back(plan.route[at]);
  }
  return names.empty() ? "" : fmt::format(" via {}", fmt::join(names, ", "));
}

std::string placement_text(const Cluster& cluster, const Plan& plan) {
  std::string text = plan.segments.size() == 1 ? "everything on " + plan.segments[0].node : "split";
  for (std::size_t i = 0; i < plan.segments.size() && plan.segments.size() > 1; ++i) {
    const PlanSegment& segment = plan.segments[i];
    text += fmt::format("{} {} {}-{}", i == 0 ? "" : " |", segment.node, segment.first_block, segment.last_block);
  }
  return text + by_way_of(cluster, plan) + (plan.exit ? fmt::format(" up to exit {}", *plan.exit) : "") + variant_words(plan);
}

std::string codecs_text(const Plan& plan) {
  std::vector<std::string> codecs;
  for (const std::string& codec : plan.codecs)
    if (codec != "raw" && std::ranges::count(codecs, codec) == 0) codecs.push_back(codec);
  return fmt::format("{}{}", codecs.empty() ? "" : " in ", fmt::join(codecs, " and "));
}

std::string route_text(const Cluster& cluster, const Plan& plan) { return placement_text(cluster, plan) + codecs_text(plan); }

void name_plan(const PlanAnswer& answer, Candidate& candidate) {
  const Plan& plan = candidate.plan;
  const Profile profile = answer.profile_of(plan);
  if (candidate.kind == Kind::kRoute)
    candidate.name = fmt::format("the route {}", fmt::join(candidate.via, " > "));
  else if (candidate.kind == Kind::kNative)
    candidate.name = "everything on " + plan.segments[0].node;
  else
    candidate.name = candidate.kind == Kind::kCut ? "the best split" : "the best plan on several nodes";
  candidate.name += variant_words(plan);
  // Along the route: the input, what crosses a cut, and the answer where another node than the source wants it.
  std::vector<std::string> sent;
  if (plan.segments.front().at > 0)
    sent.push_back(fmt::format("{} ({}){}", answer.inputs.input_name, format_bytes(profile.cuts[0].bytes), in_codec(plan, 0)));
  for (std::size_t i = 0; i + 1 < plan.segments.size(); ++i) {
    const PlanSegment& segment = plan.segments[i];
    sent.push_back(fmt::format("{} after {}{}", format_bytes(profile.cuts[segment.last_block + 1].bytes),
                               profile.blocks[segment.last_block].name, in_codec(plan, segment.at)));
  }
  const PlanSegment& last = plan.segments.back();
  if (plan.result_to.is_node() && plan.result_to.place != last.node)
    sent.push_back(fmt::format("the result ({}){}", format_bytes(profile.cuts.back().bytes), in_codec(plan, last.at)));
  candidate.where = placement_text(answer.cluster, plan);
  candidate.sends = sent.empty() ? "sends nothing" : fmt::format("sends {}", fmt::join(sent, ", "));
}

std::string description_of(const Candidate& candidate) {
  return candidate.sends.empty() ? candidate.where : candidate.where + ": " + candidate.sends;
}

std::string label_of(const PlanAnswer& answer, const Candidate& candidate) {
  if (answer.is_of_table()) return description_of(candidate);
  return plan_label(answer.cluster, answer.profile_of(candidate.plan), candidate.plan);
}

std::vector<std::string> energy_of(const PlanAnswer& answer) {
  return answer.is_of_table() ? energy_of(answer.table) : energy_of(answer.cluster);
}

bool asks_more(const PlanAnswer& answer) {
  const Question& question = answer.question;
  return question.objective != Objective::kLatency || question.limits.any() || question.keep_on_source || question.tolerance ||
         question.shared_cut;
}

std::vector<Objective> shown_quantities(const PlanAnswer& answer) {
  std::vector<Objective> list;
  if (!energy_of(answer).empty()) list.push_back(Objective::kEnergy);
  list.push_back(Objective::kPeriod);
  list.push_back(Objective::kUpload);
  const bool may_differ = answer.is_of_table() ? !answer.table.exits.empty() || !answer.table.codecs.empty()
                                               : answer.question.asks_for(Objective::kAccuracy);
  if (may_differ) list.push_back(Objective::kAccuracy);
  return list;
}

std::string verdict_of(const PlanAnswer& answer) {
  if (answer.plan.tiling) return tiled_verdict(answer);
  const bool is_of_walks = answer.is_of_table() && !answer.is_placement;  // of any quantity, in the same words
  if (!answer.is_of_table() && asks_more(answer)) return verdict_within(answer);
  const Objective objective = answer.question.objective;
  const auto difference = [&](const Candidate& other) {
    return format_value(objective, std::abs(other.values.of(objective) - answer.values.of(objective)));
  };
  const Tied tied = tied_with(answer);
  const std::string as_good = tied.names + (is_of_walks     ? " would be as good"
                                            : tied.is_about ? " would take about as long (within the measurement noise)"
                                                            : " would take as long");
  const Candidate* better = is_of_walks ? nullptr : better_than_chosen(answer);
  if (better != nullptr)
    return fmt::format("Not the best plan: {} would be {} faster.", name_in_verdict(answer, *better), difference(*better));
  if (const std::string unsplit = unsplit_words(answer, answer.plan); !unsplit.empty()) {
    const std::string place = unsplit + (answer.plan.exit && is_of_walks ? fmt::format(" (exit {})", *answer.plan.exit) : "");
    std::string text = tied.names.empty() ? fmt::format("Do not split: {} is best.", place)
                                          : fmt::format("Do not split: {} is as {} as any other plan; {}.", place,
                                                        is_of_walks ? "good" : "fast", as_good);
    const Candidate* split = best_of(answer, answer.is_of_table() ? Kind::kSplit : Kind::kCut);
    if (split != nullptr && !split->is_tie)
      text += fmt::format(" The best split would {} {} {}.", is_of_walks ? "be" : "take", difference(*split),
                          is_of_walks ? "worse" : "longer");
    return text;
  }
  const Candidate* native = best_of(answer, Kind::kNative);
  if (native == nullptr)
    return fmt::format("Split: no {} can run everything{}.", is_of_walks ? "device" : "node",
                       answer.question.limits.any() ? " within the limits" : "");
  if (native->is_tie) return fmt::format("Splitting is optional: {}.", as_good);
  return fmt::format("Split: {} {} than {}.", difference(*native), is_of_walks ? "better" : "faster", native->name);
}

std::string leaving_text(const Estimate& estimate) {
  if (!estimate.to_the_end) return "";
  std::vector<std::string> parts;
  for (const GateEstimate& gate : estimate.gates)
    parts.push_back(fmt::format("{:.3g} % exit at {} ({}) after {}", 100 * gate.share, printable(gate.exit), gate.node,
                                format_millis(gate.latency)));
  return fmt::format("{}; the others take {}", fmt::join(parts, ", "), format_millis(Millis{estimate.to_the_end->latency_ms()}));
}

std::vector<std::string> changes_of(const PlanAnswer& answer) {
  std::vector<std::string> lines;
  if (!answer.what_if) return lines;
  for (std::size_t i = 0; i < answer.candidates.size(); ++i) {
    const Candidate& candidate = answer.candidates[i];
    const bool is_other_file = !candidate.plan.variant.empty() && candidate.plan.variant != answer.plan.variant;
    const bool is_idle_bottleneck = candidate.plan.variant.starts_with("bottleneck") && candidate.kind == Kind::kNative;
    if (is_no_rival(answer, candidate) || is_unlisted(answer, candidate) || is_other_file || is_idle_bottleneck) continue;
    // A plan that divides the network between later nodes is a split too, so "the best split" would seem to mean it.
    const bool is_second_split =
        candidate.kind == Kind::kCut && !answer.is_of_table() && unsplit_words(answer, answer.plan).empty();
    const std::string name = is_second_split ? "a split that starts on " + candidate.plan.segments[0].node : candidate.name;
    if (const std::vector<WouldWin>& changes = answer.what_if->changes[i]; !changes.empty())
      lines.push_back(fmt::format(
          "{} would win with {}", name,
          candidate.kind == Kind::kCut ? changes_for_cut(changes, answer.what_if->is_complete) : in_a_sentence(changes)));
    else if (answer.what_if->is_complete &&
             (answer.is_of_table() ? candidate.kind != Kind::kRoute : candidate.kind == Kind::kCut))
      lines.push_back(fmt::format("{}: no change of one link, node or limit would make it win", name));
  }
  if (!answer.what_if->is_complete)
    lines.emplace_back("the search was cut short; `tideline sweep --vary` explores one parameter fully");
  return lines;
}

const Candidate* best_split_of(const PlanAnswer& answer) {
  const auto found = std::ranges::find_if(answer.candidates, [&](const Candidate& one) {
    return one.kind == Kind::kCut && one.plan.exit == answer.plan.exit && one.plan.variant == answer.plan.variant;
  });
  return found == answer.candidates.end() ? nullptr : &*found;
}

std::vector<std::string> compared_lines(const PlanAnswer& answer) {
  const Objective objective = answer.question.objective;
  const double ours = answer.values.of(objective);
  std::vector<std::string> lines;
  for (std::size_t i = 0; i < answer.given.size(); ++i) {
    const Candidate& one = answer.given[i];
    const double own = one.values.of(objective);
    const std::string difference = format_value(objective, own) == format_value(objective, ours)
                                       ? "as good as the chosen plan"
                                       : fmt::format("{} {} than the chosen plan", format_value(objective, std::abs(own - ours)),
                                                     own > ours ? "more" : "less");
    const std::string where = label_of(answer, one);
    lines.push_back(fmt::format("{}: {} {}, {}{}{}", printable(answer.given_files[i], 200), to_string(objective),
                                format_value(objective, own), difference, where.empty() ? "" : fmt::format(" ({})", where),
                                one.ruled_out.empty() ? "" : "; not possible: " + one.ruled_out));
  }
  return lines;
}

std::string tiles_text(const PlanAnswer& answer) {
  if (!answer.tiles || answer.plan.tiling) return "";
  const TileOffer& offer = *answer.tiles;
  const std::string sooner =
      answer.why_not.empty() ? format_millis(Millis(answer.values.latency_ms) - offer.latency) + " less than this plan" : "";
  const std::string how =
      offer.neurons ? "Divided by neurons" : fmt::format("In {}x{} tiles", offer.grid.rows, offer.grid.columns);
  return fmt::format("{} on {} it would take about {}{}, with {} of memory each: {}", how, fmt::join(offer.nodes, ", "),
                     format_millis(offer.latency), sooner.empty() ? "" : ", " + sooner, format_bytes(offer.bytes_each),
                     command_of(offer));
}

std::string slower_text(const PlanAnswer& answer) {
  if (answer.slower.empty()) return "";
  if (answer.plan.tiling)
    return fmt::format("This host is now {:.2g} times slower than in its profile.", answer.slower[0].factor);
  return fmt::format("This host is now {:.2g} times slower than in its profile; {}.", answer.slower[0].factor,
                     answer.correction          ? describe(*answer.correction)
                     : answer.none_keeps_limits ? "with these times no plan meets the limits"
                                                : "the best plan is the same");
}

}  // namespace tideline
