#include "core/series/time_parts.h"

#include <algorithm>
#include <utility>

#include "core/base/characters.h"
#include "core/series/cells.h"
#include "core/series/time_cells.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

// "06:00-07:00", "0600-0700" and "06 - 07" as their start; anything else is unchanged.
std::string start_of_interval(std::string cell) {
  constexpr std::string_view kEnDash = "\u2013";
  if (const std::size_t at = cell.find(kEnDash); at != std::string::npos) cell.replace(at, kEnDash.size(), " - ");
  const std::size_t dash = cell.find('-');
  if (dash == std::string::npos) return cell;
  const std::string_view start = trim_blanks(std::string_view(cell).substr(0, dash)),
                         end = trim_blanks(std::string_view(cell).substr(dash + 1));
  const bool are_times = start.find(':') <= 2 && std::ranges::count(start, ':') == std::ranges::count(end, ':');
  // "07-14" may be a month and a day.
  const bool are_numbers =
      is_whole_number(start) && is_whole_number(end) && (cell[dash - 1] == ' ' || (start.size() == 4 && end.size() == 4));
  return are_times || are_numbers ? std::string(start) : cell;
}

}  // namespace

std::vector<TimePiece> parse_time_pattern(std::string_view pattern) {
  std::vector<TimePiece> pieces;
  for (;;) {
    const std::size_t open = pattern.find('{'), close = pattern.find('}', open);
    if (close == std::string_view::npos) break;
    std::string name(pattern.substr(open + 1, close - open - 1));
    const bool has_digits = name.size() > 2 && name[name.size() - 2] == ':' && is_whole_number(name.substr(name.size() - 1));
    const auto digits = static_cast<std::size_t>(has_digits ? name.back() - '0' : 0);
    if (has_digits) name.resize(name.size() - 2);
    pieces.push_back({.text = std::string(pattern.substr(0, open)), .name = std::move(name), .digits = digits});
    pattern.remove_prefix(close + 1);
  }
  if (!pieces.empty() && !pattern.empty()) pieces.push_back({.text = std::string(pattern)});
  return pieces;
}

TimePlace::TimePlace(std::vector<TimePiece> all, const ReadingFormat& format)
    : pieces(std::move(all)),
      is_verbatim(!format.time_format.empty()),
      is_joined(!is_verbatim && (pieces.size() > 1 || format.time.ends_with('}'))) {
  for (const TimePiece& piece : pieces) {
    if (piece.name) common.name += (common.name.empty() ? "" : " + ") + *piece.name;
    if (piece.name && common.zone.empty()) common.zone = zone_in_name(*piece.name);
  }
  common.unit_ms = unit_ms_of_name(common.name);
}

WrittenTime TimePlace::read(const std::function<std::string(const TimePiece&)>& cell_of) const {
  WrittenTime time = common;
  std::string& text = time.text;
  for (const TimePiece& piece : pieces) {
    text += piece.text;
    if (!piece.name) continue;
    std::string cell = is_joined && !piece.has_zone ? start_of_interval(cell_of(piece)) : cell_of(piece);
    if (cell.size() < piece.digits && is_whole_number(cell)) cell.insert(0, piece.digits - cell.size(), '0');
    // A day that the next column completes, or one of six digits.
    const bool has_next = pieces.size() > 1 && pieces[1].name && pieces[1].text == " ";
    const bool is_day =
        is_joined && text.empty() && (has_next ? is_whole_number(cell_of(pieces[1]).substr(0, 1)) : cell.size() == 6);
    text += is_day ? plain_day(cell) : cell;
  }
  if (!is_joined || text.size() > kTimeBytesMax || text.find(':') != std::string::npos || is_time_cell(text)) return time;
  for (std::size_t space = text.find(' '); space != std::string::npos; space = text.find(' ', space + 1))
    if (const auto clock = with_colons(std::string_view(text).substr(space + 1))) {
      text.replace(space + 1, std::string::npos, *clock);
      break;
    }
  return time;
}

bool TimePlace::is_number(std::string_view text) const {
  if (is_verbatim || text.find(':') != std::string_view::npos) return false;
  return is_whole_number(text) || (is_number_cell(text) && !is_time_cell(text));
}

std::optional<std::string> with_colons(std::string_view cell) {
  std::string time(cell);
  std::ranges::replace(time, '.', ':');
  const std::size_t length = std::min(time.find_first_not_of("0123456789:"), time.size());
  const bool has_dots = time.find(':') < length;
  if (!has_dots && length == 6) time.insert(4, ":");
  if (!has_dots && length != 3 && length != 5) time.insert(std::min<std::size_t>(2, length), length > 2 ? ":" : ":00");
  // "0.25" is rather a fraction.
  return (!has_dots || length == 5 || length >= 7) && is_time_cell(time) ? std::optional(std::move(time)) : std::nullopt;
}

std::string plain_day(std::string_view cell) {
  if (cell.size() == 6 && is_whole_number(cell)) return std::string(cell).insert(4, "/").insert(2, "/");
  // As a data frame writes a day in JSON.
  if (cell.size() == 13 && is_whole_number(cell) && std::stoll(std::string(cell)) % 86'400'000 == 0)
    return cctz::format("%F", cctz::time_point<cctz::seconds>(cctz::seconds(std::stoll(std::string(cell)) / 1000)), {});
  for (const std::string_view midnight :
       {"T00:00:00.000", " 00:00:00", "T00:00:00", " 00:00:00.000", " 00:00", " 0:00", " 12:00:00 AM"})
    if (cell.ends_with(midnight)) return std::string(cell.substr(0, cell.size() - midnight.size()));
  return std::string(cell);
}

}  // namespace tideline::series
