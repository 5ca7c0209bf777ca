// TimeChoice: the one rule that chooses the time among the candidates of a CSV or JSON source (docs/guides/sensors.md#times).
// Of those that advance, dates beat numbers; then a usual name wins, and then the most changes. Not thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

// Of one row or object.
inline constexpr std::size_t kPossibleTimesMax = 8;

// The number, if the text is one that can be a Unix time.
std::optional<double> unix_time_of(std::string_view text);
// In milliseconds, for comparison with other cells of its column. Nothing: it is no time.
std::optional<double> position_of(const WrittenTime& time);
// The index of the candidate that is the time until one advances: the first, with preference for a known name and then for a
// full time. REQUIRES: a candidate.
std::size_t presumed_time(std::span<const WrittenTime> candidates);

class TimeChoice {
 public:
  // Follows Reading::possible_times. These are all candidates, with the presumed one in Reading::written among them, and are
  // empty where there is nothing to choose.
  void observe(const Reading& reading, const ReadingArrival& arrival);
  // The name of the time so far. Nothing: no candidate has advanced.
  std::optional<std::string> time() const;
  // kInvalidArgument if only its position has chosen a time that runs much slower than another, as that of an upload does.
  Status check() const;

 private:
  struct Column {
    std::string name;
    int name_rank = 0;
    bool is_number = false;
    bool is_date = false;      // as text or as a Unix time
    bool is_full = false;      // a date with a time of day
    bool is_eligible = false;  // otherwise it is a number that may be a meter
    bool is_prompt = false;    // its latest value was near its arrival
    std::size_t readings = 0;
    std::size_t prompt_steps = 0;
    std::size_t steps = 0;
    std::size_t rises = 0;
    std::size_t falls = 0;
    double distance_ms = 0;
    double log_steps = 0;  // the sum over its changes

    std::size_t changes() const { return rises + falls; }
    bool advances() const;
  };
  // Those that only their position tells apart.
  std::vector<const Column*> best() const;

  std::vector<Column> columns_;
  bool is_live_ = false;
  std::size_t presumed_ = 0;                        // readings that came with a time
  std::unordered_map<std::size_t, double> latest_;  // by the hash of topic, sensor and name
};

// Makes the possible time of that name the reading's written time, and lists the presumed one as unused.
void take_time(Reading& reading, std::string_view name);

}  // namespace tideline::series
