// The version of this build. It is a library of its own because it changes with every commit.
#pragma once

namespace tideline {

// The file VERSION and the commit, as in "0.8.0+5817abc6". Without the commit if the sources do not say it.
const char* version();
// False for the quick build of `make demo`.
bool is_optimised_build();

}  // namespace tideline
