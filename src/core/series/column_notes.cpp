#include "core/series/column_notes.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

// A sender chooses the keys.
constexpr std::size_t kNotedNamesMax = 200, kNotedNameBytesMax = 80;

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
  // Most rows have the columns of the first.
  if (reading.unused && !has_more_ && !std::ranges::equal(*reading.unused, unused_, {}, &UnusedCell::name))
    for (const UnusedCell& cell : *reading.unused)
      if (cell.name != kTitleZone) note(unused_, cell.name);
  return has_changed;
}

std::string ColumnNotes::describe() const {
  if (!has_readings_) return {};
  std::string text = times_.empty() ? "no time" : "time: " + list_of_names(times_);
  if (!unused_.empty()) text += "; not read: " + list_of_names(unused_) + (has_more_ ? " and more" : "");
  return text;
}

}  // namespace tideline::series
