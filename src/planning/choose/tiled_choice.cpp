#include "planning/choose/tiled_choice.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include <fmt/format.h>

#include "core/base/energy.h"
#include "core/base/text.h"
#include "core/platform/own_address.h"
#include "planning/choose/divided_cost.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "planning/plan/tiling.h"

namespace tideline {
namespace {

// A prediction that is as far off as this would make tiles the wrong choice.
constexpr double kNotablySooner = 0.9;

// Tiles are searched by latency and period alone.
std::string question_conflict(const Question& question) {
  if (!question.pareto.empty()) return "--pareto";
  if (question.objective != Objective::kLatency && question.objective != Objective::kPeriod)
    return "--deadline, or an objective other than latency and period";
  if (question.limits.of(Objective::kAccuracy)) return "a limit on accuracy";
  if (question.limits.leakage.value_or(1) < 1) return "a limit on leakage";
  return question.keep_on_source.value_or(0) > 0 ? "--keep-on-source" : "";
}

std::string answer_conflict(const PlanAnswer& answer) {
  if (answer.profile().noise_cut > 0) return "`noise` in model.yaml";
  return question_conflict(answer.question);
}

// The option that asks for a plan with cuts; empty: none.
std::string choice_conflict(const PlanChoice& choice) {
  if (!choice.plan.empty()) return "--plan";
  if (!choice.cuts.empty()) return "--cuts";
  if (choice.split) return "--split";
  if (choice.video_bytes > 0) return "--video";
  return choice.planner == "auto" ? "" : "--planner";
}

Error tiles_conflict(const std::string& other) {
  return Error{ErrorCode::kInvalidArgument, fmt::format("--tiles cannot be used with {}", other)};
}

Values values_with(const TileOffer& offer) {
  Values values = values_of(offer.estimate);
  values.period_ms = values.latency_ms;
  return values;
}

// The source sends the merged result to the node that stores it.
void add_delivery(const CostInput& cost, TileOffer& offer) {
  if (!cost.result_to.is_node()) return;
  const auto bytes = static_cast<double>(cost.profiles.front()->cuts.back().bytes);
  for (const DividedCost::Worker& keeper : reachable_workers(cost, {cost.result_to.place})) {
    Bill& bill = offer.estimate.bill;
    add_transfers(*cost.cluster, {.worker = &keeper, .sent_bytes = bytes}, bill);
    offer.latency = Millis(bill.latency_ms() + keeper.fixed_ms);
    complete_estimate(cost, offer);
  }
}

void take_offer(const TileOffer& offer, PlanAnswer& answer) {
  answer.tiles = offer;
  answer.estimate = offer.estimate;
  answer.values = values_with(offer);
  answer.is_predicted = true;
  answer.name = answer.where = describe(*answer.plan.tiling);
  answer.sends.clear();
}

class TiledChoice {
 public:
  TiledChoice(const PlanChoice& choice, const Status& planned, ModelArguments model, const LoadedModel* loaded,
              const Control& control, PlanAnswer& answer)
      : choice_(choice),
        has_cuts_(planned && answer.why_not.empty()),
        arguments_(std::move(model)),
        loaded_(loaded),
        control_(control),
        answer_(answer),
        cost_(answer.inputs.cost(answer.cluster)) {}

  Status force(const TileConstraints& constraints) {
    if (const std::string other = answer_conflict(answer_); !other.empty()) return tiles_conflict(other);
    if (has_node_gates()) return tiles_conflict("early exits and feature caches in model.yaml");
    TIDELINE_TRY(TileOffer offer, checked_offer(constraints));
    add_delivery(cost_, offer);
    const Values values = values_with(offer);
    if (!keeps_limits(answer_.question, values))
      return Error{ErrorCode::kInfeasible,
                   fmt::format("--tiles {} would take {}, {} and {} of upload, which is above the limit", choice_.tiles,
                               format_millis(offer.latency), format_joules(values.energy_j),
                               format_bytes(static_cast<Bytes>(values.upload_bytes)))};
    adopt(offer);
    answer_.plan.codecs = choice_.codecs;
    answer_.plan.result_to = cost_.result_to;
    if (constraints.codec != "raw" && codec_profile(answer_.profile(), constraints.codec) == nullptr)
      answer_.inputs.notes.push_back(
          fmt::format("the prediction is of raw tiles: the profile has no data for codec {}", constraints.codec));
    return {};
  }

  // The best tiles whatever the question, if it is worth looking for them.
  std::optional<TileOffer> prefer(bool is_allowed) {
    // Nodes take tiles as they become free, so energy and upload vary more than those of a cut.
    const Limits& limits = answer_.question.limits;
    const bool is_comparable = answer_conflict(answer_).empty() && !answer_.profile().exit &&
                               cost_.result_to == ResultTo::kSource && !limits.of(Objective::kEnergy) &&
                               !limits.of(Objective::kUpload);
    if (has_cuts_ && !(is_comparable && (is_allowed || choice_.with_candidates))) return std::nullopt;
    // Each divided layer passes twice through the caller, whose distance from the source no prediction includes.
    const Node& source = answer_.cluster.nodes[static_cast<std::size_t>(answer_.cluster.source)];
    const bool is_on_source = is_own_host(source.host);
    std::optional<TileOffer> offer;
    for (const TileConstraints& way : {TileConstraints{}, TileConstraints{.neurons = PlanNeurons{}}}) {
      if (!is_on_source && wins(offer)) break;
      // Loading the model and dividing it takes a while: only where the profiles promise something, or nothing else works.
      if (has_cuts_ && !wins(offer_tiles(cost_, way))) continue;
      auto found = checked_offer(way);
      // All neurons on one node are a plan with cuts.
      if (!found || (found->neurons && found->nodes.size() < 2)) continue;
      if (!offer || found->latency < offer->latency) offer = std::move(*found);
    }
    if (!offer) return std::nullopt;
    if (!is_comparable || !wins(offer)) return offer;
    answer_.tiles = offer;
    if (!is_allowed || has_node_gates() || (model() != nullptr && !has_fixed_input_size(*model()))) return offer;
    if (offer->neurons && has_cuts_ && !is_on_source)
      answer_.inputs.notes.push_back(fmt::format(
          "dividing layers by neurons would be faster for a caller on the source '{}', which is not this host; to choose it "
          "anyway, set tiles to `neurons`",
          source.name));
    else
      adopt(*offer);
    return offer;
  }

 private:
  // Null where the profiles are all that there is.
  const LoadedModel* model() {
    const Sha256& chain = answer_.profile().chain_sha256;
    if (loaded_ == nullptr && !arguments_.model.empty()) {
      arguments_.known_chains.push_back(chain);
      if (auto read = load_model(arguments_, control_)) loaded_ = &own_.emplace(std::move(*read));
      arguments_.model.clear();
    }
    return loaded_ != nullptr && loaded_->chain.sha256 == chain ? loaded_ : nullptr;
  }

  bool has_node_gates() {
    if (model() == nullptr) return !answer_.profile().gates.empty();
    const auto caches = gated_caches(*model());
    return !gated_exits(*model()).empty() || !caches || !caches->empty();
  }

  Result<TileOffer> checked_offer(const TileConstraints& constraints) {
    if (model() != nullptr) return offer_tiles(cost_, constraints, *model());
    if (auto offer = offer_tiles(cost_, constraints)) return std::move(*offer);
    return Error{ErrorCode::kInfeasible,
                 "the profiles show no such tiles that fit the nodes; with the MODEL, the reason is named"};
  }

  bool wins(const std::optional<TileOffer>& offer) const {
    if (!offer || !keeps_limits(answer_.question, values_with(*offer))) return false;
    if (!has_cuts_) return true;
    const double time_ms = offer->latency.count();
    // A plan with cuts works on several frames at once; tiles do not.
    const bool is_fast_enough = choice_.rate_per_s > 0 ? time_ms <= 1e3 / choice_.rate_per_s : !choice_.is_pipelined;
    return time_ms <= kNotablySooner * answer_.values.of(answer_.question.objective) &&
           (is_fast_enough || time_ms <= answer_.values.period_ms);
  }

  void adopt(const TileOffer& offer) {
    if (has_cuts_) answer_.best_cuts = static_cast<const Candidate&>(answer_);
    answer_.plan = plan_of(offer, cost_);
    answer_.plan.exit = cost_.profiles.front()->exit;
    take_offer(offer, answer_);
    // All of this was relative to the plan with cuts.
    for (const std::string& note : answer_.inputs.cut_notes) std::erase(answer_.inputs.notes, note);
    answer_.why_not.clear();
    answer_.stats = {};
    answer_.what_if.reset();
    answer_.correction.reset();
    answer_.none_keeps_limits = false;
    for (auto* list : {&answer_.candidates, &answer_.pairs})
      for (Candidate& candidate : *list) candidate.is_chosen = candidate.is_tie = false;
    if (choice_.with_candidates) list_as_chosen(answer_.candidates);
    if (!answer_.pairs.empty()) list_as_chosen(answer_.pairs);
  }

  void list_as_chosen(std::vector<Candidate>& list) const {
    Candidate chosen = static_cast<const Candidate&>(answer_);
    chosen.kind = Candidate::Kind::kGiven;
    chosen.ruled_out.clear();
    chosen.is_chosen = true;
    chosen.is_tie = false;
    list.insert(std::ranges::find(list, Candidate::Kind::kRoute, &Candidate::kind), std::move(chosen));
  }

  const PlanChoice& choice_;
  const bool has_cuts_;  // a plan with cuts keeps the limits
  ModelArguments arguments_;
  std::optional<LoadedModel> own_;
  const LoadedModel* loaded_;
  const Control& control_;
  PlanAnswer& answer_;
  const CostInput cost_;
};

}  // namespace

std::optional<TileGrid> parse_tile_grid(std::string_view text) {
  TileGrid grid;
  const char* const end = text.data() + text.size();
  const auto rows = std::from_chars(text.data(), end, grid.rows);
  if (rows.ec != std::errc() || rows.ptr == end || *rows.ptr != 'x') return std::nullopt;
  const auto columns = std::from_chars(rows.ptr + 1, end, grid.columns);
  const bool is_in_range = std::min(grid.rows, grid.columns) >= 1 && std::max(grid.rows, grid.columns) <= kTileGridMax;
  return columns.ec == std::errc() && columns.ptr == end && is_in_range ? std::optional(grid) : std::nullopt;
}

Result<TilesMode> tiles_mode_of(const PlanChoice& choice) {
  if (choice.tiles == "auto" || choice.tiles == "off") return TilesMode{.is_off = choice.tiles == "off"};
  const std::optional<PlanTiling> named = tiling_named(choice.tiles);
  TileConstraints forced = named ? constraints_of(*named) : TileConstraints{.grid = parse_tile_grid(choice.tiles)};
  if (!named && !forced.grid)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format(
            "--tiles takes auto, off, strips, neurons, strips+neurons or ROWSxCOLUMNS, each 1 to {}, as in 3x4; found '{}'",
            kTileGridMax, printable(choice.tiles))};
  for (const std::string& other : {choice_conflict(choice), question_conflict(choice.question)})
    if (!other.empty()) return tiles_conflict(other);
  if (const std::string why = codec_conflict(named.value_or(PlanTiling{}), choice.codecs); !why.empty())
    return tiles_conflict("--codec: " + why);
  if (!choice.codecs.empty()) forced.codec = choice.codecs.front();
  if (forced.codec != "raw") forced.reuse = false;
  return TilesMode{.forced = forced};
}

void predict_given_tiling(const LoadedModel& loaded, PlanAnswer& answer) {
  const PlanTiling& tiling = *answer.plan.tiling;
  const CostInput cost = answer.inputs.cost(answer.cluster);
  const auto take = [&](TileOffer offer) {
    add_delivery(cost, offer);
    take_offer(offer, answer);
  };
  const bool is_settled = tiling.last_block || tiling.kind == PlanTiling::Kind::kNeurons;
  if (is_settled && tiling.neurons) {
    const auto offer = tiling.neurons->blocks.empty() || tiling.neurons->shares.empty()
                           ? Error{ErrorCode::kInvalidArgument, "the tiling's neurons have no blocks or no shares"}
                           : offer_tiles(cost, constraints_of(tiling), loaded);
    if (offer) return take(*offer);
    answer.inputs.notes.push_back("no prediction: " + offer.error().message);
    return;
  }
  TileConstraints constraints = constraints_of(tiling);
  constraints.codec = tile_codec(answer.plan);
  if (const auto offer = is_settled ? offer_tiles(cost, constraints) : std::nullopt) return take(*offer);
  answer.inputs.notes.emplace_back(
      "no prediction: the tiling has no last_block, exceeds the nodes' memory, or needs a profile of this release");
}

Status consider_tiles(const TilesMode& mode, const PlanChoice& choice, const Status& planned, const ModelArguments& model,
                      const LoadedModel* loaded, const Control& control, PlanAnswer& answer) {
  TiledChoice tiled(choice, planned, model, loaded, control, answer);
  if (mode.forced) return tiled.force(*mode.forced);
  const std::optional<TileOffer> offer = tiled.prefer(!mode.is_off && choice.codecs.empty() && choice_conflict(choice).empty());
  TIDELINE_CHECK_OK(control.check());
  if (planned || answer.plan.tiling) return {};
  const Error& error = planned.error();
  return offer ? with_fix(error, in_words(*offer)) : error;
}

}  // namespace tideline
