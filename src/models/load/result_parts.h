// Finds the type of each part of a model's result (models/output/result_type.h). Pure.
//
// The first that applies: the last output step; `results`; `values`; labels or early exits; the operator that makes the output;
// the output's name. A shape alone never decides: [1, n] may be class scores, a forecast or an embedding.
#pragma once

#include "models/load/configured.h"

namespace tideline {

// kInvalidArgument when `results` names no output. REQUIRES: `chain` is of that graph and configuration, whose values have
// passed check_value_sections().
Result<ResultParts> find_result_parts(const Graph& graph, const Chain& chain, const Configured& configured);

}  // namespace tideline
