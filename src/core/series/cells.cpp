#include "core/series/cells.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <limits>
#include <optional>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline::series {
namespace {

constexpr std::size_t kNumberBytesMax = 80;
constexpr double kNoNumber = std::numeric_limits<double>::quiet_NaN();
// Home Assistant's states, and what programs and spreadsheets write for no value.
constexpr std::array<std::string_view, 19> kUnavailableWords{
    "unavailable", "unknown", "none", "null", "nan", "-nan", "na",  "n/a",      "#n/a",     "-",
    "--",          "?",       "inf",  "-inf", "nil", "\\n",  "nat", "infinity", "-infinity"};

bool is_digit(char each) { return each >= '0' && each <= '9'; }

// With an ASCII sign, and with "'" for each separator that can only group digits.
std::string normal_number(std::string_view text) {
  if (text.starts_with('\'')) text.remove_prefix(1);
  std::string normal;
  if (text.size() > 2 && text.front() == '(' && text.back() == ')') {
    normal = "-";
    text = text.substr(1, text.size() - 2);
  } else if (text.starts_with("\xe2\x88\x92")) {
    normal = "-";
    text.remove_prefix(3);
  } else if (text.size() > 1 && text.back() == '-') {
    normal = "-";
    text.remove_suffix(1);
  } else if (text.starts_with('+') && !text.starts_with("+-")) {
    text.remove_prefix(1);
  }
  while (!text.empty()) {
    std::size_t separator = text.starts_with("\xe2\x80\x99") ? 3 : 0;
    if (!is_digit(text.front()))
      for (const std::string_view space : kBlanks)
        if (space != "\t" && text.starts_with(space)) separator = space.size();
    normal += separator > 0 ? '\'' : text.front();
    text.remove_prefix(std::max<std::size_t>(separator, 1));
  }
  return normal;
}

// 1,234,567, and the Indian 12,34,567.
bool is_grouped(std::string_view whole, char separator) {
  const std::vector<std::string> groups = split(whole, separator);
  if (groups.front().empty() || groups.front().size() > 3 || groups.front()[0] == '0' || groups.back().size() != 3) return false;
  return std::all_of(groups.begin() + 1, groups.end(), [](const auto& group) { return group.size() == 2 || group.size() == 3; });
}

std::optional<double> number_with(std::string normal, char mark) {
  const std::size_t begin = normal.starts_with('-') ? 1 : 0;
  const std::size_t end = std::min(normal.find_first_of(mark == '.' ? ".eE" : ",eE"), normal.size());
  const std::string_view whole = std::string_view(normal).substr(begin, end - begin);
  const char other = mark == '.' ? ',' : '.';
  if (normal.find(other, end) != std::string::npos || normal.find('\'', end) != std::string::npos) return std::nullopt;
  if (const auto separator = std::ranges::find_if_not(whole, is_digit); separator != whole.end()) {
    const char found = *separator;
    if ((found != other && found != '\'') || !is_grouped(whole, found)) return std::nullopt;
    std::erase(normal, found);
  }
  std::ranges::replace(normal, mark, '.');
  double number = 0;
  const auto [rest, error] = std::from_chars(normal.data(), normal.data() + normal.size(), number);
  if (error != std::errc() || rest != normal.data() + normal.size() || !std::isfinite(number)) return std::nullopt;
  return number;
}

// What a cell is worth with each decimal mark.
struct BothMarks {
  std::optional<double> point;
  std::optional<double> comma;
};

// Most cells are digits with at most a sign and a point, and need no copy.
std::optional<BothMarks> plain_numbers_in(std::string_view cell) {
  const std::string_view digits = cell.substr(cell.starts_with('-') ? 1 : 0);
  const auto point = static_cast<std::size_t>(std::ranges::find_if_not(digits, is_digit) - digits.begin());
  const bool has_point = point < digits.size();
  if (point == 0 || (has_point && (digits[point] != '.' || !std::ranges::all_of(digits.substr(point + 1), is_digit))))
    return std::nullopt;
  double number = 0;
  if (std::from_chars(cell.data(), cell.data() + cell.size(), number).ec != std::errc()) return std::nullopt;
  if (!has_point) return BothMarks{number, number};
  const bool may_group = point <= 3 && digits[0] != '0' && digits.size() == point + 4;
  return BothMarks{number, may_group ? std::optional(std::round(1000 * number)) : std::nullopt};
}

BothMarks numbers_in(std::string_view cell) {
  if (cell.empty() || cell.size() > kNumberBytesMax) return {};
  if (const auto plain = plain_numbers_in(cell)) return *plain;
  const std::string normal = normal_number(cell);
  return {number_with(normal, '.'), number_with(normal, ',')};
}

std::optional<CellValue> value_of_word(std::string_view cell) {
  if (cell.size() > kNumberBytesMax) return std::nullopt;
  const std::string word = lower_case(cell);
  if (word == "on" || word == "true") return CellValue{1};
  if (word == "off" || word == "false") return CellValue{0};
  // "#DIV/0!" and "#NAME?" are a spreadsheet's errors.
  const bool is_error = word.starts_with('#') && (word.ends_with('!') || word.ends_with('?'));
  if (is_error || std::ranges::find(kUnavailableWords, word) != kUnavailableWords.end())
    return CellValue{kNoNumber, ReadingFault::kUnavailable};
  return std::nullopt;
}

}  // namespace

void NumberReader::survey(std::string_view cell) {
  // Most cells can add nothing.
  if ((has_point_ && cell.find(',') == std::string_view::npos && std::ranges::count(cell, '.') < 2) || stated_ != 0) return;
  const BothMarks both = numbers_in(trim_blanks(cell));
  has_point_ = has_point_ || (both.point && !both.comma);
  has_comma_ = has_comma_ || (both.comma && !both.point);
}

Result<CellValue> NumberReader::read(std::string_view cell) {
  cell = trim_blanks(cell);
  if (cell.empty()) return CellValue{kNoNumber, ReadingFault::kMissing};
  BothMarks both = numbers_in(cell);
  if (stated_ != 0) (stated_ == '.' ? both.comma : both.point).reset();
  if (!both.point && !both.comma) return value_of_word(cell).value_or(CellValue{kNoNumber, ReadingFault::kMalformed});
  if (both.point == both.comma) return CellValue{*both.point};
  if (!both.point || !both.comma) {
    (both.point ? has_point_ : has_comma_) = true;
    return CellValue{both.point ? *both.point : *both.comma};
  }
  if (has_point_ != has_comma_) return CellValue{has_point_ ? *both.point : *both.comma};
  if (!has_point_ && usual_ == '.' && cell.find('.') != std::string_view::npos) return CellValue{*both.point};
  return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' may be {} or {}: set `decimal: point` or `decimal: comma`",
                                                        printable(cell), *both.point, *both.comma)};
}

bool is_number_cell(std::string_view cell) {
  const BothMarks both = numbers_in(trim_blanks(cell));
  return both.point || both.comma;
}

bool is_value_cell(std::string_view cell) { return is_number_cell(cell) || value_of_word(trim_blanks(cell)); }

Error at_line(const Error& error, std::string_view name, std::size_t line) {
  if (name.empty()) return error;
  return {error.code,
          line > 0 ? fmt::format("{}:{}: {}", name, line, error.message) : fmt::format("{}: {}", name, error.message)};
}

void add_fault(Reading& reading, ReadingFault fault, std::string_view why) {
  if (fault <= reading.fault) return;
  reading.fault = fault;
  reading.why = reading.line > 0 ? fmt::format("line {}: {}", reading.line, why) : std::string(why);
}

void add_value(Reading& reading, const CellValue& value, std::string_view field, std::string_view text) {
  reading.values.push_back(value.number);
  if (value.fault <= reading.fault) return;
  const std::string name = field.empty() ? "the value" : fmt::format("'{}'", printable(field));
  add_fault(reading, value.fault,
            value.fault == ReadingFault::kMissing       ? fmt::format("{} is missing", name)
            : value.fault == ReadingFault::kUnavailable ? fmt::format("{} is '{}'", name, printable(text, 40))
                                                        : fmt::format("{} is no number: '{}'", name, printable(text, 40)));
}

}  // namespace tideline::series
