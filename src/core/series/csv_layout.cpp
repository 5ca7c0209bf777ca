#include "core/series/csv_layout.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/csv_cells.h"
#include "core/base/encoding.h"
#include "core/base/text.h"
#include "core/series/cell_units.h"
#include "core/series/cells.h"
#include "core/series/time_cells.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

using Cells = std::vector<std::string>;
using Rows = std::span<const std::string_view>;

// By preference: a file with semicolons or tabs may have commas in its numbers, and any may have spaces in its times.
constexpr std::array<char, 5> kDelimiters{'\t', ';', '|', ',', ' '};
constexpr std::size_t kColumnsMax = 16'384;
constexpr std::size_t kColumnsShown = 12;

Error layout_error(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

Cells cells_of(std::string_view row, char delimiter) {
  Cells cells;
  (void)split_cells(row, delimiter, cells);
  return cells;
}

std::size_t count_numbers(const Cells& cells) { return static_cast<std::size_t>(std::ranges::count_if(cells, is_number_cell)); }
std::size_t count_filled(const Cells& cells) { return cells.size() - static_cast<std::size_t>(std::ranges::count(cells, "")); }

// "# x,y,z" is NumPy's header.
std::string_view uncommented(std::string_view row) { return row.substr(row.starts_with("# ") ? 2 : 0); }

// "3" as the position 2.
std::optional<std::size_t> column_number(std::string_view name) {
  std::size_t number = 0;
  const auto [rest, error] = std::from_chars(name.data(), name.data() + name.size(), number);
  return error == std::errc() && rest == name.data() + name.size() && number > 0 ? std::optional(number - 1) : std::nullopt;
}

// The exact name, or else the name in any case.
std::vector<std::size_t> columns_named(const Cells& columns, std::string_view name) {
  std::vector<std::size_t> exact, similar;
  for (std::size_t i = 0; i < columns.size(); ++i)
    if (is_same_name(columns[i], name)) (columns[i] == name ? exact : similar).push_back(i);
  return exact.empty() ? similar : exact;
}

std::string list_of_columns(const Cells& names) {
  std::string text;
  for (std::size_t i = 0; i < std::min(names.size(), kColumnsShown); ++i)
    text += fmt::format("{}'{}'", i == 0 ? "" : ", ", printable(names[i], 40));
  return names.size() > kColumnsShown ? text + ", ..." : text;
}

Result<std::size_t> find_column(const CsvLayout& layout, const std::string& name) {
  const std::vector<std::size_t> found = columns_named(layout.columns, name);
  if (found.size() == 1) return found[0];
  if (found.size() > 1)
    return layout_error(fmt::format("columns {} and {} are both named '{}': rename one, or give its number", found[0] + 1,
                                    found[1] + 1, printable(name)));
  if (const auto number = column_number(name); number && *number < layout.columns.size()) return *number;
  if (!layout.has_header)
    return layout_error(fmt::format("there is no header row to find '{}' in: add one, or give a column's number, 1 to {}",
                                    printable(name), layout.columns.size()));
  return layout_error(
      fmt::format("there is no column '{}'; the columns are {}", printable(name), list_of_columns(layout.columns)));
}

// The row that has all the fields' names, with the delimiter that splits it best.
std::optional<CsvLayout> find_named_header(Rows rows, std::span<const char> delimiters, const ReadingFormat& format) {
  if (std::ranges::all_of(format.fields, [](const std::string& name) { return column_number(name).has_value(); }))
    return std::nullopt;
  for (std::size_t row = 0; row < rows.size(); ++row) {
    const std::string_view text = uncommented(rows[row]);
    for (const char delimiter : delimiters) {
      Cells cells = cells_of(text, delimiter);
      const auto is_there = [&](const std::string& name) { return !columns_named(cells, name).empty(); };
      if (cells.size() > kColumnsMax || !std::ranges::all_of(format.fields, is_there)) continue;
      // A title may mention the fields.
      const bool has_data = row + 1 < rows.size() && count_numbers(cells_of(rows[row + 1], delimiter)) > 0;
      if (delimiter == ' ' && cells.size() > 1 && !has_data) continue;
      return CsvLayout{.delimiter = cells.size() > 1 ? delimiter : '\0',
                       .first_row = row + 1,
                       .columns = std::move(cells),
                       .has_header = true};
    }
  }
  return std::nullopt;
}

// R writes the names of the rows in a first column, which has no cell in the header.
std::optional<CsvLayout> find_header_of_named_rows(Rows rows, std::span<const char> delimiters) {
  for (const char delimiter : delimiters) {
    Cells header = cells_of(rows[0], delimiter);
    if (rows.size() < 2 || header.size() >= kColumnsMax || count_numbers(header) > 0 || rows[0].starts_with('#')) continue;
    // Without quotes, the extra cell may be the half of a number with a decimal comma, or the header a title.
    const bool has_quotes = std::ranges::all_of(rows, [](std::string_view row) { return row.starts_with('"'); });
    std::set<std::string> names;
    const auto is_named_row = [&](std::string_view row) {
      const Cells cells = cells_of(row, delimiter);
      if (cells.size() != header.size() + 1 || cells.back().empty() || !names.insert(cells[0]).second) return false;
      if (has_quotes) return delimiter != ',' || is_whole_number(cells[0]) || !is_time_cell(cells[0]);
      return header.size() > 1 && is_whole_number(cells[0]) && is_time_name(header[0]) && is_time_cell(cells[1]);
    };
    if (!std::ranges::all_of(rows.subspan(1), is_named_row) || (header.size() == 1 && !is_whole_number(*names.begin()))) continue;
    header.insert(header.begin(), "");
    return CsvLayout{.delimiter = delimiter, .first_row = 1, .columns = std::move(header), .has_header = true};
  }
  return std::nullopt;
}

std::size_t most_frequent(const std::map<std::size_t, std::size_t>& counts) {
  return std::ranges::max_element(counts, {}, [](const auto& entry) { return std::pair(entry.second, entry.first); })->first;
}

// The first that splits most rows of data.
char find_delimiter(Rows rows, std::span<const char> delimiters) {
  const auto data_rows = std::ranges::count_if(rows, is_data_row);
  for (const char delimiter : delimiters) {
    const auto is_split = [&](std::string_view row) {
      const Cells cells = cells_of(row, delimiter);
      return cells.size() > 1 && std::ranges::any_of(cells, is_value_cell);
    };
    if (const auto split = std::ranges::count_if(rows, is_split); split > 0 && 2 * split >= data_rows) return delimiter;
  }
  return '\0';
}

// Without names to look for, the header is the fullest row without numbers above the data.
Result<CsvLayout> find_any_header(Rows rows, std::span<const char> delimiters) {
  CsvLayout layout{.delimiter = find_delimiter(rows, delimiters)};
  std::vector<Cells> table;
  std::map<std::size_t, std::size_t> rows_by_values;
  const auto count_values = [](const Cells& cells) {
    return static_cast<std::size_t>(std::ranges::count_if(cells, is_value_cell));
  };
  for (const std::string_view row : rows) {
    // InfluxDB's annotations look like data and like a header.
    const bool is_annotation = row.starts_with("#group,") || row.starts_with("#datatype,") || row.starts_with("#default,");
    table.push_back(is_annotation ? Cells() : cells_of(uncommented(row), layout.delimiter));
    if (const std::size_t values = count_values(table.back()); values > 0) ++rows_by_values[values];
  }
  if (rows_by_values.empty())
    return layout_error(fmt::format("expected rows of numbers as CSV or JSON, found '{}'", printable(rows.back(), 60)));
  const std::size_t usual = most_frequent(rows_by_values);
  const auto data = std::ranges::find_if(table, [&](const Cells& cells) { return count_values(cells) >= usual; });
  if (data->size() > kColumnsMax) return layout_error(fmt::format("expected at most {} columns", kColumnsMax));
  // A row of units follows the header, and a title of one cell comes before that of a single column.
  std::size_t fullest = usual - 1;
  for (auto row = table.begin(); row != data; ++row) {
    const std::size_t filled = count_filled(*row);
    if (count_numbers(*row) > 0 || row->size() > kColumnsMax ||
        (filled <= fullest && !(filled == 1 && fullest == 1 && usual == 1)))
      continue;
    fullest = filled;
    layout.columns = *row;
    layout.first_row = static_cast<std::size_t>(row - table.begin()) + 1;
    layout.has_header = true;
  }
  if (layout.has_header) return layout;
  // Rows with some values missing are data too.
  const auto first = std::ranges::find_if(
      table, [&](const Cells& cells) { return cells.size() == data->size() || count_values(cells) == cells.size(); });
  layout.first_row = static_cast<std::size_t>(first - table.begin());
  for (std::size_t i = 0; i < data->size(); ++i) layout.columns.push_back(std::to_string(i + 1));
  return layout;
}

// Whether most of the column's filled cells are of that kind.
template <typename Kind>
bool is_column_of(const std::vector<Cells>& data, std::size_t column, const Kind& is_kind) {
  std::ptrdiff_t lead = 0;
  for (const Cells& cells : data)
    if (column < cells.size() && !cells[column].empty()) lead += is_kind(cells[column]) ? 1 : -1;
  return lead > 0;
}

Status find_time(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout) {
  const bool is_name = !columns_named(layout.columns, format.time).empty();
  if (std::vector<TimePiece> pieces = parse_time_pattern(is_name ? "" : format.time); !pieces.empty()) {
    for (TimePiece& piece : pieces) {
      if (!piece.name) continue;
      TIDELINE_TRY(piece.column, find_column(layout, *piece.name));
      piece.name = layout.columns[piece.column];
    }
    layout.times.presumed.emplace(std::move(pieces), format);
    return {};
  }
  std::optional<std::size_t> stated;
  if (!format.time.empty()) {
    TIDELINE_TRY(stated, find_column(layout, format.time));
  }
  const bool has_spare =
      !layout.has_header && layout.columns.size() == 1 + (format.fields.empty() ? format.width : format.fields.size());
  std::vector<FreeColumn> free;
  for (std::size_t column = 0; column < layout.columns.size(); ++column) {
    if (!layout.is_unused(column) && column != stated) continue;
    const bool is_named = column == stated || (column == 0 && has_spare && is_column_of(data, 0, is_unix_time_cell));
    free.push_back({.name = layout.columns[column], .position = column, .is_named = is_named});
    for (const Cells& row : data)
      if (column < row.size() && !row[column].empty()) free.back().cells.push_back(row[column]);
  }
  layout.times = find_times(free, stated, true, format);
  if (layout.times.presumed || format.time_format.empty()) return {};
  return layout_error("no column has times that fit `time_format`; the columns are " + list_of_columns(layout.columns));
}

// As with a unit or a space between thousands in another encoding.
bool is_damaged_number(const std::string& cell) {
  const std::size_t damage = cell.find(kReplacementCharacter);
  return damage != std::string::npos && is_number_cell(std::string_view(cell).substr(0, damage));
}

// The columns with numbers that have no other use.
Status find_unnamed_fields(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout) {
  Cells names;
  for (std::size_t column = 0; column < layout.columns.size(); ++column) {
    // A column without a name is a data frame's index.
    if (!layout.is_unused(column) || layout.columns[column].empty() || is_time_name(layout.columns[column])) continue;
    if (is_column_of(data, column, is_damaged_number))
      return layout_error(fmt::format("the column '{}' has unreadable numbers", printable(layout.columns[column], 40)));
    if (!is_column_of(data, column, is_value_cell)) continue;
    layout.fields.push_back(column);
    names.push_back(layout.columns[column]);
  }
  const std::size_t wanted = format.fields.empty() ? format.width : format.fields.size();
  // InfluxDB restarts its table numbers in each export.
  if (const auto table = std::ranges::find(names, "table");
      table != names.end() && names.size() > std::max<std::size_t>(wanted, 1) &&
      !columns_named(layout.columns, "result").empty() && !columns_named(layout.columns, "_time").empty()) {
    layout.fields.erase(layout.fields.begin() + (table - names.begin()));
    names.erase(table);
  }
  // Unix times under an unusual name are no field, unless the model needs that column.
  bool has_time = layout.times.presumed.has_value();
  std::erase_if(layout.times.possible, [&](const TimePlace& place) {
    const auto field = std::ranges::find(layout.fields, place.pieces[0].column);
    if (field == layout.fields.end()) return false;
    const auto differs = [&](const Cells& row) {
      return *field < std::min(row.size(), data[0].size()) && row[*field] != data[0][*field];
    };
    if (has_time || names.size() <= std::max<std::size_t>(wanted, 1) || std::ranges::none_of(data, differs)) return true;
    has_time = true;
    names.erase(names.begin() + (field - layout.fields.begin()));
    layout.fields.erase(field);
    return false;
  });
  if (names.empty()) return layout_error("no column has numbers; the columns are " + list_of_columns(layout.columns));
  if (wanted == 0 || names.size() == wanted) return {};
  return layout_error(fmt::format("expected {} column{} of numbers, found {} ({}): choose by name or number with `fields`",
                                  wanted, wanted == 1 ? "" : "s", names.size(), list_of_columns(names)));
}

}  // namespace

bool is_unix_time_cell(std::string_view cell) {
  return is_number_cell(cell) && cell.find_first_of(".,") >= 10 && cell.size() >= 10;
}

bool CsvLayout::is_time(std::size_t column) const {
  const auto is_there = [&](const TimePiece& piece) { return piece.name && piece.column == column; };
  return times.presumed && std::ranges::any_of(times.presumed->pieces, is_there);
}

bool CsvLayout::is_unused(std::size_t column) const {
  return !is_time(column) && column != sensor && std::ranges::count(fields, column) + std::ranges::count(labels, column) == 0;
}

bool is_data_row(std::string_view row) {
  return !row.starts_with('#') && std::ranges::any_of(kDelimiters, [&](char delimiter) {
    const Cells cells = cells_of(delimiter == ' ' ? std::string(row) : without_units(row), delimiter);
    const auto values = static_cast<std::size_t>(std::ranges::count_if(cells, is_value_cell));
    // A title is words with spaces, and may have a number among them.
    return delimiter == ' ' ? 2 * values > cells.size() : values > 0;
  });
}

namespace {

// Home Assistant's history calls every quantity `state`.
Result<std::size_t> find_field(const CsvLayout& layout, const ReadingFormat& format, const std::string& name) {
  Result<std::size_t> found = find_column(layout, name);
  const std::vector<std::size_t> states = columns_named(layout.columns, "state");
  if (found || format.fields.size() != 1 || states.size() != 1 || layout.columns.size() != 3 ||
      columns_named(layout.columns, "entity_id").empty())
    return found;
  return states.front();
}

Result<CsvLayout> find_plain_layout(Rows rows, const ReadingFormat& format) {
  std::string_view first = rows.empty() ? "" : rows[0];
  if (first.size() > 2 && first.front() == '"' && first.back() == '"') first = first.substr(1, first.size() - 2);
  const bool has_sep = first.size() >= 5 && lower_case(first.substr(0, 4)) == "sep=";
  const std::span<const char> delimiters = has_sep ? std::span(first).subspan(4, 1) : std::span<const char>(kDelimiters);
  rows = rows.subspan(has_sep ? 1 : 0);
  if (rows.empty()) return layout_error("expected rows of numbers as CSV or JSON, found none");
  std::optional<CsvLayout> layout = find_header_of_named_rows(rows, delimiters);
  if (!layout) layout = find_named_header(rows, delimiters, format);
  if (!layout) {
    TIDELINE_TRY(layout, find_any_header(rows, delimiters));
  }
  std::vector<Cells> data;
  for (const std::string_view row : rows.subspan(layout->first_row)) data.push_back(cells_of(row, layout->delimiter));
  layout->first_row += has_sep ? 1 : 0;

  // Without a header, names stand for the columns in their order.
  const bool is_by_order = !layout->has_header && !std::ranges::all_of(format.fields, [](const std::string& name) {
    return column_number(name).has_value();
  });
  for (std::size_t i = 0; !is_by_order && i < format.fields.size(); ++i) {
    TIDELINE_TRY(layout->fields.emplace_back(), find_field(*layout, format, format.fields[i]));
  }
  for (const std::string& label : format.labels) {
    TIDELINE_TRY(layout->labels.emplace_back(), find_column(*layout, label));
  }
  if (!format.sensor.empty()) {
    TIDELINE_TRY(layout->sensor, find_column(*layout, format.sensor));
  }
  if (format.time != "none") TIDELINE_CHECK_OK(find_time(data, format, *layout));
  if (layout->fields.empty()) TIDELINE_CHECK_OK(find_unnamed_fields(data, format, *layout));
  return std::move(*layout);
}

Result<CsvLayout> find_layout_with_units(Rows rows, const ReadingFormat& format) {
  Result<CsvLayout> plain = find_plain_layout(rows, format);
  // Spaces also split "3 V".
  const bool is_found = plain && plain->delimiter != ' ';
  if (is_found && (format.width > 0 || !format.fields.empty() || !plain->has_header)) return plain;
  // A header may have names such as "10m".
  std::vector<std::string> stripped(rows.begin(), rows.end());
  for (std::size_t row = is_found ? plain->first_row : 1; row < rows.size(); ++row) stripped[row] = without_units(rows[row]);
  if (std::ranges::equal(stripped, rows)) return plain;
  Result<CsvLayout> with_units = find_plain_layout(std::vector<std::string_view>(stripped.begin(), stripped.end()), format);
  // With their units the cells are no numbers, which hides the actual mistake.
  if (!plain && !with_units) return with_units;
  return with_units && with_units->has_header ? with_units : plain;
}

std::string zone_in_titles(Rows titles, const CsvLayout& layout) {
  Cells cells;
  std::string first;
  for (const std::string_view row : titles) {
    (void)split_cells(row, layout.delimiter, cells);
    if (cells == layout.columns) continue;
    std::string zone = zone_in_text(row);
    // A row of labels may stand above its values.
    if (zone.contains('/')) return zone;
    if (!zone.empty() && (first.empty() || has_zone_label(first))) first = std::move(zone);
  }
  return first;
}

}  // namespace

Result<CsvLayout> find_layout(Rows rows, const ReadingFormat& format) {
  TIDELINE_TRY(CsvLayout layout, find_layout_with_units(rows, format));
  layout.title_zone = zone_in_titles(rows.first(std::min(layout.first_row, rows.size())), layout);
  return layout;
}

std::optional<CsvLayout> find_header_with_any(Rows rows, const std::vector<std::string>& names) {
  // A cell, a comment or a title may have a name too.
  const auto rank = [&](const CsvLayout& layout) {
    const bool is_data = std::ranges::any_of(layout.columns, is_value_cell) || std::ranges::any_of(layout.columns, is_time_cell);
    return std::tuple(!is_data, !rows[layout.first_row - 1].starts_with('#'), count_filled(layout.columns), layout.first_row);
  };
  std::optional<CsvLayout> best;
  for (const std::string& name : names)
    if (auto layout = find_layout(rows, {.fields = {name}});
        layout && layout->has_header && (!best || rank(*layout) > rank(*best)))
      best = std::move(*layout);
  return best;
}

bool is_same_name(std::string_view one, std::string_view other) {
  return one.size() == other.size() && lower_case(one) == lower_case(other);
}

Result<bool> follow_header(const Cells& cells, CsvLayout& layout) {
  if (!layout.has_header || cells.empty() || cells.size() > kColumnsMax) return false;
  if (cells == layout.columns) return true;
  if (std::any_of(cells.rbegin(), cells.rend(), is_number_cell)) return false;
  CsvLayout next = layout;
  next.columns = cells;
  // Each of the files may have had a byte order mark.
  std::string& first = next.columns[0];
  if (first.starts_with("\xef\xbb\xbf")) first = cells_of(std::string_view(first).substr(3), '\0')[0];
  const bool is_comment = first.starts_with("# ") || first == "#";
  first = std::string(uncommented(first));
  if (layout.delimiter == ' ' && is_comment) next.columns.erase(next.columns.begin());
  if (next.columns == layout.columns) return true;
  // A comment or a line of a log may mention the fields.
  const auto is_known = [&](const std::string& name) { return !columns_named(layout.columns, name).empty(); };
  if ((is_comment || layout.delimiter == ' ') && !std::ranges::all_of(next.columns, is_known)) return false;

  std::size_t found = 0;
  std::optional<std::string> lacking;
  const auto move = [&](std::size_t& column) {
    const std::vector<std::size_t> named = columns_named(next.columns, layout.columns[column]);
    if (named.size() != 1 && !lacking) lacking = layout.columns[column];
    if (named.size() != 1) return;
    found += layout.columns[column].empty() ? 0U : 1U;
    column = named[0];
  };
  std::ranges::for_each(next.fields, move);
  std::ranges::for_each(next.labels, move);
  const auto move_time = [&](TimePlace& place) {
    for (TimePiece& piece : place.pieces)
      if (piece.name) move(piece.column);
  };
  const std::size_t before_time = found;
  if (next.times.presumed) move_time(*next.times.presumed);
  const bool has_time = found > before_time;
  if (next.sensor) move(*next.sensor);
  if (!lacking && found > 0) {
    // A candidate that the new header lacks is dropped.
    for (TimePlace& place : std::exchange(next.times.possible, {})) {
      move_time(place);
      if (!std::exchange(lacking, std::nullopt)) next.times.possible.push_back(std::move(place));
    }
    layout = std::move(next);
    return true;
  }
  if (is_comment || (found < 2 && !has_time) || count_filled(cells) < 2 ||
      std::ranges::any_of(cells, [](const std::string& cell) { return is_value_cell(cell) || is_time_cell(cell); }))
    return false;
  return layout_error(fmt::format("another header has no single column '{}'; its columns are {}", printable(*lacking, 40),
                                  list_of_columns(next.columns)));
}

}  // namespace tideline::series
