// Lets a model use the profile of one with the same structure, such as its version before retraining,
// or itself with a model.yaml. Pure.
#pragma once

#include <optional>

#include "models/load/load.h"
#include "planning/profile/profile.h"

namespace tideline {

// The same work in the same blocks, whatever the weights and names.
bool has_same_structure(const Profile& profile, const Chain& chain);

// Gives the profile the model's hashes and names. With other weights, the errors of codecs become unknown, and accuracies are
// those of model.yaml. REQUIRES: has_same_structure().
void inherit_profile(const LoadedModel& loaded, Profile& profile);

// The profile of a model without its input and output steps, from one of the same weights with them. It has no codecs, whose
// errors were measured behind the steps. Nothing: `chain` has steps, or its blocks are not among the profile's.
std::optional<Profile> without_steps(Profile profile, const Chain& chain);

// Whether a short profile of the new weights agrees with an inherited one. Subnormal weights or deeper trees can change the time.
bool confirms_profile(const Profile& brief, const Profile& inherited);

}  // namespace tideline
