#include "runtime/adapt/model_replanner.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <iterator>
#include <limits>

#include "core/codec/video.h"
#include "planning/choose/manual_codecs.h"
#include "planning/choose/placement_text.h"

namespace tideline::adapt {
namespace {

// Shorter times say more about the scheduler than about a node or a link.
constexpr Millis kComputeMin{1};
constexpr Millis kTransferMin{5};
// What the software takes for any request. Gains that are small beside it cause no switch.
constexpr double kRequestOverheadMs = 1;
constexpr double kCostMin = 1e-9;
// On the cost, for each step down the list of variants: among plans that meet the demand, accuracy counts before any time.
constexpr double kVariantPenalty = 1e6;
// On the cost of a plan that leaves the edge node of a shared cache. Plans do not predict hits, so their times cannot decide.
constexpr double kUnsharedPenalty = 1e3;
constexpr std::size_t kStandbysMax = 3;
// Pixels over scaled video, until results show its size.
constexpr Bytes kVideoRatioGuess = 50;
// Of one frame in the mean size, which a key frame must not upset.
constexpr double kFrameWeight = 1.0 / 32;
constexpr std::array kSoftLimits{Objective::kLatency, Objective::kPeriod, Objective::kEnergy};

std::optional<double>& limit_on(Question& question, Objective quantity) {
  return question.limits.by[static_cast<std::size_t>(quantity)];
}

double missed_share(double value, double limit) { return value > limit ? 1 - limit / value : 0; }

// Its errors are unknown, so the planner never chooses it by itself.
CodecProfile guessed_video(const std::string& name, const Profile& profile) {
  const std::vector<Millis> times(profile.cuts.size());
  const std::vector errors(profile.cuts.size(), std::numeric_limits<double>::infinity());
  CodecProfile codec{name, {}, times, times, errors, errors, errors, {}};
  for (const CutProfile& cut : profile.cuts) codec.bytes.push_back(1 + cut.bytes / kVideoRatioGuess);
  return codec;
}

}  // namespace

std::vector<std::uint32_t> links_of(const Estimate& predicted) {
  std::vector<std::uint32_t> links;
  for (const HopEstimate& hop : predicted.hops) links.push_back(hop.link);
  std::ranges::sort(links);
  links.erase(std::ranges::unique(links).begin(), links.end());
  return links;
}

Cluster route_of(const Cluster& cluster, const Estimate& predicted) {
  Cluster route = cluster;
  route.links.clear();
  for (const std::uint32_t link : links_of(predicted)) route.links.push_back(cluster.links[link]);
  return route;
}

bool is_measurable(Millis predicted, Millis measured) {
  return predicted >= kComputeMin / 10 && std::max(predicted, measured) >= kComputeMin;
}

std::vector<Sample> samples_of(const Link& link, std::uint32_t index, const LinkReading& reading) {
  std::vector<Sample> samples;
  if (reading.bytes_per_s) samples.push_back({Sample::Kind::kBandwidth, index, *reading.bytes_per_s / link.bytes_per_s});
  if (reading.rtt) samples.push_back({Sample::Kind::kRoundTrip, index, reading.rtt->count()});
  return samples;
}

std::vector<Sample> samples_of(const Link& link, std::uint32_t index, const StageReport& sender, const StageReport& receiver) {
  const Millis smoothed(static_cast<double>(sender.path.round_trip_ns) / 1e6);
  if (smoothed < std::max(kTransferMin, link.rtt / 2)) return {};
  const auto backlog = static_cast<double>(sender.path.backlog_bytes);
  const auto delivered = static_cast<double>(sender.path.bytes_per_s);
  // Both include the wait behind earlier requests, which plans count as the use of bandwidth.
  const Millis loaded = std::min(smoothed, sender.send - receiver.receive - sender.back);
  std::vector<Sample> samples;
  double bytes_per_s = link.bytes_per_s;
  if (receiver.receive >= kTransferMin && sender.bytes > 0) {
    bytes_per_s = 1e3 * static_cast<double>(sender.bytes) / receiver.receive.count();
  } else if (backlog > 0 && delivered > 0 && loaded > 2 * link.rtt + kTransferMin) {
    // Messages that fit into one packet have no transfer time, but fill a queue.
    bytes_per_s = delivered;
    samples.push_back({Sample::Kind::kBandwidth, index, delivered / link.bytes_per_s});
  }
  const Millis round_trip = std::max(std::min(loaded, link.rtt), loaded - Millis(1e3 * backlog / bytes_per_s));
  samples.push_back({Sample::Kind::kRoundTrip, index, round_trip.count()});
  return samples;
}

std::vector<Sample> samples_of(const Cluster& cluster, const Estimate& predicted, const RunAnswer& result, std::uint32_t others) {
  std::vector<Sample> samples;
  // A request that left early has done only a part of the predicted work.
  const bool is_complete = result.ending == 0 && result.caches.empty();
  for (std::size_t i = 0; i < result.stages.size(); ++i) {
    const StageReport& stage = result.stages[i];
    const bool is_last = i + 1 == result.stages.size();
    const auto planned = std::ranges::find(predicted.stages, stage.stage, &StageEstimate::at);
    if (!result.is_other_size && planned != predicted.stages.end() && is_measurable(planned->compute, stage.compute) &&
        (is_complete || !is_last)) {
      const Millis foreign = others == 0 ? stage.queue : std::max(Millis(0), stage.queue - others * stage.compute);
      // The wait is the same for every cut, so it is set against the time of the planned one.
      samples.push_back({Sample::Kind::kSlowdown, static_cast<std::uint32_t>(node_index(cluster, planned->node)),
                         (stage.compute + stage.work * foreign) / planned->compute});
    }
    const auto hop = std::ranges::find(predicted.hops, stage.stage, &HopEstimate::at);
    if (hop == predicted.hops.end() || is_last) continue;
    const Millis moving = result.stages[i + 1].receive + stage.back;
    const bool is_clear = moving >= kTransferMin && stage.bytes > 0 && hop->bytes > 0;
    // The size of an image or of compressed data varies.
    const double size = is_clear ? static_cast<double>(stage.bytes) / static_cast<double>(hop->bytes) : 0;
    if (is_clear) samples.push_back({Sample::Kind::kBandwidth, hop->link, (size * hop->forward + hop->back) / moving});
    const Link& link = cluster.links[hop->link];
    const std::vector<Sample> by_tcp =
        others > 0 ? samples_of(link, hop->link, stage, result.stages[i + 1]) : std::vector<Sample>();
    std::ranges::copy(by_tcp, std::back_inserter(samples));
    // It may have waited for the transfer of each other request, so its own times only bound the round trip.
    const Millis most = std::max(Millis(0), stage.send - moving);
    const Millis least = std::max(std::min(most, link.rtt), most - others * std::max(moving, hop->forward + hop->back));
    if (by_tcp.empty() && most <= 2 * least) samples.push_back({Sample::Kind::kRoundTrip, hop->link, least.count()});
  }
  return samples;
}

ModelReplanner::ModelReplanner(const PlanRequest& request, double rate_per_s, std::vector<std::string> codecs)
    : cluster_(*request.cost.cluster), request_(request), rate_per_s_(rate_per_s), codecs_(std::move(codecs)) {
  request_.cancel = CancelToken::none();
  request_.cost.cluster = &cluster_;
  for (const Profile*& profile : request_.cost.profiles) {
    profiles_.push_back(*profile);
    profiles_.back().exits.clear();
    profile = &profiles_.back();
  }
  for (const std::string& codec : codecs_) {
    if (!names_scaled_video(codec) || codec_profile(profiles_.front(), codec) != nullptr) continue;
    assumed_.push_back(codec);
    for (Profile& profile : profiles_) {
      profile.codecs.push_back(guessed_video(codec, profile));
      for (Profile& variant : profile.variants) variant.codecs.push_back(guessed_video(codec, variant));
    }
  }
}

void ModelReplanner::learn(PlanId plan, const RunAnswer& result) {
  if (assumed_.empty() || result.stages.size() < 2) return;
  for (const HopEstimate& hop : known(plan).estimate.hops) {
    const auto sender = std::ranges::find(result.stages, hop.at, &StageReport::stage);
    if (sender == result.stages.end() || sender->bytes == 0 || std::ranges::count(assumed_, hop.codec) == 0) continue;
    size_factor_ =
        std::lerp(size_factor_.load(), static_cast<double>(sender->bytes) / static_cast<double>(std::max<Bytes>(1, hop.bytes)),
                  kFrameWeight);
  }
}

Result<PlanId> ModelReplanner::add(const Plan& plan) {
  const std::lock_guard lock(mutex_);
  const auto is_same = [&](const KnownPlan& one) {
    const auto codec = [](const Plan& of, std::size_t move) { return move < of.codecs.size() ? of.codecs[move] : "raw"; };
    bool same = one.plan.route == plan.route && one.plan.segments == plan.segments && one.plan.exit == plan.exit &&
                one.plan.variant == plan.variant;
    for (std::size_t move = 0; same && move < plan.route.size(); ++move) same = codec(one.plan, move) == codec(plan, move);
    return same;
  };
  if (const auto found = std::ranges::find_if(plans_, is_same); found != plans_.end())
    return static_cast<PlanId>(found - plans_.begin());
  TIDELINE_TRY(Estimate predicted, estimate(request_.cost, plan));
  plans_.push_back({plan, std::move(predicted), route_text(cluster_, plan)});
  return static_cast<PlanId>(plans_.size() - 1);
}

const KnownPlan& ModelReplanner::known(PlanId plan) const {
  const std::lock_guard lock(mutex_);
  return plans_.at(plan);
}

double ModelReplanner::rate_under(const Conditions& conditions) const {
  // Another objective, such as the fewest bytes, is not given up unasked.
  return rate_per_s_ > 0 || request_.question.objective != Objective::kLatency ? rate_per_s_ : conditions.demand_per_s;
}

std::optional<PlanId> ModelReplanner::best(const Conditions& conditions) {
  const double rate = rate_under(conditions);
  const Cluster now = cluster_under(cluster_, conditions);
  PlanRequest request = request_;
  request.cost.cluster = &now;
  Question& question = request.question;
  if (question.shared_cut) {
    // The limits and the rate count before the sharing.
    PlanRequest paced = request;
    std::optional<double>& period = limit_on(paced.question, Objective::kPeriod);
    if (rate > 0) period = std::min(period.value_or(1e3 / rate), 1e3 / rate);
    if (!run_planner(paced, "auto")) question.shared_cut.reset();
  }
  auto result = run_planner(request, "auto");
  if (!result && question.limits.any()) {
    for (const Objective quantity : kSoftLimits) limit_on(question, quantity).reset();
    question.prefers_full_model = false;
    result = run_planner(request, "auto");
  }
  if (result && rate > 0 && !keeps(Objective::kPeriod, result->values.period_ms, 1e3 / rate)) {
    // As for the first plan, a rate is no reason to alternate between nodes.
    question.no_return = true;
    const std::optional<double> asked = std::exchange(limit_on(question, Objective::kPeriod), 1e3 / rate);
    auto faster = run_planner(request, "auto");
    if (!faster) {
      limit_on(question, Objective::kPeriod) = asked;
      question.objective = Objective::kPeriod;
      question.prefers_full_model = false;
      faster = run_planner(request, "auto");
    }
    if (faster) result = std::move(faster);
  }
  if (!result || !put_codecs(codecs_, profiles_.front(), result->plan)) return std::nullopt;
  const auto id = add(result->plan);
  return id ? std::optional(*id) : std::nullopt;
}

std::vector<PlanId> ModelReplanner::propose(const Conditions& conditions) {
  Conditions alone = conditions;
  for (LinkCondition& link : alone.links) link.is_up = false;
  std::optional<PlanId> first = best(conditions);
  // The given codec may not fit the best cut.
  if (!first && !codecs_.empty()) first = best(alone);
  // The planner has chosen its cut without the given codec, with which the deployment's first plan may be better.
  if (const auto given = codecs_.empty() ? std::nullopt : outlook(0, conditions)) {
    const auto planned = first ? outlook(*first, conditions) : std::nullopt;
    if (!planned || std::pair(given->shortfall, given->cost) < std::pair(planned->shortfall, planned->cost)) first = 0;
  }
  if (!first) return {};
  std::vector<PlanId> plans{*first};
  const auto add_best = [&](const Conditions& reduced) {
    const std::optional<PlanId> plan = best(reduced);
    if (plan && std::ranges::find(plans, *plan) == plans.end()) plans.push_back(*plan);
  };
  const std::vector<HopEstimate>& hops = known(*first).estimate.hops;
  if (hops.empty()) return plans;
  for (auto hop = hops.rbegin(); hop != hops.rend() && plans.size() < kStandbysMax; ++hop) {
    Conditions without = conditions;
    without.nodes[node_index(cluster_, hop->to)].is_up = false;
    add_best(without);
  }
  add_best(alone);
  return plans;
}

std::optional<Outlook> ModelReplanner::outlook(PlanId plan, const Conditions& conditions) {
  const KnownPlan& asked = known(plan);
  Cluster scaled = cluster_;
  for (const HopEstimate& hop : asked.estimate.hops)
    if (std::ranges::count(assumed_, hop.codec) > 0) scaled.links[hop.link].bytes_per_s /= size_factor_;
  const Cluster now = cluster_under(scaled, conditions);
  CostInput cost = request_.cost;
  cost.cluster = &now;
  const auto predicted = estimate(cost, asked.plan);
  if (!predicted) return std::nullopt;
  const Values values = values_of(*predicted);
  const Objective goal = request_.question.objective;
  const bool is_time = goal == Objective::kLatency || goal == Objective::kPeriod || goal == Objective::kAccuracy;
  // Where accuracy is the goal, the plan's exit is fixed and its latency decides.
  const double value = goal == Objective::kAccuracy ? values.latency_ms : values.of(goal);
  Outlook result{.cost = std::max(kCostMin, value + (is_time ? kRequestOverheadMs : 0)), .latency = predicted->latency};
  if (const double rate = rate_under(conditions); rate > 0) result.shortfall = missed_share(values.period_ms, 1e3 / rate);
  for (const Objective quantity : kSoftLimits)
    if (const std::optional<double> limit = request_.question.limits.of(quantity))
      result.shortfall = std::max(result.shortfall, missed_share(values.limited(quantity), *limit));
  if (request_.question.prefers_full_model && !asked.plan.variant.empty()) {
    const std::vector<Profile>& variants = request_.cost.profiles[0]->variants;
    const auto rank = std::ranges::find(variants, asked.plan.variant, &Profile::variant) - variants.begin() + 1;
    result.cost *= std::pow(kVariantPenalty, static_cast<double>(rank));
  }
  if (!runs_edge_block_on_edge(request_.question, asked.plan, cluster_)) result.cost *= kUnsharedPenalty;
  result.links = links_of(asked.estimate);
  return result;
}

}  // namespace tideline::adapt
