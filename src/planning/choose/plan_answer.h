// PlanAnswer: what planning answers, of a model on a cluster or of a table of measured times: the plan and what it costs, the
// other plans that there are, and what would have to change for them to win. choose_plan() (planning/choose/choose.h) makes it;
// here is how people and programs are told. A value.
//
//   TIDELINE_TRY(const PlanAnswer answer, choose_plan({.planner = "auto"}, table, cancel));
//   fmt::print("{}\n{}\n", verdict_of(answer), plan_json(answer));
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "planning/choose/correction.h"
#include "planning/choose/plan_inputs.h"
#include "planning/choose/tile_offer.h"
#include "planning/planner/planner.h"
#include "planning/planner/what_if.h"

namespace tideline {

// An accuracy budget's first stage on the source, in front of the best exact plan for the inputs that it passes on.
struct CascadePlan {
  Candidate second = {};
  Question question = {};  // that chose `second`, and that plans it again
  Values values = {};      // means over all inputs
  double passed_max = 0;   // with a larger share passed on, `second` alone is as good
  bool is_chosen = false;  // the answer's own plan is then `second`
};

// The plan itself is the base: of a model `plan` and `estimate`, of a table `walk`.
struct PlanAnswer : Candidate {
  bool is_predicted = false;  // false: a plan was given, and no profile to judge it by
  Question question = {};
  PlannerStats stats = {};
  // The model's own cluster, its nodes as busy as they were said to be, and profiles with notes for people; or the table.
  Cluster cluster = {};
  PlanInputs inputs = {};
  Table table = {};
  bool is_placement = false;  // the table is planned as version 1 is: up from device to device, for latency

  std::vector<Candidate> candidates = {};  // the best along each route behind the others
  std::optional<WhatIf> what_if = {};      // of the candidates; nothing when nobody looked
  std::vector<Candidate> pairs = {};       // the best cut for each two nodes
  std::vector<std::string> given_files = {};
  std::vector<Candidate> given = {};  // the plans of these files
  // Instead of one plan: those that no other beats (question.pareto), or the limits that no plan keeps.
  std::vector<Candidate> front = {};
  std::vector<LimitReport> why_not = {};
  // Nodes that are this host, where it is notably slower now than in its profile, and the plan for that, when it is another one.
  std::vector<HostFactor> slower = {};
  std::optional<Correction> correction = {};
  bool none_keeps_limits = false;  // with those times
  // Tiles on several nodes that answer notably sooner than the plan, or within limits that no plan keeps. With plan.tiling they
  // are the plan, and `best_cuts` is the one that they have replaced, if any.
  std::optional<TileOffer> tiles = {};
  std::optional<Candidate> best_cuts = {};
  std::optional<CascadePlan> cascade = {};
  std::optional<double> max_loss = {};  // of the choice

  bool is_of_table() const { return !table.devices.empty(); }
  bool splits() const { return plan.segments.size() > 1; }
  // What planned it; refers to this.
  PlanRequest request(const CancelToken& cancel) const {
    return {.cost = inputs.cost(cluster), .question = question, .cancel = cancel};
  }
  // Of the model; of the exit by which a plan leaves.
  const Profile& profile() const { return *inputs.by_node[0]; }
  Profile profile_of(const Plan& plan) const;
};

// Sets name, where and sends of a plan of the answer's model.
void name_plan(const PlanAnswer& answer, Candidate& candidate);
// "split camera 0-3 | server 4-30: sends 25.1 kB after relu4".
std::string description_of(const Candidate& candidate);
// The same for people: of a model by layer names (layer_text.h).
std::string label_of(const PlanAnswer& answer, const Candidate& candidate);
// Whose energy is counted.
std::vector<std::string> energy_of(const PlanAnswer& answer);
// More than the least latency was asked for.
bool asks_more(const PlanAnswer& answer);
// What a table of plans shows beside latency: energy where somebody has power numbers, accuracy where it can differ.
std::vector<Objective> shown_quantities(const PlanAnswer& answer);

// What to do, in a sentence or two, each on a line of its own: "Do not split: everything on gateway is best."
std::string verdict_of(const PlanAnswer& answer);
// How long requests take that leave early, and the others: "60 % leave at exit1 after 12 ms, the others take 48 ms"; empty where
// none may.
std::string leaving_text(const Estimate& estimate);
// What would have to change for those that lost, a line each; empty when nobody looked.
std::vector<std::string> changes_of(const PlanAnswer& answer);
// The candidate that cuts the network of the plan's own exit and variant; null if there is none.
const Candidate* best_split_of(const PlanAnswer& answer);
// "mine.plan.json: 61.2 ms, 12.4 ms more than the answer (split camera 0-3 | server 4-30)", a line each.
std::vector<std::string> compared_lines(const PlanAnswer& answer);
// That this host is slower now than in its profile, and what follows; empty when it is not.
std::string slower_text(const PlanAnswer& answer);

// "In 4x1 tiles on gateway, left, right it takes about 120 ms, 80 ms less than this plan, ..."; empty without an offer, and
// for a tiled plan.
std::string tiles_text(const PlanAnswer& answer);

// docs/internals/formats/plan-output.md has the keys: of one plan, of a trade-off, and of limits that clash.
std::string plan_json(const PlanAnswer& answer);
// Keys that plan and run answer with alike: `hosts` and `corrected_plan` (docs/internals/formats/run-output.md).
nlohmann::ordered_json correction_json(const std::vector<HostFactor>& hosts, const std::optional<Correction>& correction);

}  // namespace tideline
