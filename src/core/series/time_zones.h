// The zones of written times: offsets, names of the system's zone database, and the machine's local time. Not thread-safe.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include <cctz/time_zone.h>

#include "core/base/result.h"
#include "core/series/time_cells.h"

namespace tideline::series {

// `words` has a blank on each side of each.
inline bool is_among(const std::string& word, std::string_view words) { return words.contains(" " + word + " "); }

// Whether `time_zone` can have this value: "local", an offset, or a name such as Europe/Prague.
bool is_time_zone(const std::string& text);
// The zone that a name such as "time_utc" or "Time (CET)" states, which may be unclear; empty if it states none. Brackets are
// taken for a zone unless they hold a unit, a pattern or a known word.
std::string zone_in_name(std::string_view name);
// What a title or another row without a reading says of a zone, which may be unclear; empty if nothing.
std::string zone_in_text(std::string_view text);
// Such as "Time zone:" or "utc_offset".
bool has_zone_label(std::string_view text);
// The name under which that joins the unused cells of each row.
inline constexpr std::string_view kTitleZone = "time zone of the title";

// The moments that a date stands for. They differ in the hour that the end of summer time repeats.
struct Moments {
  double first_ms = 0;
  double second_ms = 0;
  bool is_repeated() const { return first_ms != second_ms; }
};

// Why moments_of() has found nothing, for behind the cell's text.
const char* why_no_moment(const TimeCell& cell);

class TimeZones {
 public:
  explicit TimeZones(std::string stated) : stated_(std::move(stated)) {}

  // `ms`: one of the cell's. Its zone is the cell's own, or the stated one, or `of_name`, or local time. Nothing: that zone has
  // no such time, or not the cell's abbreviation. kInvalidArgument if `of_name` is unclear.
  Result<std::optional<Moments>> moments_of(const TimeCell& cell, double ms, const std::string& of_name);
  // For a time that was read as local time, and another cell of its data. A zone there may be that of the times, or only the
  // sensor's, so it is never used: kInvalidArgument unless it is clearly that of local time, or one is stated.
  Status check_local(std::string_view name, std::string_view cell, double utc_ms);

 private:
  const std::optional<cctz::time_zone>& find(const std::string& name);
  // Whether an abbreviation, an offset, a name or a city clearly is the machine's zone at that time.
  bool is_local(const std::string& zone, double utc_ms);

  std::string stated_;
  std::map<std::string, std::optional<cctz::time_zone>> found_;
};

}  // namespace tideline::series
