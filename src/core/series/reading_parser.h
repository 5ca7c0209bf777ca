// Readings from CSV, JSON and JSON lines (docs/guides/sensors.md). A row that cannot be used is still a reading, with its fault.
// An error is kInvalidArgument and concerns the whole text: a column that does not exist, or numbers or times that are ambiguous.
//
//   TIDELINE_TRY(const auto fields, parse_readings(bytes, "pump.csv", {.fields = {"x", "y"}}, [&](const Reading& reading) {
//     if (reading.fault == ReadingFault::kNone) use(reading.values);
//     return true;
//   }));
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"
#include "core/series/source_clock.h"

namespace tideline::series {

// A whole file, in the encoding of its byte order mark or of `format`, oldest reading first. An error comes before any reading.
// Returns the names of the fields. `name` is for messages.
Result<std::vector<std::string>> parse_readings(std::string_view bytes, std::string_view name, const ReadingFormat& format,
                                                const TakeReading& take);
// The same for one of many texts of a source, such as a request body. `clock` is that source's.
Result<std::vector<std::string>> parse_readings(std::string_view bytes, std::string_view name, const ReadingFormat& format,
                                                SourceClock& clock, const ReadingArrival& arrival, const TakeReading& take);
// Only the names, from the first rows. Numbers and times may be ambiguous.
Result<std::vector<std::string>> parse_field_names(std::string_view bytes, std::string_view name, const ReadingFormat& format);

// One MQTT message: JSON, a plain value, or a row of numbers. Gives at least one reading, and never fails.
void parse_message(std::string_view payload, const ReadingFormat& format, SourceClock& clock, const ReadingArrival& arrival,
                   const TakeReading& take);

// Text that arrives in pieces, such as a command's output. Not thread-safe.
class ReadingStream {
 public:
  ReadingStream(std::string name, ReadingFormat format, TakeReading take);
  ~ReadingStream();
  ReadingStream(const ReadingStream&) = delete;
  ReadingStream& operator=(const ReadingStream&) = delete;

  // After an error the stream is of no further use.
  Status add(std::string_view piece, const ReadingArrival& arrival = {});
  // Parses a last line that has no line end.
  Status end();

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace tideline::series
