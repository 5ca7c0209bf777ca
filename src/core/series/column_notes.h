// ColumnNotes: which column or key of a source was the time, which were not read, and which may name machines.
// Not thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/series/reading.h"

namespace tideline::series {

class ColumnNotes {
 public:
  // Whether the reading has changed describe().
  bool add(const Reading& reading);
  // "time: 'created_at'; not read: 'battery', 'site'", or "no time". Empty before the first reading with values.
  std::string describe() const;

 private:
  // Whether it has found a column that takes turns.
  bool follow_turns(const Reading& reading);

  bool has_readings_ = false;
  std::vector<std::string> times_;
  std::vector<std::string> unused_;
  bool has_more_ = false;                                        // than `unused_` holds
  std::map<std::string, std::vector<std::string>> first_cells_;  // of unused columns, until they are judged
  std::size_t followed_ = 0;
  std::string in_turns_;
};

}  // namespace tideline::series
