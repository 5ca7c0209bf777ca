// Times that are numbers and also spell a date, such as 2024021310. Not thread-safe.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/series/reading.h"

namespace tideline::series {

// YYYYMMDD, perhaps with the hour, the minute, the second and the millisecond.
bool is_compact_date(std::string_view text);

// The numbers of a source decide together, since a counter spells a date now and then.
class CompactDates {
 public:
  explicit CompactDates(const ReadingFormat& format);

  // `is_file`: all its readings are counted before one is converted, which is evidence enough for years of two digits.
  void count(const Reading& reading, bool is_file);
  bool are_dates() const { return are_short_days_ || (dates_ > 0 && dates_ >= 10 * others_); }
  // If the numbers so far are dates, gives the reading's time a spelling that is no number.
  void convert(Reading& reading) const;

 private:
  bool is_open(const Reading& reading) const;

  bool is_stated_;  // a setting says that they are numbers
  std::size_t dates_ = 0;
  std::size_t others_ = 0;
  std::ptrdiff_t year_last_lead_ = 0;  // how many more fit DDMMYYYY than YYMMDD
  // Many counters spell YYMMDD for a while, but none steps from 260228 to 260301.
  bool may_be_short_days_ = true;
  bool are_short_days_ = false;
  std::string last_day_;
};

}  // namespace tideline::series
