#include "core/series/csv_readings.h"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/csv_cells.h"
#include "core/base/text.h"
#include "core/series/cell_units.h"
#include "core/series/time_cells.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

// The years 2000 to 2049, in days since 1900.
constexpr double kDayNumberMin = 36'526;
constexpr double kDayNumberMax = 54'789;

}  // namespace

// Semicolons are the delimiter of countries with a decimal comma, where "1.234" may be above a thousand.
CsvReadings::CsvReadings(CsvLayout layout, const ReadingFormat& format)
    : first_layout_(layout),
      layout_(std::move(layout)),
      numbers_(format.decimal, layout_.delimiter == ';' ? '\0' : '.'),
      may_have_day_numbers_(format.time.empty() && format.clock == ClockKind::kUnknown && format.time_unit_ms == 0),
      is_time_stated_(!parse_time_pattern(format.time).empty()) {
  // A column without a name is a data frame's index.
  std::size_t others = 0;
  for (std::size_t column = 0; column < layout_.columns.size(); ++column)
    others += layout_.columns[column].empty() || layout_.is_time(column) || column == layout_.sensor ? 0U : 1U;
  has_other_columns_ = others > layout_.fields.size() + layout_.labels.size();
}

std::string_view CsvReadings::cell(std::size_t column) const {
  return column < cells_.size() ? std::string_view(cells_[column]) : std::string_view();
}

Result<std::string_view> CsvReadings::number_of(std::size_t field) {
  const std::string_view text = cell(layout_.fields[field]);
  units_.resize(layout_.fields.size());
  std::optional<std::string>& known = units_[field];
  if (known && known->empty()) return text;
  const std::string_view unit = unit_of_cell(text);
  if (!known && (!unit.empty() || is_number_cell(text))) known = unit;
  if (unit.empty() || unit == known) return text.substr(0, text.size() - unit.size());
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the column '{}' has both {} and {}: export it in one unit, or without formatting",
                           printable(layout_.columns[layout_.fields[field]], 40), known.value_or(""), unit)};
}

void CsvReadings::survey(std::string_view row) {
  if (!split_cells(row, layout_.delimiter, cells_)) return;
  if (const auto is_header = follow_header(cells_, layout_); !is_header || *is_header || row.starts_with('#')) return;
  for (std::size_t field = 0; field < layout_.fields.size(); ++field)
    if (const auto number = number_of(field)) numbers_.survey(*number);
  if (!layout_.times.presumed) return;
  const std::vector<TimePiece>& pieces = layout_.times.presumed->pieces;
  const std::string_view time = cell(pieces[pieces.size() > 1 ? 1 : 0].column);
  if (pieces.size() == 1 && layout_.times.presumed->is_number(time)) numbers_.survey(time);
  // HHMMSS without its leading zeros looks like HHMM until one o'clock.
  if (!is_time_stated_ && pieces.size() > 1 && pieces[1].digits == 4 && time.size() > 4 && is_whole_number(time))
    first_layout_.times.presumed->pieces[1].digits = 6;
}

Result<WrittenTime> CsvReadings::time_at(const TimePlace& place, NumberReader& numbers) const {
  WrittenTime time = place.read([&](const TimePiece& piece) { return std::string(cell(piece.column)); });
  time.has_other_columns = has_other_columns_;
  if (!place.is_number(time.text)) return time;
  TIDELINE_TRY(const CellValue value, numbers.read(time.text));
  time.number = value.number;
  return time;
}

Status CsvReadings::read_time(Reading& reading) {
  TIDELINE_TRY(reading.written, time_at(*layout_.times.presumed, numbers_));
  const WrittenTime& time = *reading.written;
  if (!time.number || !std::exchange(may_have_day_numbers_, false) || time.unit_ms > 0) return {};
  if (*time.number < kDayNumberMin || *time.number >= kDayNumberMax) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the time '{}' may be a spreadsheet's number for a date: format the column as a date and time, or "
                           "write `time: {}` if it counts seconds",
                           printable(time.text), layout_.times.presumed->pieces[0].column + 1)};
}

void CsvReadings::read_unused(Reading& reading) {
  NumberReader numbers = numbers_;
  for (const TimePlace& place : layout_.times.possible)
    if (auto time = time_at(place, numbers)) reading.possible_times.push_back(std::move(*time));
  reading.unused.emplace();
  // A column without a name is a data frame's index.
  for (std::size_t column = 0; column < layout_.columns.size(); ++column)
    if (!layout_.columns[column].empty() && layout_.is_unused(column))
      reading.unused->push_back({layout_.columns[column], std::string(cell(column))});
  if (!first_layout_.title_zone.empty()) reading.unused->push_back({std::string(kTitleZone), first_layout_.title_zone});
}

Result<bool> CsvReadings::read(std::string_view row, std::size_t line, Reading& reading) {
  const bool is_well_formed = split_cells(row, layout_.delimiter, cells_);
  const auto is_empty = [](const std::string& text) { return text.empty(); };
  if (std::ranges::all_of(cells_, is_empty)) return false;
  TIDELINE_TRY(const bool is_header, follow_header(cells_, layout_));
  if (is_header || row.starts_with("# ")) return false;
  reading.values.clear();
  reading = {.values = std::move(reading.values), .line = line};
  if (layout_.sensor) reading.sensor = cell(*layout_.sensor);
  for (const std::size_t column : layout_.labels) reading.labels.emplace_back(cell(column));
  while (cells_.size() > layout_.columns.size() && cells_.back().empty()) cells_.pop_back();
  if (!is_well_formed) {
    add_fault(reading, ReadingFault::kMalformed, "a quote is not closed, or text follows it");
    return true;
  }
  // Its cells may have moved to other columns; spaces cannot show which cell is empty.
  if (cells_.size() > layout_.columns.size() || (layout_.delimiter == ' ' && cells_.size() < layout_.columns.size())) {
    add_fault(reading, ReadingFault::kMalformed,
              fmt::format("expected {} cells, found {}{}", layout_.columns.size(), cells_.size(),
                          layout_.delimiter == ',' ? " (numbers with a comma need quotes, or semicolons between them)" : ""));
    return true;
  }
  read_unused(reading);
  if (layout_.times.presumed) TIDELINE_CHECK_OK(read_time(reading));
  if (layout_.sensor && reading.sensor.empty()) add_fault(reading, ReadingFault::kMalformed, "the sensor's name is missing");
  for (std::size_t field = 0; field < layout_.fields.size(); ++field) {
    const std::size_t column = layout_.fields[field];
    TIDELINE_TRY(const std::string_view number, number_of(field));
    TIDELINE_TRY(const CellValue value, numbers_.read(number));
    add_value(reading, value, layout_.columns[column], cell(column));
  }
  return true;
}

}  // namespace tideline::series
