// How many of a machine's cores one run takes (docs/internals/cores.md).
#pragma once

#include <cstdint>

namespace tideline {

// The numbers are on the wire and in task programs.
enum class CoreUse : std::uint8_t {
  kIdle = 0,  // those that no other run needs, as far as they help
  kOne = 1,   // for a power budget, which counts on one
  kAll = 2,   // for a deadline that one core would miss
};

}  // namespace tideline
