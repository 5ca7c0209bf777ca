// The file that keeps a month's count across restarts (docs/internals/stored-formats.md#a-months-traffic). Pure.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "runtime/dispatch/monthly_pace.h"

namespace tideline::fleet {

inline constexpr Bytes kMonthFileBytesMax = 4096;

// `name` is for errors.
Result<dispatch::MonthCount> parse_month_file(std::string_view text, const std::string& name);
std::string write_month_file(const dispatch::MonthCount& count);

}  // namespace tideline::fleet
