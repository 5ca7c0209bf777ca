// The switch for tests that replaces measured costs with those of a nominal machine (docs/internals/test-timing.md). Thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

inline constexpr const char* kFrozenCostsVariable = "TIDELINE_FROZEN_COSTS";
// Stands for the host's name in files with frozen figures. No real name has a space.
inline constexpr std::string_view kFrozenHost = "frozen costs";

// The environment is read once. The first true result logs a warning.
bool costs_are_frozen();
// kInvalidArgument unless the variable is unset, empty, 0 or 1.
Status check_frozen_costs();
// For a test that has changed the variable.
void reread_frozen_costs();

template <class T>
T measured_or_frozen(T measured, T frozen) {
  return costs_are_frozen() ? frozen : measured;
}

// The nominal machine.
inline constexpr double kNominalMemoryBytesPerS = 1e10;
inline constexpr double kNominalMemoryLatencyNs = 10;
inline constexpr Millis kNominalRunOverhead{0.005};
// Of an operator that reads and writes so many bytes.
Millis nominal_compute_time(double flops, double bytes);
// Of decoding, resizing or encoding so many bytes.
Millis nominal_coding_time(Bytes bytes);

// The host to name in a file of costs.
std::string host_of_costs(std::string host);
// Refuses a file with frozen figures unless costs are frozen.
Status check_host_of_costs(std::string_view host, std::string_view file);
// A cache key under which frozen and measured figures do not meet.
std::string key_of_costs(std::string key);

}  // namespace tideline
