// The exact placement: ODP's integer programme with a flow for each stream, solved by CBC.
#pragma once

#include <cstddef>
#include <optional>

#include "core/base/cancel.h"
#include "research/placement/problem.h"

namespace tideline::placement {

// One for each operator and candidate, and for each stream and arc.
std::size_t programme_variables(const Problem& problem);

struct ExactResult {
  std::optional<Solution> solution = {};
  double bound = 0;
  bool is_proven = false;  // `solution` is optimal, or no placement is feasible
};
// `scale`: about the objective, above 0. Errors as of solve_with_cbc(). REQUIRES: every operator has a candidate.
Result<ExactResult> place_exactly(const Problem& problem, double scale, double seconds, const CancelToken& cancel);

}  // namespace tideline::placement
