#include "control/coordinator/fleet_controller.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tideline::fleet {
namespace {

// Slowness is planned in steps of this factor, rounded up, so that the basis does not follow noise.
constexpr double kSlownessStep = 1.2;
// Admission has a margin for less.
constexpr double kSlownessMin = 1.15;
constexpr Millis kDelayNoise{5};
// An echo through two busy hosts can take so much longer on a healthy link.
constexpr Millis kDelayNotable{20};
// Install, trial and switch of a basis take no time, but a step each.
constexpr int kStepsPerUpdate = 6;

SiteResource ends_of(const Link& link) { return {static_cast<std::size_t>(link.from), static_cast<std::size_t>(link.to)}; }

// The factor to plan with. It rises only for late tasks, and falls only by more than a step.
double next_factor(double planned, double measured, bool is_late) {
  if (measured < kSlownessMin) return 1;
  const double rounded = std::pow(kSlownessStep, std::ceil(std::log(measured) / std::log(kSlownessStep)));
  if (rounded > planned) return is_late ? rounded : planned;
  return rounded * kSlownessStep * kSlownessMin < planned ? rounded * kSlownessStep : planned;
}

// The nodes that are down, and those that can be probed only through them.
std::set<std::size_t> unobserved_nodes(const Cluster& cluster, const Outage& outage) {
  std::set<std::size_t> hidden = outage.nodes;
  hidden.insert(outage.sources.begin(), outage.sources.end());
  for (bool has_grown = true; has_grown;) {
    std::set<std::size_t> behind_hidden, behind_visible;
    for (const Link& link : cluster.links)
      (hidden.contains(ends_of(link).from) ? behind_hidden : behind_visible).insert(ends_of(link).to);
    has_grown = false;
    for (const std::size_t node : behind_hidden)
      if (!behind_visible.contains(node) && static_cast<NodeId>(node) != cluster.source)
        has_grown = hidden.insert(node).second || has_grown;
  }
  return hidden;
}

std::string changes_text(const Cluster& cluster, const Outage& before, const Outage& after) {
  std::vector<std::string> parts;
  const auto link = [&](const SiteResource& ends) {
    return fmt::format("the link {} -> {}", cluster.nodes[ends.from].name, cluster.nodes[ends.to].name);
  };
  const auto node = [&](std::size_t index) { return fmt::format("node '{}'", cluster.nodes[index].name); };
  const auto compare = [&](const auto& was, const auto& is, const auto& name, const auto& is_observed) {
    for (const auto& one : is)
      if (!was.contains(one)) parts.push_back(name(one) + " is down");
    for (const auto& one : was)
      if (!is.contains(one))
        parts.push_back(is_observed(one) ? name(one) + " is up" : "the state of " + name(one) + " is unknown");
  };
  const std::set<std::size_t> hidden = unobserved_nodes(cluster, after);
  compare(before.nodes, after.nodes, node, [&](std::size_t index) { return !hidden.contains(index); });
  // A dead node explains its links.
  const auto own_links = [](const Outage& outage) {
    std::set<SiteResource> links = outage.links;
    std::erase_if(links,
                  [&](const SiteResource& ends) { return outage.nodes.contains(ends.from) || outage.nodes.contains(ends.to); });
    return links;
  };
  compare(own_links(before), own_links(after), link,
          [&](const SiteResource& ends) { return !hidden.contains(ends.from) && !hidden.contains(ends.to); });
  for (const auto& [resource, slowness] : after.slow)
    if (const auto was = before.slow.find(resource); was == before.slow.end() || was->second != slowness)
      parts.push_back(slowness_text(cluster, resource, slowness));
  for (const auto& [resource, slowness] : before.slow)
    if (!after.slow.contains(resource))
      parts.push_back((resource.is_link() ? link(resource) : node(resource.to)) + " has its planned speed");
  return fmt::format("{}", fmt::join(parts, "; "));
}

}  // namespace

FleetController::FleetController(const Cluster& cluster, Millis switch_interval)
    : cluster_(cluster), state_(cluster, {.switch_interval = switch_interval, .probes = false}), link_filter_(switch_interval) {}

Outage FleetController::basis_for(const adapt::Conditions& conditions) const {
  Outage basis;
  const auto planned = [&](const SiteResource& resource) {
    const auto found = basis_.slow.find(resource);
    return found == basis_.slow.end() ? Slowness() : found->second;
  };
  for (std::size_t i = 0; i < cluster_.nodes.size(); ++i) {
    const SiteResource node = SiteResource::engine(i);
    if (!conditions.nodes[i].is_up) basis.nodes.insert(i);
    const double factor = next_factor(planned(node).factor, conditions.nodes[i].slowdown, late_.contains(node));
    if (factor > 1) basis.slow[node] = {.factor = factor};
  }
  for (std::size_t i = 0; i < cluster_.links.size(); ++i) {
    const SiteResource link = ends_of(cluster_.links[i]);
    if (!conditions.links[i].is_up) basis.links.insert(link);
    const Millis unit = cluster_.links[i].rtt + kDelayNoise;
    const Slowness was = planned(link);
    const double was_delay = 1 + was.delay / unit;
    const bool is_delayed = late_.contains(link) && conditions.links[i].rtt > cluster_.links[i].rtt + kDelayNotable;
    const double delay = next_factor(was_delay, (conditions.links[i].rtt + kDelayNoise) / unit, is_delayed);
    const Slowness slowness{.factor = next_factor(was.factor, 1 / conditions.links[i].bandwidth, late_.contains(link)),
                            .delay = std::abs(delay - was_delay) < 1e-6 ? was.delay : (delay - 1) * unit};
    if (slowness != Slowness()) basis.slow[link] = slowness;
  }
  return basis;
}

std::vector<adapt::PlanId> FleetController::propose(const adapt::Conditions& conditions) {
  Outage basis = basis_for(conditions);
  for (const auto& [id, known] : bases_)
    if (known == basis) return {id};
  bases_[++last_id_] = std::move(basis);
  return {last_id_};
}

std::optional<adapt::Outlook> FleetController::outlook(adapt::PlanId plan, const adapt::Conditions& conditions) {
  const Outage &basis = bases_.at(plan), best = basis_for(conditions);
  if (!std::ranges::includes(basis.nodes, best.nodes) || !std::ranges::includes(basis.links, best.links)) return std::nullopt;
  return adapt::Outlook{.cost = basis == best ? 1.0 : 2.0, .latency = trial_time_};
}

std::string FleetController::name(adapt::PlanId plan) const { return changes_text(cluster_, {}, bases_.at(plan)); }

void FleetController::forget_switch() { state_.switched_at = previous_switch_; }

std::vector<adapt::Sample> FleetController::filtered_samples(const FleetObservation& seen) {
  for (std::uint32_t i = 0; i < cluster_.links.size(); ++i)
    if (seen.uploading.contains(ends_of(cluster_.links[i]).to)) link_filter_.note_upload(seen.now, i);
  std::vector<adapt::Sample> samples;
  for (const adapt::Sample& sample : seen.samples) {
    if (sample.kind == adapt::Sample::Kind::kSlowdown) {
      samples.push_back(sample);
    } else if (sample.index < cluster_.links.size()) {
      if (const auto kept = link_filter_.add(seen.now, sample, conditions().links[sample.index])) samples.push_back(*kept);
    }
  }
  return samples;
}

void FleetController::add_health(const FleetObservation& seen, adapt::Observation& observation) {
  for (std::uint32_t i = 0; i < cluster_.nodes.size(); ++i)
    if (state_.nodes[i].is_up == seen.seen.nodes.contains(i)) observation.nodes.push_back({i, !state_.nodes[i].is_up});
  for (std::uint32_t i = 0; i < cluster_.links.size(); ++i)
    if (state_.links[i].is_up == seen.seen.links.contains(ends_of(cluster_.links[i])))
      observation.links.push_back({i, !state_.links[i].is_up});
  if (!seen.has_stopped_tasks) return;
  for (auto* resources : {&state_.nodes, &state_.links})
    for (adapt::ControlState::Resource& resource : *resources) {
      resource.outages = 0;
      resource.usable_at = adapt::kNever;
    }
  if (basis_.nodes != seen.seen.nodes || basis_.links != seen.seen.links) state_.switched_at = adapt::kNever;
}

void FleetController::perform(const adapt::Action& action, adapt::Observation& next, FleetDecision& decision) {
  using Kind = adapt::Action::Kind;
  if (action.kind == Kind::kTrial && action.plan != state_.candidate) {
    in_trial_ = action.installation;
    decision.wants_trial = true;
  } else if (action.kind == Kind::kInstall || action.kind == Kind::kTrial) {
    next.ready.push_back(action.installation);
  } else if (action.kind == Kind::kSwitch) {
    basis_ = bases_.at(action.plan);
    decision.replans = true;
    decision.is_fail_over = decision.is_fail_over || action.is_fail_over;
  }
}

FleetDecision FleetController::update(const FleetObservation& seen) {
  FleetDecision decision;
  const Outage before = basis_;
  late_ = seen.late;
  adapt::Observation observation{.now = seen.now, .samples = filtered_samples(seen), .has_new_demand = true};
  add_health(seen, observation);
  if (seen.trial_took) trial_time_ = *seen.trial_took;
  if (seen.trial_took && in_trial_) observation.ready.push_back(*std::exchange(in_trial_, std::nullopt));
  previous_switch_ = state_.switched_at;
  for (int steps = 0; steps < kStepsPerUpdate; ++steps) {
    // On a copy, so that a step that runs out of memory leaves the state whole.
    adapt::Decision stepped = adapt::step(state_, observation, *this);
    state_ = std::move(stepped.state);
    observation = {.now = seen.now, .has_new_demand = true};
    for (const adapt::Action& action : stepped.actions) perform(action, observation, decision);
    if (observation.ready.empty()) break;
  }
  std::erase_if(bases_, [&](const auto& entry) {
    return entry.first != state_.candidate && entry.first != state_.recovery &&
           std::ranges::find(state_.proposed, entry.first) == state_.proposed.end() &&
           std::ranges::find(state_.installations, entry.first, &adapt::ControlState::Installation::plan) ==
               state_.installations.end();
  });
  // A source that the coordinator cannot reach leaves nothing to choose.
  basis_.sources = seen.seen.sources;
  decision.replans = decision.replans || basis_.sources != before.sources;
  if (decision.replans) decision.why = changes_text(cluster_, before, basis_);
  return decision;
}

}  // namespace tideline::fleet
