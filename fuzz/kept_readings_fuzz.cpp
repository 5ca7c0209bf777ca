// Any bytes as a file of kept readings. What is read can be written and read again.
#include <cstdint>
#include <cstdlib>

#include "core/series/kept_readings.h"

using namespace tideline::series;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto first = parse_kept_readings({reinterpret_cast<const char*>(data), size}, "input");
  if (!first) return 0;
  const auto second = parse_kept_readings(write_kept_readings(*first), "copy");
  if (!second || !second->is_whole || second->batches != first->batches) std::abort();
  return 0;
}
