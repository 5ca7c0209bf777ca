#include "models/output/label_table.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/csv_cells.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/output/label_lines.h"
#include "models/output/label_text.h"

namespace tideline {
namespace {

using label_text::cell_number;
using label_text::refusal;
using label_text::trimmed;

// The comma last: it may be a decimal mark.
constexpr std::string_view kTableSeparators = "\t;|,";
// The header is looked for in so many rows at the top.
constexpr std::size_t kHeaderRowsMax = 20;
// Later columns are not kept, so that a row of separators takes no memory.
constexpr std::size_t kTableColumnsMax = 64;
// Of a row whose quoted cells have line ends.
constexpr std::size_t kTableRowLinesMax = 64;

// In the order of preference.
constexpr std::array<std::string_view, 13> kNameTitles{"display_name", "displayname", "name",   "class_name", "classname",
                                                       "label_name",   "label",       "class",  "category",   "category_name",
                                                       "names",        "labels",      "classes"};
constexpr std::array<std::string_view, 10> kNumberTitles{"index", "id",     "class_id",    "class_index", "label_id",
                                                         "idx",   "number", "category_id", "class",       "label"};

struct TableRow {
  std::vector<std::string> cells;
  std::size_t line = 0;
  bool follows_gap = false;  // an empty row stands above it
  bool is_unclosed = false;  // it ends inside its quotes

  std::string_view cell(std::size_t column) const { return column < cells.size() ? std::string_view(cells[column]) : ""; }
  std::size_t filled() const { return cells.size() - static_cast<std::size_t>(std::count(cells.begin(), cells.end(), "")); }
  bool has_number() const {
    return std::any_of(cells.begin(), cells.end(), [](const std::string& each) { return cell_number(each).has_value(); });
  }
};

// Takes one row off `text`. A cell in quotes may hold line ends.
TableRow take_row(std::string_view& text, char separator, std::size_t& line) {
  TableRow row{.cells = {}, .line = line};
  const auto split_to = [&](std::size_t end) { return split_cells(text.substr(0, end), separator, row.cells, kTableColumnsMax); };
  std::size_t end = text.find('\n');
  // If a quote at its end makes the line well-formed, it ends inside a cell.
  const auto is_open = [&] {
    return !split_to(end) && split_cells(std::string(text.substr(0, end)) + '"', separator, row.cells, kTableColumnsMax);
  };
  for (std::size_t lines = 1; (row.is_unclosed = is_open()) && end < text.size() && lines < kTableRowLinesMax; ++lines)
    end = text.find('\n', end + 1);
  (void)split_to(end);
  for (std::string& cell : row.cells) cell = std::string(trimmed(cell));
  line += 1 + static_cast<std::size_t>(std::ranges::count(text.substr(0, end), '\n'));
  text.remove_prefix(std::min(end, text.size() - 1) + 1);
  return row;
}

// The separator of Excel's first line "sep=;".
std::optional<char> declared_separator(std::string_view text) {
  if (text.starts_with('"')) text.remove_prefix(1);
  if (text.size() < 5 || lower_case(text.substr(0, 4)) != "sep=" || text[4] == '\n') return std::nullopt;
  return text[4];
}

// The first `rows_max` rows that are not empty.
std::vector<TableRow> rows_of(std::string_view text, char separator, std::size_t rows_max) {
  std::size_t line = 1;
  if (declared_separator(text)) {
    text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1);
    ++line;
  }
  std::vector<TableRow> rows;
  for (bool follows_gap = false; !text.empty() && rows.size() < rows_max;) {
    TableRow row = take_row(text, separator, line);
    row.follows_gap = std::exchange(follows_gap, row.filled() == 0);
    if (row.filled() > 0) rows.push_back(std::move(row));
  }
  return rows;
}

// The columns that have one of these titles, in their order.
std::vector<std::size_t> titled_columns(const TableRow& row, std::span<const std::string_view> wanted) {
  std::vector<std::string> titles;
  for (const std::string& cell : row.cells) {
    std::string& title = titles.emplace_back(lower_case(cell));
    std::replace(title.begin(), title.end(), ' ', '_');
    std::replace(title.begin(), title.end(), '-', '_');
  }
  std::vector<std::size_t> columns;
  for (const std::string_view title : wanted)
    if (const auto found = std::find(titles.begin(), titles.end(), title); found != titles.end())
      columns.push_back(static_cast<std::size_t>(found - titles.begin()));
  return columns;
}

bool has_both_titles(const TableRow& row) {
  const std::vector<std::size_t> names = titled_columns(row, kNameTitles), numbers = titled_columns(row, kNumberTitles);
  return !names.empty() && !numbers.empty() && (names.size() > 1 || numbers != names);
}

struct TableShape {
  char separator = ',';
  std::optional<std::size_t> header;  // among the rows that are not empty
  bool has_both_titles = false;
};

// A second header row and a footer do not change what a column holds.
bool holds_numbers(std::span<const TableRow> rows, std::size_t column) {
  const auto numbers =
      std::count_if(rows.begin(), rows.end(), [&](const TableRow& row) { return cell_number(row.cell(column)); });
  return numbers > 0 && 2 * static_cast<std::size_t>(numbers) >= rows.size();
}

// The first row with the titles of a name and a number; else the widest with that of a name, which may stand below a title.
std::optional<std::size_t> header_of(std::span<const TableRow> rows) {
  std::optional<std::size_t> header;
  for (std::size_t r = 0; r < rows.size(); ++r) {
    if (has_both_titles(rows[r])) return r;
    const std::vector<std::size_t> names = titled_columns(rows[r], kNameTitles);
    // "0,label" is a class.
    if (names.empty() || rows[r].has_number()) continue;
    // "Labels" above a column of numbers is a title.
    if (rows[r].filled() == 1 && rows.back().filled() > 1 && holds_numbers(rows.subspan(r + 1), names.front())) continue;
    if (!header || rows[r].filled() > rows[*header].filled()) header = r;
  }
  return header;
}

// The separator that gives the widest header, else the one that sets numbers apart, else the one that most rows have.
TableShape shape_of(std::string_view text) {
  const std::optional<char> declared = declared_separator(text);
  TableShape best;
  std::array<std::size_t, 5> best_rank{};
  for (const char separator : declared ? std::string_view(&*declared, 1) : kTableSeparators) {
    const std::vector<TableRow> rows = rows_of(text, separator, kHeaderRowsMax);
    const std::optional<std::size_t> header = header_of(rows);
    const TableShape shape{.separator = separator, .header = header, .has_both_titles = header && has_both_titles(rows[*header])};
    const auto most = [&](auto holds) {
      const auto count = static_cast<std::size_t>(std::count_if(rows.begin(), rows.end(), holds));
      return 2 * count >= rows.size() ? count : 0;
    };
    const std::size_t titles = header ? rows[*header].filled() : 0;
    const std::size_t numbered = most([](const TableRow& row) { return row.filled() > 1 && row.has_number(); });
    const std::size_t split = header ? kHeaderRowsMax + 1 : most([](const TableRow& row) { return row.cells.size() > 1; });
    const std::array<std::size_t, 5> rank{shape.has_both_titles ? 2U : 1U, titles > 1 ? titles : 0, numbered, split,
                                          separator == ',' && numbered == 0 ? 1U : 0U};
    if (rank <= best_rank) continue;
    best = shape;
    best_rank = rank;
  }
  return best;
}

// Whether the column has each of the numbers from 0 once, and nothing else.
bool counts_from_zero(std::span<const TableRow> rows, std::size_t column) {
  std::vector<bool> is_taken(rows.size());
  return std::all_of(rows.begin(), rows.end(), [&](const TableRow& row) {
    const auto number = cell_number(row.cell(column));
    if (!number || *number >= rows.size() || is_taken[*number]) return false;
    is_taken[*number] = true;
    return true;
  });
}

// Below titles and further header rows.
std::span<const TableRow> from_first_number(std::span<const TableRow> rows, std::size_t column) {
  while (!rows.empty() && !cell_number(rows.front().cell(column))) rows = rows.subspan(1);
  return rows;
}

struct TableColumns {
  std::size_t name = 0;
  std::optional<std::size_t> number;
};

TableColumns columns_by_title(const TableRow& header, std::span<const TableRow> rows) {
  const std::vector<std::size_t> names = titled_columns(header, kNameTitles);
  // "label,class" is written either way round.
  const auto text = std::find_if(names.begin(), names.end(), [&](std::size_t column) { return !holds_numbers(rows, column); });
  TableColumns columns{.name = text == names.end() ? names.front() : *text, .number = {}};
  for (const std::size_t column : titled_columns(header, kNumberTitles))
    if (!columns.number && column != columns.name && holds_numbers(rows, column)) columns.number = column;
  // Under another title ("Nr", or none as pandas writes it) only numbers that leave no doubt count.
  for (std::size_t column = 0; column < columns.name && !columns.number; ++column)
    if (holds_numbers(rows, column) && counts_from_zero(from_first_number(rows, column), column)) columns.number = column;
  return columns;
}

// Without known titles a table may have one column of names and one of numbers.
Result<TableColumns> columns_by_content(std::span<const TableRow> rows, std::string_view file) {
  std::vector<std::size_t> texts, numbers;
  for (std::size_t column = 0; column < kTableColumnsMax; ++column)
    if (std::any_of(rows.begin(), rows.end(), [&](const TableRow& row) { return !row.cell(column).empty(); }))
      (holds_numbers(rows, column) ? numbers : texts).push_back(column);
  if (texts.size() + numbers.size() == 1) return TableColumns{.name = texts.empty() ? numbers[0] : texts[0], .number = {}};
  if (texts.size() == 1 && numbers.size() == 1) return TableColumns{.name = texts[0], .number = numbers[0]};
  if (texts.empty() && numbers.size() == 2 && rows.front().has_number())
    return TableColumns{.name = numbers[1], .number = numbers[0]};
  const auto wide = std::find_if(rows.begin(), rows.end(), [](const TableRow& row) { return row.filled() > 1; });
  return refusal(file, (wide == rows.end() ? rows.front() : *wide).line,
                 "it is not clear which column has the names: write a header row such as 'id,name', with a row for each class "
                 "below it, and put quotes around a name that has a separator in it");
}

Result<std::vector<NamedClass>> classes_in(std::span<const TableRow> rows, const TableRow* header, const TableColumns& columns,
                                           std::string_view file) {
  std::vector<NamedClass> classes;
  for (const TableRow& row : columns.number ? from_first_number(rows, *columns.number) : rows) {
    const bool is_repeated_header = header != nullptr && header->filled() > 1 && row.cells == header->cells;
    const auto number = columns.number ? cell_number(row.cell(*columns.number)) : std::nullopt;
    if (is_repeated_header || (columns.number && !number && row.cell(0).starts_with('#'))) continue;
    if (columns.number && !number)
      return refusal(file, row.line,
                     fmt::format("expected the number of a class in column {}, found '{}'; remove rows that are not classes",
                                 *columns.number + 1, printable(row.cell(*columns.number), 40)));
    // The first class may be a background without a name.
    if (columns.name >= row.cells.size() || (!number && !classes.empty() && row.cell(columns.name).empty()))
      return refusal(file, row.line, fmt::format("expected the name of a class in column {}, found none", columns.name + 1));
    for (std::size_t column = header == nullptr ? row.cells.size() : header->cells.size(); column < row.cells.size(); ++column)
      if (!row.cells[column].empty())
        return refusal(file, row.line,
                       "this row has more cells than the header: put quotes around a cell with a separator in it");
    classes.push_back({.number = number, .name = row.cells[columns.name], .line = row.line});
  }
  return classes;
}

// One cell in each row and no quotes to take off: a list of lines, whatever the file is called.
bool is_plain_list(std::span<const TableRow> rows, std::string_view text) {
  return !declared_separator(text) && !text.starts_with('"') && text.find("\n\"") == std::string_view::npos &&
         std::all_of(rows.begin(), rows.end(), [](const TableRow& row) { return row.cells.size() == 1; });
}

// Whether each separator has a space behind it, as in a sentence.
bool is_punctuation(std::string_view text, char separator) {
  for (std::size_t at = text.find(separator); at != std::string_view::npos; at = text.find(separator, at + 1))
    if (separator == '\t' || !text.substr(at + 1).starts_with(' ')) return false;
  return true;
}

// The lines as classes, where the separators are evidently part of the names: "tench, Tinca tinca", "1,car, small".
std::optional<std::vector<NamedClass>> names_with_separators(std::span<const TableRow> rows, char separator,
                                                             std::string_view text, std::string_view file) {
  if (declared_separator(text)) return std::nullopt;
  auto classes = classes_of_lines(text, file);
  if (!classes || classes->empty()) return std::nullopt;
  const bool are_phrases =
      std::all_of(classes->begin(), classes->end(), [&](const NamedClass& each) { return is_punctuation(each.name, separator); });
  // Rows above the first one with several cells may be titles.
  const auto wide = std::find_if(rows.begin(), rows.end(), [](const TableRow& row) { return row.cells.size() > 1; });
  bool is_list = false;
  if (classes->front().number) {
    const bool is_ragged =
        std::any_of(wide, rows.end(), [&](const TableRow& row) { return row.cells.size() != wide->cells.size(); });
    const bool has_separator = std::any_of(
        classes->begin(), classes->end(), [&](const NamedClass& each) { return each.name.find(separator) != std::string::npos; });
    is_list = are_phrases && has_separator && (is_ragged || !is_punctuation(text, separator));
  } else {
    const auto numbered = std::count_if(rows.begin(), rows.end(), [](const TableRow& row) { return row.has_number(); });
    const bool has_single = std::any_of(wide, rows.end(), [](const TableRow& row) { return row.cells.size() == 1; });
    is_list = 4 * static_cast<std::size_t>(numbered) <= rows.size() && (are_phrases || has_single);
  }
  return is_list ? std::optional(std::move(*classes)) : std::nullopt;
}

}  // namespace

bool is_label_table(std::string_view text, std::string_view name) {
  const std::string file = lower_case(name);
  return file.ends_with(".csv") || file.ends_with(".tsv") || declared_separator(text) || shape_of(text).has_both_titles;
}

Result<std::vector<NamedClass>> classes_of_table(std::string_view text, std::string_view name) {
  const TableShape shape = shape_of(text);
  constexpr std::size_t kRowsMax = limits::kLabelsMax + kHeaderRowsMax;
  const std::vector<TableRow> all = rows_of(text, shape.separator, kRowsMax + 1);
  if (all.empty()) return std::vector<NamedClass>();
  if (all.size() > kRowsMax) return refusal(name, all.back().line, fmt::format("more than {} labels", limits::kLabelsMax));
  if (const auto open = std::ranges::find_if(all, &TableRow::is_unclosed); open != all.end())
    return refusal(name, open->line, "a quote begins in this row and is never closed");
  // Further down in a list, "name" or "label" is a class.
  const bool has_header = shape.header && (*shape.header < 2 || all[*shape.header].follows_gap || !is_plain_list(all, text));
  if (!has_header) {
    if (is_plain_list(all, text)) return classes_of_lines(text, name);
    const Result<TableColumns> columns = columns_by_content(all, name);
    if (columns) return classes_in(all, nullptr, *columns, name);
    if (auto classes = names_with_separators(all, shape.separator, text, name)) return std::move(*classes);
    return columns.error();
  }
  const TableRow& header = all[*shape.header];
  const std::span<const TableRow> rows = std::span(all).subspan(*shape.header + 1);
  const TableColumns columns = columns_by_title(header, rows);
  // Numbers would show that classes were skipped; without them, what stands above must evidently be a title.
  if (!columns.number && *shape.header > 0 && !header.follows_gap && all[*shape.header - 1].filled() >= header.filled())
    return refusal(name, header.line,
                   fmt::format("'{}' may be the header or a class: remove the lines above it, or write 'name' on the first line",
                               printable(header.cell(columns.name))));
  return classes_in(rows, &header, columns, name);
}

}  // namespace tideline
