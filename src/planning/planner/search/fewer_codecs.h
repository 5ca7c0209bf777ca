// Keeps plans monotone in the codecs when a search is cut short: a search with fewer codecs is smaller and may still be exact,
// and its walks are walks of the whole problem. docs/internals/labels.md. Internal to src/planning/planner.
#pragma once

#include <functional>
#include <vector>

#include "planning/planner/search/walks.h"

namespace tideline {

using WalkSearch = std::function<Result<FoundWalks>(const WalkProblem&)>;

// What `search` finds with proper subsets of the problem's codecs, as walks of `problem`. Begins with no codec, and adds one more
// only to a subset whose search was complete. Fails only with kCancelled or a defect.
Result<std::vector<FoundWalk>> walks_with_fewer_codecs(const WalkProblem& problem, const WalkSearch& search);

}  // namespace tideline
