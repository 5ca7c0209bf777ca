// Any bytes as a file, a message and a stream of readings: a stream gives the same readings in any pieces, a usable reading has
// finite values, and every reading ends as one counted outcome. The first byte chooses the format, and may make the
// first line its `time_format`.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <numeric>

#include "core/series/reading_parser.h"
#include "core/series/sensor_windows.h"
#include "core/series/time_cells.h"

using namespace tideline;
using namespace tideline::series;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  std::string_view text(reinterpret_cast<const char*>(data) + 1, size - 1);
  ReadingFormat format{.width = 2};
  if ((data[0] & 1U) != 0) format.fields = {"x", "a.y"};
  if ((data[0] & 2U) != 0) format.sensor = "id";
  if ((data[0] & 4U) != 0) format.time = "at";
  if ((data[0] & 0x90U) == 0x90U) format.encoding = "shift_jis";
  if ((data[0] & 0xa0U) == 0xa0U) format.time_zone = "Europe/Prague";
  if ((data[0] & 0xc0U) == 0xc0U) {
    format.time_format = text.substr(0, std::min(text.find('\n'), kTimeBytesMax));
    if (!is_time_format(format.time_format)) return 0;
    text.remove_prefix(format.time_format.size());
  }
  const OnInvalid rule = (data[0] & 8U) != 0 ? OnInvalid::kJoin : OnInvalid::kRepeat;
  SensorWindows windows({.length = 3, .hop = 2, .channels = 2}, format.fields, {.on_invalid = rule, .rate_hz = 1});
  std::uint64_t taken = 0;
  const auto take = [&](const Reading& reading) {
    ++taken;
    (void)windows.add(reading, {}, [](const std::string&, const SampleWindow& window) {
      if (!std::ranges::all_of(window.values, [](float value) { return std::isfinite(value); })) std::abort();
    });
    return true;
  };
  const auto count_stream = [&](std::size_t piece) {
    const std::uint64_t before = taken;
    ReadingStream stream("stream", format, take);
    Status done;
    for (std::size_t at = 0; done && at < text.size(); at += piece) done = stream.add(text.substr(at, piece));
    if (done) (void)stream.end();
    return taken - before;
  };
  SourceClock clock(format);
  parse_message(text, format, clock, {.at = SteadyTime(), .wall_ms = 1.7e12}, take);
  if (taken == 0) std::abort();
  (void)parse_readings(text, "body", format, clock, {.at = SteadyTime() + std::chrono::seconds(3)}, take);
  (void)parse_readings(text, "file", format, take);
  if (count_stream(size) != count_stream(3)) std::abort();
  const ReadingCounts& counts = windows.counts();
  if (std::accumulate(counts.outcomes.begin(), counts.outcomes.end(), counts.waiting) != counts.read) std::abort();
  (void)to_json_text(counts);
  return 0;
}
