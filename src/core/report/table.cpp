#include "core/report/table.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/report/svg.h"

namespace tideline::report {
namespace {

// Long enough for every name that a reader accepts.
constexpr std::size_t kCellBytesMax = 4096;

std::string shown(const std::string& text) { return printable(text, kCellBytesMax); }

// What a spreadsheet would compute instead of showing it, or would take for our mark that it must not.
bool needs_mark(std::string_view text) {
  // The last four are "=", "+", "-" and "@" in the width of Chinese characters.
  constexpr std::array<std::string_view, 11> kStarts{
      "'", "=", "+", "-", "@", "\t", "\r", "\xef\xbc\x9d", "\xef\xbc\x8b", "\xef\xbc\x8d", "\xef\xbc\xa0"};
  if (text == "'") return true;
  if (text.size() < 2 || std::none_of(kStarts.begin(), kStarts.end(), [&](auto start) { return text.starts_with(start); }))
    return false;
  const std::string_view digits = text.substr(text[0] == '+' ? 1 : 0);
  double number = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
  return error != std::errc() || end != digits.data() + digits.size() || !std::isfinite(number);
}

std::string markdown_cell(const std::string& text) {
  std::string escaped;
  for (const char c : shown(text)) {
    if (c == '|' || c == '\\' || c == '<' || c == '`' || c == '*' || c == '_') escaped += '\\';
    escaped += c;
  }
  return escaped;
}

}  // namespace

Table::Cell::Cell(std::string text, double number)
    : shown(std::move(text)), value(std::isfinite(number) ? fmt::format("{:.9g}", number) : std::string()) {}

void Table::add(std::vector<Cell> cells) {
  cells.resize(columns_.size(), Cell(""));
  rows_.push_back({std::move(cells), ""});
}

void Table::add_note(std::string note) { rows_.push_back({{}, std::move(note)}); }

std::string Table::text(std::string_view indent) const {
  std::vector<std::size_t> widths;
  bool has_titles = false;
  for (std::size_t c = 0; c < columns_.size(); ++c) {
    std::size_t width = display_width(columns_[c].title);
    has_titles = has_titles || width > 0;
    for (const Row& row : rows_)
      if (!row.cells.empty()) width = std::max(width, display_width(shown(row.cells[c].shown)));
    widths.push_back(width);
  }
  std::string all;
  const auto add_line = [&](const auto& cell) {
    std::string line(indent);
    for (std::size_t c = 0; c < columns_.size(); ++c) {
      // A mark stands close to what it marks.
      if (c > 0) line += columns_[c - 1].title.empty() && widths[c - 1] == 1 ? " " : "  ";
      const std::string text = cell(c);
      const std::string room(widths[c] - display_width(text), ' ');
      line += columns_[c].align == kLeft ? text + room : room + text;
    }
    line.erase(line.find_last_not_of(' ') + 1);
    all += line + "\n";
  };
  if (has_titles) add_line([&](std::size_t c) { return columns_[c].title; });
  for (const Row& row : rows_) {
    if (row.cells.empty())
      all += std::string(indent) + shown(row.note) + "\n";
    else
      add_line([&](std::size_t c) { return shown(row.cells[c].shown); });
  }
  return all;
}

std::string Table::csv() const {
  std::string all;
  for (std::size_t c = 0; c < columns_.size(); ++c) all += (c > 0 ? "," : "") + csv_field(columns_[c].key);
  all += "\n";
  for (const Row& row : rows_) {
    if (row.cells.empty()) continue;
    for (std::size_t c = 0; c < columns_.size(); ++c)
      all += (c > 0 ? "," : "") + csv_field(printable(row.cells[c].value, std::string::npos));
    all += "\n";
  }
  return all;
}

std::string Table::markdown() const {
  std::string all = "|";
  for (const Column& column : columns_) all += " " + markdown_cell(column.title.empty() ? column.key : column.title) + " |";
  all += "\n|";
  for (const Column& column : columns_) all += column.align == kLeft ? "---|" : "---:|";
  all += "\n";
  for (const Row& row : rows_) {
    if (row.cells.empty()) continue;
    all += "|";
    for (const Cell& cell : row.cells) all += " " + markdown_cell(cell.shown) + " |";
    all += "\n";
  }
  return all;
}

std::string Table::html() const {
  const auto cells = [this](std::string_view tag, const auto& text_of) {
    std::string row = "<tr>";
    for (std::size_t c = 0; c < columns_.size(); ++c)
      row += fmt::format("<{0}{1}>{2}</{0}>", tag, columns_[c].align == kLeft ? "" : " class=\"number\"", escape_xml(text_of(c)));
    return row + "</tr>\n";
  };
  std::string all = "<table>\n" + cells("th", [&](std::size_t c) { return columns_[c].title; });
  for (const Row& row : rows_) {
    if (row.cells.empty())
      all += fmt::format("<tr><td colspan=\"{}\">{}</td></tr>\n", columns_.size(), escape_xml(row.note));
    else
      all += cells("td", [&](std::size_t c) { return shown(row.cells[c].shown); });
  }
  return all + "</table>\n";
}

std::string csv_field(std::string_view text) {
  const std::string marked = (needs_mark(text) ? "'" : "") + std::string(text);
  if (marked.find_first_of(",\"\n\r") == std::string::npos) return marked;
  std::string quoted = "\"";
  for (const char c : marked) quoted += c == '"' ? std::string("\"\"") : std::string(1, c);
  return quoted + "\"";
}

}  // namespace tideline::report
