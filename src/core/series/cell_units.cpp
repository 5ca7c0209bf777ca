#include "core/series/cell_units.h"

#include <algorithm>
#include <array>

#include "core/base/characters.h"
#include "core/series/cells.h"

namespace tideline::series {
namespace {

// Any word would make a number of "3 errors" and of "10 AM".
bool is_unit(std::string_view text) {
  static constexpr auto kUnits = std::to_array<std::string_view>(
      {"%",       "%H",      "%RH", "\u00b0", "\u00b0C", "\u00b0F", "\u2103", "K",   "V",   "A",   "W",   "Wh",
       "Ah",      "VA",      "var", "VAr",    "J",       "Hz",      "\u03a9", "Pa",  "bar", "psi", "Hg",  "m",
       "m\u00b2", "m\u00b3", "m3",  "g",      "l",       "L",       "s",      "min", "h",   "N",   "Nm",  "S",
       "B",       "rpm",     "ppm", "ppb",    "lx",      "lux",     "dB",     "dBm", "dBA", "mph", "gpm", "cfm"});
  static constexpr auto kPrefixes =
      std::to_array<std::string_view>({"", "k", "M", "G", "h", "c", "m", "u", "\u00b5", "\u03bc", "n"});
  const auto is_simple = [](std::string_view part) {
    return std::ranges::any_of(kPrefixes, [&](std::string_view prefix) {
      return part.starts_with(prefix) && std::ranges::count(kUnits, part.substr(prefix.size())) > 0;
    });
  };
  const std::size_t slash = text.find('/');
  return is_simple(text.substr(0, slash)) && (slash == std::string_view::npos || is_simple(text.substr(slash + 1)));
}

}  // namespace

std::string_view unit_of_cell(std::string_view cell) {
  const std::size_t end = cell.find_first_not_of("0123456789+-.,' ");
  if (end == std::string_view::npos) return {};
  const std::string_view unit = trim_blanks(cell.substr(end));
  return cell.ends_with(unit) && is_unit(unit) && is_number_cell(cell.substr(0, end)) ? unit : std::string_view();
}

std::string without_units(std::string_view row) {
  std::string plain;
  while (!row.empty()) {
    const std::string_view cell = row.substr(0, row.find_first_of(",;|\t\"\r"));
    plain += cell.substr(0, cell.size() - unit_of_cell(cell).size());
    plain += row.substr(cell.size(), 1);
    row.remove_prefix(std::min(row.size(), cell.size() + 1));
  }
  return plain;
}

}  // namespace tideline::series
