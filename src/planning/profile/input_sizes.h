// Times for any size of input, such as the length of a text, from those of the sizes that were measured. Pure.
#pragma once

#include "planning/profile/profile.h"

namespace tideline {

// The profile for an input of `input_bytes`. Block times are linear between the two nearest sizes, and beyond them. With only one
// measured size they are proportional. Exits and the costs of cuts scale with the whole. Codecs scale with the input.
Profile at_input_size(Profile profile, Bytes input_bytes);

// Whether that is within a quarter of the measured range.
bool covers_input_size(const Profile& profile, Bytes input_bytes);

}  // namespace tideline
