// What became of the readings of a source. A value.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace tideline::series {

// Each reading ends as exactly one of these (docs/guides/sensors.md#what-happens-to-each-reading).
enum class Outcome : std::uint8_t {
  kUsed,
  kIncomplete,
  kLate,
  kDuplicate,
  kMissing,
  kUnavailable,
  kOutOfRange,
  kMalformed,
  kRetained,
  kOverLimit,
};
// As JSON keys and metric labels, in that order.
inline constexpr std::array<std::string_view, 10> kOutcomeNames{
    "used", "incomplete", "late", "duplicate", "missing", "unavailable", "out_of_range", "malformed", "retained", "over_limit"};

// read = waiting + the sum of `outcomes`.
struct ReadingCounts {
  std::uint64_t read = 0;
  std::uint64_t waiting = 0;  // in windows that are not full yet
  std::array<std::uint64_t, kOutcomeNames.size()> outcomes = {};
  std::uint64_t repeated = 0;  // readings that were completed with earlier values
  std::uint64_t gaps = 0;
  std::uint64_t sensors = 0;
  std::string last_problem = {};  // why the latest unused reading was not used
  std::string warning = {};       // the readings do not fit the model
  std::string columns = {};       // which one is the time, and which are not read

  std::uint64_t& operator[](Outcome outcome) { return outcomes[static_cast<std::size_t>(outcome)]; }
  std::uint64_t operator[](Outcome outcome) const { return outcomes[static_cast<std::size_t>(outcome)]; }
};

// "1000 readings: 960 used, 3 late, 37 waiting; 1 gap". Zero counts are left out.
std::string describe(const ReadingCounts& counts);
// One JSON object with every count, and the text of describe() as "summary".
std::string to_json_text(const ReadingCounts& counts);

}  // namespace tideline::series
