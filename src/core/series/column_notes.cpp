#include "core/series/column_notes.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/sensor_column.h"

namespace tideline::series {
namespace {

// A sender chooses the keys.
constexpr std::size_t kNotedNamesMax = 200, kNotedNameBytesMax = 80;
// The first readings show whether a column takes turns, in blocks of this many.
constexpr std::size_t kJudgedReadings = 32;

std::string list_of_names(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) text += fmt::format("{}'{}'", text.empty() ? "" : ", ", printable(name));
  return text;
}

}  // namespace

bool ColumnNotes::add(const Reading& reading) {
  if (reading.values.empty()) return false;
  bool has_changed = !std::exchange(has_readings_, true);
  const auto note = [&](std::vector<std::string>& names, std::string_view whole) {
    const std::string_view name = whole.substr(0, kNotedNameBytesMax);
    if (name.empty() || std::ranges::count(names, name) + std::ranges::count(times_, name) > 0) return;
    if (names.size() == kNotedNamesMax) {
      has_changed = !std::exchange(has_more_, true) || has_changed;
      return;
    }
    std::erase(unused_, name);
    names.emplace_back(name);
    has_changed = true;
  };
  if (reading.written) note(times_, reading.written->name);
  if (reading.unused)
    for (const UnusedCell& cell : *reading.unused) note(unused_, cell.name);
  return follow_turns(reading) || has_changed;
}

bool ColumnNotes::follow_turns(const Reading& reading) {
  if (!reading.sensor.empty() || !in_turns_.empty() || followed_ == kCheckedRun) return false;
  if (reading.unused)
    for (const UnusedCell& cell : *reading.unused)
      if (std::ranges::count(unused_, cell.name) > 0 && !cell.text.empty())
        first_cells_[cell.name].push_back(cell.text.substr(0, kNotedNameBytesMax));
  // Training takes a machine's number for a field.
  for (std::size_t field = 0; field < std::min(reading.values.size(), kNotedNamesMax); ++field)
    if (const double value = reading.values[field]; value == std::floor(value))
      first_cells_[field_label(field)].push_back(fmt::to_string(value));
  if (++followed_ % kJudgedReadings != 0) return false;
  // An unused column comes before a field, and then the one that changes most.
  std::pair<bool, std::size_t> best;
  for (const auto& [name, cells] : std::exchange(first_cells_, {})) {
    const std::pair rank(std::ranges::count(unused_, name) > 0, cells.size() == kJudgedReadings ? count_turns(cells) : 0);
    if (rank.second == 0 || rank <= best) continue;
    best = rank;
    in_turns_ = name;
  }
  return !in_turns_.empty();
}

std::string ColumnNotes::describe() const {
  if (!has_readings_) return {};
  std::string text = times_.empty() ? "no time" : "time: " + list_of_names(times_);
  if (!unused_.empty()) text += "; not read: " + list_of_names(unused_) + (has_more_ ? " and more" : "");
  if (!in_turns_.empty()) text += sensor_advice(in_turns_);
  return text;
}

}  // namespace tideline::series
