// A limit on the resident memory of this process (docs/internals/large-models.md). It enforces nothing itself: code that
// allocates much asks first, and work that cannot ask is watched. Thread-safe.
#pragma once

#include <algorithm>
#include <chrono>

#include <sys/types.h>

#include "core/base/units.h"

namespace tideline {

// A node without segments: its code, ONNX Runtime, threads and small buffers.
inline constexpr Bytes kProcessBytes = 64'000'000;
// A lower limit would leave no room for a profiler, so it covers only segments and activations.
inline constexpr Bytes kMemoryCeilingMin = 128'000'000;

// What plans may fill of a node's memory.
constexpr Bytes usable_memory(Bytes memory) { return std::min(memory, std::max(memory, kMemoryCeilingMin) - kProcessBytes); }
// The least memory of which so much is usable.
constexpr Bytes memory_for(Bytes usable) { return usable > usable_memory(kMemoryCeilingMin) ? usable + kProcessBytes : usable; }

// Call it before any weights are mapped. 0: none.
void set_memory_ceiling(Bytes bytes);
Bytes memory_ceiling();

// What is left below the ceiling for this process and `child`, which runs the same program. If that is no more than `wanted`,
// unused pages are released first. Without a ceiling it is the largest number, and costs nothing.
Bytes memory_headroom(Bytes wanted = 0, pid_t child = 0);
// Whether so much may be allocated. Small amounts always may.
bool fits_memory_ceiling(Bytes bytes);

// How long a watcher may sleep with this headroom.
std::chrono::milliseconds time_to_fill(Bytes headroom);

}  // namespace tideline
