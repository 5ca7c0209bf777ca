#include "planning/choose/choose.h"
#include "planning/choose/cascade_choice.h"
#include "planning/choose/second_split.h"

#include <algorithm>
#include <charconv>
#include <iterator>

#include <fmt/format.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/codec/codec.h"
#include "core/codec/entropy_coded.h"
#include "core/codec/video.h"
#include "models/load/block_names.h"
#include "models/load/measured_weights.h"
#include "models/load/raw_inputs.h"
#include "models/load/sample_picture.h"
#include "models/load/variants.h"
#include "planning/choose/choose_again.h"
#include "planning/choose/codec_errors.h"
#include "planning/choose/exit_curve.h"
#include "planning/choose/layer_text.h"
#include "planning/choose/leakage_limit.h"
#include "planning/choose/lossy_options.h"
#include "planning/choose/manual_codecs.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/node_caches.h"
#include "planning/choose/op_cuts.h"
#include "planning/choose/plan_speeds.h"
#include "planning/choose/saved_plan.h"
#include "planning/choose/source_node.h"
#include "planning/choose/source_policy.h"
#include "planning/choose/tiled_choice.h"
#include "planning/plan/program.h"
#include "planning/plan/tiling.h"
#include "planning/planner/ties.h"
#include "planning/profile/input_codec.h"
#include "planning/profile/network_blocks.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
namespace {

// --cuts counts the file's nodes. If that gives work to a node out of reach, such as another gateway, it counts from the source.
void skip_unreached_nodes(const Cluster& cluster, Plan& plan) {
  const std::vector<bool> reached = reached_from_source(cluster);
  const auto position = [&](const PlanSegment& segment) { return node_index(cluster, segment.node); };
  if (std::ranges::all_of(plan.segments, [&](const PlanSegment& segment) -> bool { return reached[position(segment)]; })) return;
  std::vector<std::size_t> order{static_cast<std::size_t>(cluster.source)};
  for (std::size_t node = 0; node < reached.size(); ++node)
    if (reached[node] && node != order.front()) order.push_back(node);
  if (position(plan.segments.back()) >= order.size()) return;
  for (PlanSegment& segment : plan.segments) segment.node = cluster.nodes[order[position(segment)]].name;
}

// The plan of --cuts. A node whose range is empty passes on.
Result<Plan> plan_by_hand(const std::vector<std::string>& cuts, const LoadedModel& loaded, const Chain& chain,
                          const Cluster& cluster) {
  if (cuts.size() >= cluster.nodes.size())
    return Error{ErrorCode::kInvalidArgument, fmt::format("--cuts: {} cuts need {} nodes, the cluster has {}", cuts.size(),
                                                          cuts.size() + 1, cluster.nodes.size())};
  const std::uint32_t count = chain.block_count();
  Plan plan{.planner = "hand", .model_sha256 = loaded.model.sha256(), .chain_sha256 = chain.sha256};
  if (chain.exit) plan.exit = chain.exit->output;
  std::uint32_t next = 0;
  for (std::size_t i = 0; i <= cuts.size(); ++i) {
    const auto cut = i < cuts.size() ? blocks_before_cut(loaded.model.graph(), chain, cuts[i]) : Result<std::uint32_t>(count);
    if (!cut) return with_context(cut.error(), "--cuts");
    const std::uint32_t end = *cut;
    if (end < next || end > count)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("--cuts: {} is out of order or above the {} blocks of the model{}", printable(cuts[i]), count,
                      end > count ? "; block numbers depend on --cut-width, so give the name of the layer before the cut" : "")};
    if (end > next) plan.segments.push_back({.node = cluster.nodes[i].name, .first_block = next, .last_block = end - 1});
    next = end;
  }
  skip_unreached_nodes(cluster, plan);
  return plan;
}

// The hops that carry a bottleneck's code get the codec that it was made for. REQUIRES: the plan has its route.
void put_range_codec(const Chain& chain, Plan& plan) {
  const auto is_code = [](const TensorSpec& tensor) { return tensor.name.starts_with(kEntropyCodedTensor); };
  for (std::size_t i = 1; i < plan.segments.size(); ++i) {
    if (std::ranges::none_of(chain.cuts[plan.segments[i].first_block].tensors, is_code)) continue;
    plan.codecs.resize(plan.route.size() - 1, "raw");
    for (std::uint32_t hop = plan.segments[i - 1].at; hop < plan.segments[i].at; ++hop) plan.codecs[hop] = kRangeCodec;
  }
}

void note_unknown_shares(PlanInputs& inputs) {
  const std::vector<GateProfile>& gates = inputs.by_node[0]->gates;
  if (gates.empty() || std::any_of(gates.begin(), gates.end(), [](const GateProfile& gate) { return gate.share > 0; })) return;
  inputs.notes.emplace_back(
      "the plan assumes that no request exits early: add the `share` from `tideline evaluate --exits` to the gates of "
      "model.yaml");
}

// The plan that was given, if any.
Result<std::optional<PlanFile>> given_plan(const PlanChoice& choice, const LoadedModel& loaded, const Cluster& cluster) {
  if (!choice.cuts.empty()) {
    TIDELINE_TRY(const Chain* chain, chain_to(loaded, choice.exit));
    TIDELINE_TRY(Plan plan, plan_by_hand(choice.cuts, loaded, *chain, cluster));
    TIDELINE_TRY(plan.result_to, result_to_in(cluster, choice.result_to.empty() ? cluster.result_to : choice.result_to));
    return std::optional(PlanFile{std::move(plan)});
  }
  if (choice.plan.empty()) return std::optional<PlanFile>();
  if (!choice.exit.empty())
    return Error{ErrorCode::kInvalidArgument, "--exit cannot be combined with a plan file, which already names its exit"};
  TIDELINE_TRY(PlanFile file, read_saved_plan(choice.plan));
  return std::optional(std::move(file));
}

// A codec of the plan that a node's profile says nothing of.
std::optional<std::string> unmeasured_codec(const Plan& plan, const PlanInputs& inputs) {
  for (const std::string& codec : plan.codecs)
    for (const Profile* profile : inputs.by_node)
      if (codec != "raw" && codec_profile(*profile, codec) == nullptr) return codec;
  return std::nullopt;
}

// Of a plan that was given, or changed by hand.
Status estimate_given(PlanAnswer& answer) {
  const auto codec = unmeasured_codec(answer.plan, answer.inputs);
  answer.is_predicted = !codec;
  if (codec) {
    answer.inputs.notes.push_back(
        names_scaled_video(*codec)
            ? "no prediction: the size of video depends on the scene; --max-loss measures it"
            : fmt::format("no prediction: a profile has no data for codec {0}; `tideline profile --codecs {0}` measures it",
                          *codec));
    return {};
  }
  TIDELINE_TRY(answer.estimate, estimate(answer.inputs.cost(answer.cluster), answer.plan));
  answer.values = values_of(answer.estimate);
  return {};
}

// From here on `loaded`, and the profiles if there are any, are of the plan's exit and cuts.
Status end_and_cut(const Plan& plan, LoadedModel& loaded, PlanInputs& inputs) {
  if (plan.exit) {
    TIDELINE_CHECK_OK(leave_by(loaded, *plan.exit));
    TIDELINE_CHECK_OK(inputs.leave_by(*plan.exit));
  }
  return plan.inner_cuts.empty() ? Status() : cut_as(plan.inner_cuts, loaded, inputs);
}

// The least accuracy of the variants that the planner may choose; nothing: it may choose none.
std::optional<double> least_variant_accuracy(const PlanChoice& choice) {
  const bool is_of_one_file = choice.split || choice.planner == "min-cut" || !choice.exit.empty() || !choice.cuts.empty();
  if (is_of_one_file || !choice.plan.empty()) return std::nullopt;
  const Question& question = choice.question;
  if (const auto limit = question.limits.of(Objective::kAccuracy)) return limit;
  // A trade-off runs nothing, and shows the accuracy of each plan.
  return !question.pareto.empty() && question.asks_for(Objective::kAccuracy) ? std::optional(0.0) : std::nullopt;
}

// Loads the variants that may run, and returns their least accuracy.
Result<std::optional<double>> load_usable_variants(const PlanChoice& choice, const std::optional<Plan>& given,
                                                   const ModelArguments& arguments, LoadedModel& loaded, const Control& control) {
  std::optional<double> least = least_variant_accuracy(choice);
  const auto named = std::ranges::find(loaded.variants, given ? given->variant : "", &LoadedVariant::name);
  if (named != loaded.variants.end()) least = named->accuracy;
  if (least) TIDELINE_CHECK_OK(load_variants(loaded, arguments, *least, control));
  if (given) TIDELINE_CHECK_OK(variant_of(loaded, given->variant));
  return least;
}

// Whether the figures of model.yaml that the choice relies on are of these weights. A budget measures its own accuracies.
Status check_config_figures(const PlanChoice& choice, const ModelArguments& model, const Sha256& in_use, bool has_noise) {
  const bool needs_accuracy = choice.question.may_lose_accuracy() && !choice.max_loss;
  if (!has_noise && !needs_accuracy) return {};
  return check_measured_weights(model.config, has_noise ? "noise" : "accuracy", in_use, model.model);
}

// Pictures may then travel in the codec "video" too.
Status add_video(Bytes bytes, PlanInputs& inputs) {
  if (inputs.by_node[0]->blocks.front().name != to_string(InputStep::kDecode))
    return Error{ErrorCode::kInvalidArgument,
                 "--video: the model does not take images; give it a --config with an input section"};
  for (const auto& profile : inputs.profiles) add_input_codec(*profile, std::string(name_of(kVideo)), bytes);
  inputs.notes.push_back("only fleets send `video` (docs/formats/fleet.md); `tideline run` sends individual images");
  return {};
}

// Whether no node computes again after a later one.
bool runs_forwards(const Plan& plan) { return beside(Question(), plan).no_return; }

// The rows that `plan` prints. If the best plan on several nodes qualifies as a split, it is the best split too.
Result<std::vector<Candidate>> candidates_with_splits(const PlanRequest& request) {
  TIDELINE_TRY(std::vector<Candidate> list, candidates(request));
  TIDELINE_TRY(std::vector<Candidate> cuts, cut_candidates(request));
  for (Candidate& cut : cuts) {
    const auto same = std::ranges::find_if(list, [&](const Candidate& other) {
      return other.kind == Candidate::Kind::kSplit && other.plan.exit == cut.plan.exit &&
             other.plan.variant == cut.plan.variant && cuts_network(cut, other.plan) && runs_forwards(other.plan);
    });
    if (same == list.end()) {
      list.push_back(std::move(cut));
      continue;
    }
    same->kind = cut.kind;
    same->source_block = cut.source_block;
    same->remote_block = cut.remote_block;
  }
  return list;
}

// The row "the best split". Where the network cannot be split, any plan on several nodes.
Result<PlanResult> split_network(const PlanRequest& request) {
  const Profile& profile = *request.cost.profiles[0];
  TIDELINE_TRY(std::vector<Candidate> rows, candidates_with_splits(request));
  for (Candidate& row : rows)
    if (row.kind == Candidate::Kind::kCut && row.plan.exit == profile.exit && row.estimate.infeasible.empty())
      return PlanResult{std::move(row.plan), std::move(row.estimate), {.considered = rows.size()}, row.values};
  if (request.cost.cluster->nodes.size() == 1)
    return Error{ErrorCode::kInfeasible, "a split needs two nodes: give a --cluster that has them, or --bandwidth"};
  if (profile.blocks.size() == 1 && request.question.keep_on_source.value_or(0) == 0)
    return Error{ErrorCode::kInfeasible,
                 "the model is one block, so it has no split: allow cuts of several tensors with a larger --cut-width"};
  return plan_best_split(request);
}

// The planner's own plan where that is a split; otherwise the best split of those that it looks at, as another finds it.
Result<PlanResult> split_by(const PlanRequest& request, const std::string& planner) {
  if (planner == "auto") return split_network(request);
  TIDELINE_TRY(PlanResult own, run_planner(request, planner));
  if (own.plan.segments.size() > 1 && runs_forwards(own.plan)) return own;
  PlanRequest of_splits = request;
  if (planner == "aaiot") of_splits.walks = Walks::kUpOnly;
  TIDELINE_TRY(PlanResult split, split_network(of_splits));
  split.stats.note = fmt::format("not splitting is best: {} fell back to {}", planner, split.plan.planner);
  split.plan.planner = planner;
  return split;
}

// The least latency of the plans that take as many frames as the stream has, or the most frames where none does.
Result<PlanResult> keep_up(const PlanRequest& request, PlanResult fastest, double rate_per_s, PlanInputs& inputs) {
  const double period_ms = 1e3 / rate_per_s;
  if (keeps(Objective::kPeriod, fastest.values.period_ms, period_ms)) return fastest;
  PlanRequest of_stream = request;
  // Alternating between nodes balances them on paper, but each request then queues at every crossing.
  of_stream.question.no_return = true;
  std::optional<double>& limit = of_stream.question.limits.by[static_cast<std::size_t>(Objective::kPeriod)];
  limit = period_ms;
  auto result = run_planner(of_stream, "auto");
  const bool is_too_much = !result && result.error().code == ErrorCode::kInfeasible;
  if (is_too_much) {
    limit.reset();
    of_stream.question.objective = Objective::kPeriod;
    of_stream.question.prefers_full_model = false;
    result = run_planner(of_stream, "auto");
  }
  if (!result || !(result->values.period_ms < fastest.values.period_ms)) return fastest;
  inputs.notes.push_back(fmt::format(
      "planned for {:g} frames per second: this plan handles {:.3g}, the lowest-latency plan {:.3g}{}", rate_per_s,
      1e3 / result->values.period_ms, 1e3 / fastest.values.period_ms, is_too_much ? "; no plan reaches that rate" : ""));
  inputs.cut_notes.push_back(inputs.notes.back());
  return result;
}

void take(PlanResult result, PlanAnswer& answer) {
  answer.plan = std::move(result.plan);
  answer.estimate = std::move(result.estimate);
  answer.values = result.values;
  answer.stats = std::move(result.stats);
  answer.is_predicted = true;
}

// The plan, those of a trade-off, or why there is none.
Status plan_into(PlanAnswer& answer, const PlanChoice& choice, std::optional<Plan> given, LoadedModel* loaded,
                 const CancelToken& cancel) {
  answer.max_loss = choice.max_loss;
  if (given) {
    answer.plan = std::move(*given);
    return estimate_given(answer);
  }
  prefer_edge_cache(choice.split ? "" : choice.planner, answer, cancel);
  const PlanRequest request = answer.request(cancel);
  const auto no_plan = [&](const Error& error) -> Status {
    // Of planners that look at some plans only, others may keep the limits.
    const bool is_exact = choice.planner != "native" && choice.planner != "edgent" && !choice.split;
    if (error.code != ErrorCode::kInfeasible || !is_exact) return error;
    TIDELINE_TRY(answer.why_not, why_not(request));
    return answer.why_not.empty() ? Status(error) : Status();
  };
  if (!answer.question.pareto.empty()) {
    auto front = plan_front(request);
    if (!front) return no_plan(front.error());
    for (PlanResult& one : *front) {
      answer.front.push_back({.plan = std::move(one.plan), .estimate = std::move(one.estimate), .values = one.values});
      name_plan(answer, answer.front.back());
    }
    answer.stats = std::move(front->front().stats);
    return {};
  }
  auto result = choice.split                  ? split_by(request, choice.planner)
                : choice.planner == "min-cut" ? plan_by_ops(request, *loaded, answer.inputs)
                                              : run_planner(request, choice.planner);
  if (!result) return no_plan(result.error());
  // The limit that allows variants must not keep them from being chosen for the rate.
  const bool may_add_period =
      answer.profile().variants.empty() ? !answer.question.limits.any() : !answer.question.limits.of(Objective::kPeriod);
  const bool wants_least_latency = answer.question.objective == Objective::kLatency && may_add_period;
  if (choice.rate_per_s > 0 && choice.planner == "auto" && !choice.split && wants_least_latency) {
    TIDELINE_TRY(result, keep_up(request, std::move(*result), choice.rate_per_s, answer.inputs));
  }
  take(std::move(*result), answer);
  // With forced tiles the codec is theirs.
  if (choice.codecs.empty() || parse_tile_grid(choice.tiles)) return {};
  TIDELINE_CHECK_OK(put_codecs(choice.codecs, answer.profile(), answer.plan));
  return estimate_given(answer);
}

// A plan file's tiling with the rest of the choice.
Status check_given_tiling(const Plan& plan, const TilesMode& tiles, const LoadedModel& loaded, const Cluster& cluster) {
  if (tiles.is_off)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the plan file has {}: leave out --tiles off", describe(*plan.tiling))};
  TIDELINE_TRY(const Chain* chain, chain_to(loaded, plan.exit.value_or("")));
  return check_tiled_plan(plan, cluster, shape_of(*chain));
}

bool is_same_plan(const Plan& chosen, const Candidate& candidate) {
  if (candidate.kind == Candidate::Kind::kRoute && candidate.plan.route != chosen.route) return false;
  return candidate.plan.exit == chosen.exit && candidate.plan.variant == chosen.variant &&
         candidate.plan.segments == chosen.segments && candidate.plan.codecs == chosen.codecs;
}

Result<std::vector<Candidate>> read_given_plans(const std::vector<std::string>& files, const PlanRequest& request) {
  std::vector<Candidate> list;
  for (const std::string& file : files) {
    const auto candidate = [&]() -> Result<Candidate> {
      TIDELINE_TRY(PlanFile saved, read_saved_plan(file));
      // Nothing runs, so its limits do not matter.
      if (const Profile& profile = *request.cost.profiles[0];
          saved.scope && saved.plan.variant.empty() && saved.scope->structure_sha256 == profile.structure_sha256)
        saved.plan.chain_sha256 = profile.chain_sha256;
      return given_candidate(request, saved.plan);
    }();
    if (!candidate) return with_context(candidate.error(), fmt::format("--compare {}", printable(file, 200)));
    list.push_back(*candidate);
  }
  return list;
}

// What there is beside the plan. `idle`: the cluster without the loads.
Status look_beside(PlanAnswer& answer, const PlanChoice& choice, const Cluster& idle, const CancelToken& cancel) {
  name_plan(answer, answer);
  const PlanRequest request = answer.request(cancel);
  const PlanResult chosen{answer.plan, answer.estimate, answer.stats, answer.values};
  const auto marked = [&](std::vector<Candidate>& list) -> Status {
    TIDELINE_CHECK_OK(mark_ties(request, chosen, list));
    for (Candidate& candidate : list) {
      name_plan(answer, candidate);
      candidate.is_chosen = is_same_plan(answer.plan, candidate);
      candidate.is_tie = candidate.is_tie && !candidate.is_chosen;
    }
    return {};
  };
  PlanRequest others = request;
  others.question = beside(request.question, answer.plan);
  if (choice.with_candidates) {
    TIDELINE_TRY(answer.candidates, candidates_with_splits(others));
  }
  if (choice.with_routes) {
    TIDELINE_TRY(std::vector<Candidate> routes, route_candidates(others));
    std::move(routes.begin(), routes.end(), std::back_inserter(answer.candidates));
  }
  TIDELINE_CHECK_OK(marked(answer.candidates));
  for (Candidate& candidate : answer.candidates)
    if (is_second_split(answer, candidate)) candidate.where = "best " + candidate.where;
  const bool is_best = !choice.is_fixed() && choice.codecs.empty() && choice.exit.empty();
  if (choice.with_changes && is_best) {
    PlanRequest of_idle = request;
    of_idle.cost.cluster = &idle;
    TIDELINE_TRY(answer.what_if, would_win(of_idle, choice.loads, chosen, answer.candidates));
  }
  if (choice.with_pairs) {
    TIDELINE_TRY(answer.pairs, best_pairs(request));
    TIDELINE_CHECK_OK(marked(answer.pairs));
  }
  std::copy_if(answer.inputs.hosts_now.begin(), answer.inputs.hosts_now.end(), std::back_inserter(answer.slower),
               [](const HostFactor& host) { return host.is_notable && host.factor > 1; });
  if (!answer.slower.empty()) {
    auto correction = correct(request, answer.slower, answer.plan);
    if (!correction && correction.error().code != ErrorCode::kInfeasible) return correction.error();
    answer.none_keeps_limits = !correction;
    if (correction) answer.correction = std::move(*correction);
  }
  answer.given_files = choice.compare;
  TIDELINE_TRY(answer.given, read_given_plans(choice.compare, request));
  for (Candidate& one : answer.given) name_plan(answer, one);
  return {};
}

}  // namespace

std::vector<std::string> lossy_codecs(const Plan& plan) {
  std::vector<std::string> names;
  for (const std::string& name : plan.codecs)
    if (const auto codec = find_hop_codec(name);
        codec && codec->is_lossy() && !is_of_camera(*codec) && std::find(names.begin(), names.end(), name) == names.end())
      names.push_back(name);
  return names;
}

Status keep_blocks(const std::string& text, std::span<const std::string> names, Question& question) {
  if (text.empty()) return {};
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const bool is_number = error == std::errc{} && end == text.data() + text.size();
  if (is_number && number > names.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--keep-on-source: {} blocks cannot stay on the source, there are {}", number, names.size())};
  const auto found = text == "input" ? names.begin() : std::find(names.begin(), names.end(), text);
  const std::vector<std::string_view> known(names.begin(), names.end());
  if (!is_number && found == names.end())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--keep-on-source: expected a number, `input` or a block's name, and no block is named '{}'{}",
                             printable(text), instead_of(text, known))};
  question.keep_on_source = is_number ? number : static_cast<std::uint32_t>(found - names.begin()) + 1;
  return {};
}

namespace {

// Re-planning asks the same question, so it keeps these blocks too.
void keep_noise_on_source(PlanAnswer& answer) {
  const Profile& profile = answer.profile();
  if (profile.noise_cut == 0) return;
  answer.question.keep_on_source = std::max(answer.question.keep_on_source.value_or(0), profile.noise_cut);
  answer.inputs.notes.push_back(fmt::format("block {} adds noise, so it and the blocks before it stay on the source: {}",
                                            profile.noise_cut - 1, printable(profile.noise, 400)));
}

// Before there are profiles, which say how many blocks a name or a limit keeps.
bool keeps_input(const PlanChoice& choice) {
  if (choice.question.limits.leakage.value_or(1) < 1) return true;
  if (choice.keep_on_source.empty()) return choice.question.keep_on_source.value_or(0) > 0;
  return choice.keep_on_source.find_first_not_of('0') != std::string::npos;
}

// Raises a number above 0 so that only features leave. A profile does not name the tensors of its cuts, so this needs the model.
Status keep_inputs_on_source(ModelArguments model, const LoadedModel* loaded, const Control& control, PlanAnswer& answer) {
  const std::uint32_t asked = answer.question.keep_on_source.value_or(0);
  const Profile& profile = answer.profile();
  if (asked == 0 || asked >= profile.blocks.size()) return {};
  std::optional<LoadedModel> own;
  if (loaded == nullptr && !model.model.empty() && model.model != "-" && model.config != "-") {
    model.known_chains = {profile.chain_sha256, profile.structure_sha256};
    auto read = load_camera_model(model, control);
    TIDELINE_CHECK_OK(control.check());
    if (read && read->chain.block_count() == profile.blocks.size()) loaded = &own.emplace(std::move(*read));
  }
  std::uint32_t kept = network_blocks(profile).first + 1;
  if (loaded != nullptr) {
    TIDELINE_TRY(kept, first_feature_cut(loaded->model, loaded->chain, model));
  }
  answer.question.keep_on_source = std::max(asked, kept);
  if (kept > asked)
    answer.inputs.notes.push_back(fmt::format("the layers through {} stay on the source: an earlier cut would send the input",
                                              printable(profile.blocks[kept - 1].name)));
  if (kept < profile.blocks.size() && profile.noise_cut == 0 && answer.question.limits.leakage.value_or(1) >= 1)
    answer.inputs.notes.emplace_back(
        "an early cut can be inverted to recover the input; --limit leakage chooses the cut by what `tideline privacy` recovers");
  if (loaded == nullptr)
    answer.inputs.notes.emplace_back(
        "a profile does not show whether an input passes the kept blocks: give the MODEL with its --config and --input to check");
  return {};
}

}  // namespace

Result<PlanAnswer> prepare_plan(const PlanChoice& choice, const PlanInputArguments& arguments, const LoadedModel* loaded,
                                Cluster& cluster, const Control& control) {
  PlanAnswer answer;
  answer.question = choice.question;
  TIDELINE_TRY(const ResultTo result_to, result_to_in(cluster, choice.result_to.empty() ? cluster.result_to : choice.result_to));
  PlanInputArguments restricted = arguments;
  if (keeps_input(choice)) TIDELINE_CHECK_OK(check_source_is_meant(cluster));
  const bool chooses_codecs = choice.question.tolerance > 0.0 && !choice.is_given() && choice.codecs.empty();
  if (chooses_codecs) restricted.codecs.insert(restricted.codecs.end(), measured_codecs().begin(), measured_codecs().end());
  TIDELINE_TRY(answer.inputs, load_plan_inputs(cluster, restricted, loaded, control));
  const bool has_noise = answer.profile().noise_cut > 0;
  TIDELINE_CHECK_OK(check_config_figures(choice, arguments.model, answer.profile().model_sha256, has_noise));
  if (has_noise) TIDELINE_CHECK_OK(check_source_is_meant(cluster));
  answer.inputs.result_to = result_to;
  // Early answers come to the source: `run` takes no gates with another place.
  if (result_to != ResultTo::kSource)
    for (const auto& profile : answer.inputs.profiles) profile->gates.clear();
  if (choice.counts_energy) use_measured_power(cluster, answer.inputs);
  if (choice.lossy)
    for (const auto& profile : answer.inputs.profiles) use_lossy_options(*choice.lossy, *profile);
  if (choice.sends_pixels)
    for (const auto& profile : answer.inputs.profiles) count_input_as_pixels(*profile);
  if (choice.video_bytes > 0) TIDELINE_CHECK_OK(add_video(choice.video_bytes, answer.inputs));
  use_core_speeds(choice, cluster, answer.inputs);
  answer.cluster = with_loads(cluster, choice.loads);
  std::vector<std::string> blocks;
  for (const BlockProfile& block : answer.profile().blocks) blocks.push_back(block.name);
  TIDELINE_CHECK_OK(keep_blocks(choice.keep_on_source, blocks, answer.question));
  TIDELINE_CHECK_OK(apply_leakage_limit(arguments, choice.exit, answer.inputs, answer.question));
  TIDELINE_CHECK_OK(keep_inputs_on_source(arguments.model, loaded, control, answer));
  keep_noise_on_source(answer);
  if (!chooses_codecs) return answer;
  if (std::ranges::any_of(answer.inputs.by_node, [](const Profile* profile) { return profile->codecs.empty(); }))
    answer.inputs.notes.emplace_back(
        "a profile has no codecs for --tolerance to choose from: measure them with `tideline profile`");
  else if (loaded != nullptr)
    TIDELINE_CHECK_OK(measure_needed_errors(*loaded, answer, control));
  return answer;
}

Result<PlanAnswer> choose_again(const PlanChoice& choice, const PlanAnswer& previous, LoadedModel& loaded, const Cluster& cluster,
                                const CancelToken& cancel) {
  PlanAnswer answer;
  answer.question = previous.question;
  answer.question.limits.by = choice.question.limits.by;
  answer.cluster = with_loads(cluster, choice.loads);
  answer.inputs.input_name = previous.inputs.input_name;
  answer.inputs.result_to = previous.inputs.result_to;
  for (const Profile* known : previous.inputs.by_node) {
    Profile& profile = *answer.inputs.profiles.emplace_back(std::make_unique<Profile>(*known));
    profile.variants.clear();
    for (const LoadedVariant& variant : loaded.variants)
      if (const Profile* const own = variant_profile(*known, variant.name))
        set_variant_profile(profile, variant.name, variant.accuracy, *own);
    use_lossy_options(*choice.lossy, profile);
    if (choice.sends_pixels) count_input_as_pixels(profile);
    answer.inputs.by_node.push_back(&profile);
  }
  TIDELINE_CHECK_OK(plan_into(answer, choice, std::nullopt, &loaded, cancel));
  consider_cascade(choice, answer, cancel);
  if (answer.why_not.empty()) name_plan(answer, answer);
  return answer;
}

Result<PlanAnswer> choose_plan(const PlanChoice& choice, const PlanInputArguments& arguments, LoadedModel* loaded,
                               Cluster& cluster, const Control& control) {
  TIDELINE_TRY(const TilesMode tiles, tiles_mode_of(choice));
  std::optional<Plan> given;
  PlanChoice wanted = choice;
  PlanInputArguments measured = arguments;
  measured.variants_from = least_variant_accuracy(choice);
  if (loaded != nullptr) {
    if (loaded->chain.noise) TIDELINE_CHECK_OK(check_source_is_meant(cluster));
    TIDELINE_TRY(const std::optional<PlanFile> file, given_plan(choice, *loaded, cluster));
    if (file) given = file->plan;
    TIDELINE_TRY(measured.variants_from, load_usable_variants(choice, given, arguments.model, *loaded, control));
    if (file) {
      TIDELINE_TRY(given, plan_for_model(*file, *loaded, arguments.model));
    }
  }
  if (given) {
    TIDELINE_TRY(given, complete_plan(*given, cluster));
    if (choice.result_to.empty()) wanted.result_to = given->result_to.place;
    TIDELINE_TRY(const ResultTo result_to, result_to_in(cluster, wanted.result_to));
    TIDELINE_TRY(given, deliver_to(std::move(*given), cluster, result_to));
    if (!choice.cuts.empty()) {
      TIDELINE_TRY(const Chain* chain, chain_to(*loaded, choice.exit));
      put_range_codec(*chain, *given);
    }
    TIDELINE_CHECK_OK(put_codecs(choice.codecs, *given));
    if (given->tiling) TIDELINE_CHECK_OK(check_given_tiling(*given, tiles, *loaded, cluster));
  }
  PlanAnswer answer;
  // With a plan in hand nothing needs to be measured; without profiles there is then nothing to predict from.
  if (given && arguments.profiles.empty() && !choice.measures_given) {
    TIDELINE_CHECK_OK(check_config_figures(choice, arguments.model, loaded->chain.model_sha256, loaded->chain.noise.has_value()));
    answer.inputs.result_to = given->result_to;
    if (!loaded->variants.empty() && given->variant.empty())
      answer.inputs.notes.emplace_back("the variants of model.yaml are not used: the given placement is of the full model");
    TIDELINE_CHECK_OK(end_and_cut(*given, *loaded, answer.inputs));
    answer.plan = std::move(*given);
    return answer;
  }
  std::ranges::remove_copy_if(choice.codecs, std::back_inserter(measured.codecs), names_scaled_video);
  TIDELINE_TRY(answer, prepare_plan(wanted, measured, loaded, cluster, control));
  if (given && given->tiling) {
    TIDELINE_CHECK_OK(end_and_cut(*given, *loaded, answer.inputs));
    answer.plan = std::move(*given);
    predict_given_tiling(*loaded, answer);
    return answer;
  }
  const auto accuracy = answer.question.limits.of(Objective::kAccuracy);
  std::optional<ExitCurve> curve;
  // A model with a budget has no exits, and is planned again without its files.
  if (accuracy && !given && choice.exit.empty() && !choice.max_loss) {
    TIDELINE_TRY(curve, curve_of(arguments.model, answer.profile().model_sha256));
  }
  if (curve)
    TIDELINE_CHECK_OK(choose_threshold(*curve, *accuracy, loaded, answer.inputs));
  else
    note_unknown_shares(answer.inputs);
  if (given || !choice.exit.empty())
    TIDELINE_CHECK_OK(end_and_cut(given ? *given : Plan{.exit = choice.exit}, *loaded, answer.inputs));
  // An exit may end before the kept blocks do.
  if (auto& kept = answer.question.keep_on_source; kept && answer.profile().exit)
    kept = std::min(*kept, static_cast<std::uint32_t>(answer.profile().blocks.size()));
  // Adaptation trades no exits, so its first plan must not take one either.
  if (choice.question.prefers_full_model)
    for (const auto& profile : answer.inputs.profiles) profile->exits.clear();
  const Status planned = plan_into(answer, choice, std::move(given), loaded, control.cancel);
  if (!planned && planned.error().code != ErrorCode::kInfeasible) return planned.error();
  if (planned) consider_cascade(choice, answer, control.cancel);
  if (planned && answer.why_not.empty()) {
    if (!answer.is_predicted || !answer.front.empty()) return answer;
    TIDELINE_CHECK_OK(look_beside(answer, choice, cluster, control.cancel));
    // With accuracy as the objective, `run --deadline` chooses the exit of each request.
    if (loaded != nullptr && answer.plan.exit && answer.question.objective != Objective::kAccuracy)
      TIDELINE_CHECK_OK(leave_by(*loaded, *answer.plan.exit));
  }
  TIDELINE_CHECK_OK(consider_tiles(tiles, choice, planned, arguments.model, loaded, control, answer));
  return answer;
}

}  // namespace tideline
