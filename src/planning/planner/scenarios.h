// Scenarios: one planning problem, a model on a cluster or a table, with any one of its numbers at another value. What asks such
// questions (what_if.h, planning/explain/vary.h) needs not know which of them it is.
//
//   const auto scenarios = scenarios_of(request, loads);
//   TIDELINE_TRY(const Candidate plan, scenarios->best({{parameter, 4.25e6}}, scenarios->question, "auto"));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "planning/planner/parameter.h"
#include "planning/planner/planner.h"
#include "planning/planner/table_walks.h"

namespace tideline {

class Scenarios {
 public:
  struct Change {
    Parameter parameter;
    double value = 0;
  };
  using At = std::optional<Change>;  // nothing: everything as it is

  virtual ~Scenarios() = default;
  virtual std::optional<double> now(const Parameter& parameter) const = 0;
  // The errors of run_planner() and plan_walk().
  virtual Result<Candidate> best(const At& at, const Question& asked, std::string_view planner) const = 0;
  // The best of a candidate's kind: with the same node, exit or route. Nothing when there is none.
  virtual Result<std::optional<Candidate>> like(const At& at, const Question& asked, const Candidate& candidate) const = 0;
  // Everything on each node.
  virtual Result<std::vector<Candidate>> natives(const At& at, const Question& asked) const = 0;
  // What a plan costs there; nothing where it cannot be.
  virtual std::optional<Values> cost(const At& at, const Candidate& plan) const = 0;
  // What `candidate` has to beat: best(), or any plan that beats it where that is found sooner. kOverloaded: another plan would
  // take too long. Not thread-safe.
  virtual Result<Candidate> best_against(const Candidate& candidate, const At& at, const Question& asked);

  SiteNames names;
  std::vector<std::string> layers;  // blocks or ops
  Question question;
  std::vector<double> loads;     // how busy each node is; empty: idle
  std::size_t plans_max = 0;     // how many are made in about a second
  std::vector<Candidate> known;  // plans that best_against() tries before it looks for others

 protected:
  // The best plan, or any whose period is below this one; nothing: `own` is the best.
  virtual Result<std::optional<Candidate>> faster(const Candidate& own, const At& at, const Question& asked) const;

 private:
  Result<Candidate> best_stream(const Candidate& candidate, const At& at, const Question& asked);
};

// `idle`: of idle nodes. Both refer to what they are given.
std::unique_ptr<Scenarios> scenarios_of(const PlanRequest& idle, const std::vector<double>& loads);
// A table of version 1 is planned over placements, for latency alone.
std::unique_ptr<Scenarios> scenarios_of(const Table& idle, const std::vector<double>& loads, const Question& question,
                                        const CancelToken& cancel);

// Latency and energy are straight lines in a parameter as long as no limit says which plans there are.
bool is_straight(const Question& question);

// What a table answers, as every candidate is; without names for people. `table` is of version 2, whose links of version 1 lead
// from each device to the next.
Candidate candidate_of(const Table& table, Candidate::Kind kind, WalkPlan walk);
Candidate candidate_of(const Table& table, const WalkCandidate& candidate);
Candidate candidate_of(const Table& table, Candidate::Kind kind, const TablePlan& plan);

}  // namespace tideline
