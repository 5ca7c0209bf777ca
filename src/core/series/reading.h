// Reading: one row of a sensor's series as it was parsed, and how a source's text is to be read. Values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/units.h"

namespace tideline::series {

enum class DateOrder : std::uint8_t { kUnknown, kDayFirst, kMonthFirst, kYearFirst };
// What a time that is a number counts from: 1970, or any other moment, such as the sensor's start.
enum class ClockKind : std::uint8_t { kUnknown, kUnix, kUptime };
// Which of the two passes through the hour at the end of summer time.
enum class RepeatedHour : std::uint8_t { kUnknown, kFirst, kSecond };

// Names are columns of a CSV file, or keys of a JSON object with dots between nested keys ("AM2301.Temperature").
struct ReadingFormat {
  std::vector<std::string> fields = {};   // empty: every column or key with a number, but the time, the sensor and the labels
  std::string time = {};                  // empty: as the data shows; "none": no time
  std::string sensor = {};                // tells several sensors in one stream apart; empty: there is one
  std::vector<std::string> labels = {};   // read as text, for training
  char decimal = 0;                       // '.' or ','; 0: as the data shows
  DateOrder dates = DateOrder::kUnknown;  // of 01/02/2024; unknown: as the data shows
  std::size_t width = 0;                  // how many fields are expected where `fields` is empty; 0: any number
  ClockKind clock = ClockKind::kUnknown;
  double time_unit_ms = 0;                              // of a time that is a number; 0: as the data shows
  std::string time_zone = {};                           // of dates without a zone; empty: that of the time's name, or local
  std::string time_format = {};                         // as for strptime(); empty: the usual patterns
  std::string encoding = {};                            // of text without a byte order mark; empty: UTF-8
  RepeatedHour repeated_hour = RepeatedHour::kUnknown;  // where the order of the readings does not show it
  bool is_one_sensor = false;                           // `sensor: none`: no column is suspected of naming sensors
  bool has_long_windows = true;                         // otherwise each reading is a window, which cannot mix sensors
  bool operator==(const ReadingFormat&) const = default;
};

// From the least to the most severe.
enum class ReadingFault : std::uint8_t {
  kNone,
  kUnavailable,  // a field has a word such as "unavailable", or null or NaN
  kMissing,      // a field is absent or empty
  kMalformed,    // the row cannot be parsed, or its time cannot
};

// A time as the data has it. Only its source's other times show what it means (source_clock.h).
struct WrittenTime {
  std::string text = {};
  std::optional<double> number = {};  // if the text is one, and no date
  double unit_ms = 0;                 // that the name of its column or key states; 0: none
  std::string zone = {};              // that this name states
  bool has_other_columns = false;     // or keys, which are not read and may hold the time or a part of it
  bool is_usual = false;              // a date with a time of day, under a usual name
  std::string name = {};              // of its column or key
};

// Of a column or key that is not read.
struct UnusedCell {
  std::string name;
  std::string text;
};

struct ReadingTime {
  double ms = 0;
  bool is_date = false;  // `ms` counts from 1970. Otherwise from any origin
  bool is_day = false;   // it was written without a time of day
};

struct Reading {
  std::vector<double> values = {};  // one for each field, NaN where it has no number; may be empty if malformed
  std::optional<ReadingTime> time = {};
  std::string sensor = {};
  std::vector<std::string> labels = {};
  ReadingFault fault = ReadingFault::kNone;
  std::string why = {};      // of the fault, with its line
  std::size_t line = 0;      // from 1; 0: of a message
  bool shares_time = false;  // it follows the first of a batch that has one time for all
  std::optional<WrittenTime> written = {};
  std::vector<WrittenTime> possible_times = {};        // its dates, if there is a choice (time_choice.h)
  std::optional<std::vector<UnusedCell>> unused = {};  // of a long CSV text, only some runs of rows have them
};

// How a reading reached this process.
struct ReadingArrival {
  std::string_view sensor = {};        // such as its topic; a sensor that the reading names itself is appended after a slash
  std::optional<SteadyTime> at = {};   // nothing: it comes from a file
  bool is_retained = false;            // a broker has stored it for an unknown time
  std::optional<double> wall_ms = {};  // `at` since 1970; it only chooses between the meanings of a time
  std::optional<Millis> waited = {};   // it comes from a broker's backlog, and is at most so old
};

// False stops the parser.
using TakeReading = std::function<bool(const Reading&)>;

}  // namespace tideline::series
