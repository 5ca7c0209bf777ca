// Tells the two candidates apart that may both be called a split. Internal to choose/; pure.
#pragma once

#include <algorithm>

#include "planning/choose/plan_answer.h"

namespace tideline {

// Whether it is the best split, and the best plan on several nodes is another candidate.
inline bool is_second_split(const PlanAnswer& answer, const Candidate& candidate) {
  return candidate.kind == Candidate::Kind::kCut && std::ranges::any_of(answer.candidates, [&](const Candidate& other) {
           return other.kind == Candidate::Kind::kSplit && other.plan.exit == candidate.plan.exit &&
                  other.plan.variant == candidate.plan.variant;
         });
}

}  // namespace tideline
