// TimeChoice: finds the time by its values, where no name or setting shows it: the one unused column or key whose dates or Unix
// times advance. The same for CSV and JSON. Not thread-safe.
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
  // Follows the reading's possible times. `topic`: of its arrival.
  void observe(const Reading& reading, std::string_view topic);
  // The names of those that have advanced so far.
  std::vector<std::string> clocks() const;

 private:
  struct Column {
    std::string name;
    std::size_t steps = 0;
    std::size_t rises = 0;
    std::size_t falls = 0;
    bool copies_first = true;  // it has always had the text of the reading's first possible time, and is not that one
  };
  std::vector<Column> columns_;
  std::unordered_map<std::size_t, double> latest_;  // by the hash of topic, sensor and name
};

// Makes the possible time of that name the reading's written time.
void take_time(Reading& reading, std::string_view name);
Error several_times_error(std::string_view one, std::string_view other);

}  // namespace tideline::series
