// Any text as the stored count of a month.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "control/coordinator/observed/month_file.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto count = fleet::parse_month_file({reinterpret_cast<const char*>(data), size}, "fleet.state.month");
  if (!count) return 0;
  const auto again = fleet::parse_month_file(fleet::write_month_file(*count), "fleet.state.month");
  if (!again || *again != *count) std::abort();
  dispatch::MonthlyPace pace(1'000'000'000, 28, *count);
  pace.add(count->since_ms + 1, 1);
  if (pace.ends_ms() <= count->since_ms || pace.forecast() == 0) std::abort();
  return 0;
}
