#include "planning/planner/scenarios.h"

#include "planning/planner/search/walks.h"

namespace tideline {

Result<Candidate> Scenarios::best_against(const Candidate& candidate, const At& at, const Question& asked) {
  const bool is_stream = asked.objective == Objective::kPeriod && !asked.limits.any();
  const bool has_limit = at && at->parameter.kind == Parameter::Kind::kLimit;
  if (is_stream && !has_limit && candidate.kind == Candidate::Kind::kNative) return best_stream(candidate, at, asked);
  return best(at, asked, "auto");
}

// A search for the least period takes long. What was the best plan at one value mostly beats the candidate at the next one too.
Result<Candidate> Scenarios::best_stream(const Candidate& candidate, const At& at, const Question& asked) {
  TIDELINE_TRY(std::optional<Candidate> own, like(at, asked, candidate));
  if (!own || !own->ruled_out.empty()) return nothing_keeps_the_limits();
  const Values& worth = own->values;
  const double period = worth.period_ms * kJustBelow;
  for (Candidate& one : known) {
    const std::optional<Values> values = cost(at, one);
    // Of two that are as good the sooner answer is chosen.
    if (!values || !(values->period_ms < period ||
                     (values->period_ms * kJustBelow <= worth.period_ms && values->latency_ms < worth.latency_ms * kJustBelow)))
      continue;
    one.values = *values;
    return one;
  }
  TIDELINE_TRY(std::optional<Candidate> better, faster(*own, at, asked));
  if (!better) return std::move(*own);
  return known.emplace_back(std::move(*better));
}

Result<std::optional<Candidate>> Scenarios::faster(const Candidate&, const At& at, const Question& asked) const {
  TIDELINE_TRY(Candidate found, best(at, asked, "auto"));
  return std::optional(std::move(found));
}

}  // namespace tideline
