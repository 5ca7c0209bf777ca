// A codec of the input alone, for plans: that in which a camera's own video travels (core/codec/video.h). No profile measures it.
#pragma once

#include <string>

#include "planning/profile/profile.h"

namespace tideline {

// The input takes so many bytes in it, and every other cut what it always takes. What a decoder of video takes is not the
// engine's time, and is not counted.
void add_input_codec(Profile& profile, std::string name, Bytes input_bytes);

}  // namespace tideline
