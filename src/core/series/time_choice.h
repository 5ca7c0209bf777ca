// TimeChoice: finds the time where no known name or setting shows it: an unused column or key whose dates or Unix times advance.
// A meter advances too, so a number also needs a known name of a time, or values near their arrival. The same for CSV and
// JSON. Not thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

// The number, if the text is one that can be a Unix time.
std::optional<double> unix_time_of(std::string_view text);

class TimeChoice {
 public:
  // Follows the reading's possible times.
  void observe(const Reading& reading, const ReadingArrival& arrival);
  // The name of the time so far, if there is one, and then those of other times that advance at another pace.
  std::vector<std::string> clocks() const;

 private:
  struct Column {
    std::string name;
    bool is_number = false;
    bool has_time_name = false;
    bool is_prompt = false;  // its latest value was near its arrival
    std::size_t prompt_steps = 0;
    std::size_t steps = 0;
    std::size_t rises = 0;
    std::size_t falls = 0;
    double advance_ms = 0;

    bool is_clock() const;
  };
  std::vector<Column> columns_;
  std::unordered_map<std::size_t, double> latest_;  // by the hash of topic, sensor and name
};

// Makes the possible time of that name the reading's written time.
void take_time(Reading& reading, std::string_view name);
Error several_times_error(std::string_view one, std::string_view other);

}  // namespace tideline::series
