#include "control/coordinator/observed/month_file.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"

namespace tideline::fleet {
namespace {

constexpr std::int64_t kMonthFileVersion = 1;
// Sums of such counts cannot overflow, and such a time is in the year 8307.
constexpr std::int64_t kMonthBytesMax = 1'000'000'000'000'000, kMonthTimeMaxMs = 200'000'000'000'000;

}  // namespace

Result<dispatch::MonthCount> parse_month_file(std::string_view text, const std::string& name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(text, name));
  JsonMap map(document, name, "");
  TIDELINE_TRY(const std::int64_t version, map.integer("version", 1, std::numeric_limits<std::int64_t>::max()));
  if (version != kMonthFileVersion)
    return map.error("version", fmt::format("this release reads version {}, found {}", kMonthFileVersion, version));
  TIDELINE_TRY(const std::int64_t since_ms, map.integer("since_ms", 0, kMonthTimeMaxMs));
  TIDELINE_TRY(const std::int64_t bytes, map.integer("bytes", 0, kMonthBytesMax));
  TIDELINE_TRY(const std::int64_t held_ms, map.integer("held_ms", 0, kMonthTimeMaxMs));
  TIDELINE_TRY(const std::int64_t held_bytes, map.integer("held_bytes", 0, bytes));
  TIDELINE_TRY(const std::int64_t upload_bytes, map.integer_or("upload_bytes", 0, 0, bytes));
  TIDELINE_CHECK_OK(map.finish());
  return dispatch::MonthCount{.since_ms = since_ms,
                              .bytes = static_cast<Bytes>(bytes),
                              .held_ms = held_ms,
                              .held_bytes = static_cast<Bytes>(held_bytes),
                              .upload_bytes = static_cast<Bytes>(upload_bytes)};
}

std::string write_month_file(const dispatch::MonthCount& count) {
  return fmt::format(R"({{"version": {}, "since_ms": {}, "bytes": {}, "held_ms": {}, "held_bytes": {}, "upload_bytes": {}}})"
                     "\n",
                     kMonthFileVersion, count.since_ms, count.bytes, count.held_ms, count.held_bytes, count.upload_bytes);
}

}  // namespace tideline::fleet
