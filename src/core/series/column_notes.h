// ColumnNotes: which column or key of a source was the time, and which were not read. Not thread-safe.
#pragma once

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
  bool has_readings_ = false;
  std::vector<std::string> times_;
  std::vector<std::string> unused_;
  bool has_more_ = false;  // than `unused_` holds
};

}  // namespace tideline::series
