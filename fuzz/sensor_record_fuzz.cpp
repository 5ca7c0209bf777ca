// Any bytes as a stored sensor of the dashboard. A row that is restored can be listed, and stored again without a change.
#include <cstdint>
#include <cstdlib>

#include <nlohmann/json.hpp>

#include "control/dashboard/sensor_board.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  constexpr std::int64_t kNowMs = 1'800'000'000'000;
  page::SensorBoard first, second;
  if (!first.restore({}, {reinterpret_cast<const char*>(data), size}, {}, kNowMs)) return 0;
  if (!second.restore({}, first.record({}, {}, kNowMs), {}, kNowMs)) std::abort();
  if (first.list("", 1, {}) != second.list("", 1, {})) std::abort();
  return 0;
}
