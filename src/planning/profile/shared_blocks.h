// Gives the blocks that variants of a model share one time, so that noise between two measurements is no gain. Pure.
#pragma once

#include <span>

#include "planning/profile/profile.h"

namespace tideline {

// Each block of `variant` takes its time from the first of `references` that has the same block: one with the same name and the
// same sizes of weights, input and output. If such blocks are most of its time, they also show how much faster or slower the host
// was, and its other blocks are corrected by that factor. `references`: of the same node, the full model first.
void share_block_times(std::span<const Profile* const> references, Profile& variant);
// The same for each of Profile::variants, with the full model and the variants before it.
void share_block_times(Profile& full);

}  // namespace tideline
