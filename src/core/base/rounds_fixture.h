#pragma once
#include <cstdlib>

namespace tideline {

/// TIDELINE_THOROUGH=1 asks for every input and every network. `make test` tries some of them.
inline bool is_thorough() {
  static const bool thorough = std::getenv("TIDELINE_THOROUGH") != nullptr;
  return thorough;
}

/// How many of a test's `all` random inputs are tried: the first fifth, or all.
inline int rounds(int all) { return is_thorough() ? all : (all + 4) / 5; }

}  // namespace tideline
