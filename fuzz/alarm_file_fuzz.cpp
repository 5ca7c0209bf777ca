// Any bytes as a line of the file of alarms. A source that is read can be stored and read again.
#include <cstdint>
#include <cstdlib>

#include "runtime/alarms/alarm_file.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto first = alarms::parse_source_line({reinterpret_cast<const char*>(data), size});
  if (!first) return 0;
  const std::string line = alarms::source_line(*first);
  const auto second = alarms::parse_source_line(line);
  if (!second || alarms::source_line(*second) != line) std::abort();
  return 0;
}
