#include "core/series/time_choice.h"

#include <algorithm>
#include <utility>

#include "core/series/time_survey.h"

namespace tideline::series {

void TimeChoice::observe(const Reading& reading, const ReadingArrival& arrival) {
  // A coarse clock gives several readings one time, but the time of the last boot or service changes far more rarely.
  constexpr std::size_t kReadingsPerTimeMax = 16;
  if (is_usual_ || (reading.possible_times.empty() && latest_.empty())) return;
  if (latest_.size() > kClockSensorsMax) latest_.clear();
  const std::hash<std::string_view> hash;
  std::vector<Seen>& now = latest_[31 * hash(arrival.sensor) + hash(reading.sensor)];
  const std::vector<Seen> before = std::exchange(now, {});
  for (const WrittenTime& time : reading.possible_times) {
    if (time.text.empty() || is_usual_ || (time_ && !time.is_usual)) continue;
    const auto seen = std::ranges::find(before, hash(time.name), &Seen::name);
    const bool is_same = seen != before.end() && seen->text == hash(time.text), has_changed = seen != before.end() && !is_same;
    // A live source cannot wait for the first step of a coarse clock.
    is_usual_ = time.is_usual && (has_changed || arrival.at);
    if (is_usual_ || (has_changed && seen->readings <= kReadingsPerTimeMax)) time_ = time.name;
    now.push_back({hash(time.name), hash(time.text), is_same ? seen->readings + 1 : 1});
  }
}

void TimeChoice::apply(Reading& reading) const {
  const auto found = std::ranges::find_if(reading.possible_times, [&](const WrittenTime& time) { return time.name == time_; });
  if (found == reading.possible_times.end() || (reading.written && reading.written->name == time_)) return;
  if (reading.written && reading.unused) reading.unused->push_back({reading.written->name, reading.written->text});
  reading.written = *found;
}

}  // namespace tideline::series
