// Numbers as files write them.
#pragma once

#include <cmath>
#include <cstdint>
#include <optional>

namespace tideline {

// 3.0 and 1e3 as the whole numbers that they are; nothing for 1.5, and beyond 2^53, where a double skips whole numbers.
inline std::optional<std::int64_t> whole_number(double number) {
  constexpr double kExact = 9007199254740992.0;
  if (!(std::abs(number) <= kExact) || number != std::floor(number)) return std::nullopt;
  return static_cast<std::int64_t>(number);
}

}  // namespace tideline
