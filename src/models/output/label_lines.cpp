#include "models/output/label_lines.h"

#include <algorithm>
#include <optional>
#include <set>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/output/label_text.h"

namespace tideline {
namespace {

using label_text::cell_number;
using label_text::class_number;
using label_text::kBlanks;
using label_text::refusal;
using label_text::trimmed;
using label_text::unquoted;

struct LabelLine {
  std::string_view text;
  std::size_t number = 0;  // of the line, from 1
};
using LabelLines = std::vector<LabelLine>;
using NumberAndName = std::optional<std::pair<std::size_t, std::string_view>>;

// "0 person", "0: person", "0,person", "0. person", "0.0,person" and the like; of "3.5 inch" nothing.
NumberAndName number_first(std::string_view line) {
  for (const char separator : {'\t', ';', ','})
    if (const std::size_t end = line.find(separator); end != std::string_view::npos)
      if (const auto number = cell_number(unquoted(trimmed(line.substr(0, end)))))
        return std::pair(*number, unquoted(trimmed(line.substr(end + 1))));
  const std::size_t digits = std::min(line.find_first_not_of("0123456789"), line.size());
  const auto number = class_number(line.substr(0, digits));
  const std::string_view rest = line.substr(digits);
  const std::string_view behind = trimmed(rest);
  if (!number || behind.empty()) return std::nullopt;
  if (behind.starts_with(':') || behind.starts_with('=') || behind.starts_with(". ") || behind.starts_with(") "))
    return std::pair(*number, unquoted(trimmed(behind.substr(1))));
  if (behind.size() == rest.size()) return std::nullopt;
  return std::pair(*number, unquoted(behind));
}

NumberAndName number_last(std::string_view line) {
  const std::size_t last = line.find_last_not_of("0123456789");
  if (last == std::string_view::npos) return std::nullopt;
  const auto number = class_number(line.substr(last + 1));
  if (!number || std::string_view(" \t:,;=").find(line[last]) == std::string_view::npos) return std::nullopt;
  std::string_view name = trimmed(line.substr(0, last + 1));
  if (!name.empty() && std::string_view(":,;=").find(name.back()) != std::string_view::npos) name.remove_suffix(1);
  name = trimmed(name);
  if (name.empty()) return std::nullopt;
  return std::pair(*number, unquoted(name));
}

// "#" alone is a class of a model that reads characters.
bool is_comment(std::string_view line) { return line.starts_with("# ") || line.starts_with("// "); }

// What the lines come to if they have numbers.
struct NumberedLines {
  std::vector<NamedClass> classes;
  std::set<std::size_t> numbers;
  std::size_t titles = 0;          // lines without a number above the first class
  std::size_t strays = 0;          // and below it
  std::optional<LabelLine> stray;  // the first of these

  bool is_regular() const { return !classes.empty() && titles <= 1 && strays == 0 && numbers.size() == classes.size(); }
};

NumberedLines numbered_lines(const LabelLines& lines, NumberAndName (*split)(std::string_view)) {
  NumberedLines found;
  for (const LabelLine& line : lines) {
    if (line.text.empty() || is_comment(line.text)) continue;
    if (const NumberAndName parts = split(line.text)) {
      found.classes.push_back({.number = parts->first, .name = std::string(parts->second), .line = line.number});
      found.numbers.insert(parts->first);
    } else if (found.classes.empty()) {
      ++found.titles;
    } else if (found.strays++ == 0) {
      found.stray = line;
    }
  }
  return found;
}

// Whether the numbers of a list that does not count properly are part of the names. They are if only a space follows them, and
// either each is its line's position ("0 stars", "1 star", "unrated"), so that no class can get another's name, or the words
// behind them repeat as units do ("0 mph", "1 mph", "5 mph", "stop").
bool are_quantities(const NumberedLines& found, const LabelLines& lines) {
  std::set<std::string_view> words;
  bool are_positions = true;
  for (const NamedClass& each : found.classes) {
    const std::string_view line = lines[each.line - 1].text;
    if (line.substr(std::min(line.find_first_not_of("0123456789"), line.size())) != " " + each.name) return false;
    words.insert(each.name);
    are_positions = are_positions && each.number == each.line - 1;
  }
  return are_positions || 3 * words.size() <= 2 * found.classes.size();
}

// Applies `strip` if every line that is not empty has what it takes off.
template <typename Strip>
void strip_from_all(LabelLines& lines, Strip strip) {
  LabelLines stripped = lines;
  for (LabelLine& line : stripped) {
    if (line.text.empty()) continue;
    const std::optional<std::string_view> name = strip(line.text, &line == &stripped.back());
    if (!name) return;
    line.text = trimmed(*name);
  }
  lines = std::move(stripped);
}

// A list that was copied out of a program or a page: `"person",` or `- person` on each line.
void strip_list_marks(LabelLines& lines) {
  using Name = std::optional<std::string_view>;
  strip_from_all(lines, [](std::string_view line, bool) -> Name {
    return line.starts_with("- ") || line.starts_with("* ") ? Name(line.substr(2)) : std::nullopt;
  });
  strip_from_all(lines, [](std::string_view line, bool is_last) -> Name {
    if (line.size() > 1 && (line.ends_with(',') || line.ends_with(';'))) return line.substr(0, line.size() - 1);
    return is_last ? Name(line) : std::nullopt;
  });
  strip_from_all(lines, [](std::string_view line, bool) -> Name {
    if (line.ends_with(',')) line = trimmed(line.substr(0, line.size() - 1));
    const std::string_view name = unquoted(line);
    return name.size() < line.size() && name.find(line[0]) == std::string_view::npos ? Name(name) : std::nullopt;
  });
}

// Every second line is empty.
bool is_double_spaced(const LabelLines& lines) {
  return lines.size() > 3 && std::all_of(lines.begin(), lines.end(),
                                         [](const LabelLine& line) { return line.text.empty() == (line.number % 2 == 0); });
}

Result<std::vector<NamedClass>> classes_by_position(LabelLines lines, std::string_view file) {
  if (is_double_spaced(lines)) std::erase_if(lines, [](const LabelLine& line) { return line.text.empty(); });
  if (lines.size() == 1 && std::count(lines[0].text.begin(), lines[0].text.end(), ',') > 1)
    return refusal(file, 1, "all names are on one line: write one on each line, or put [ ] around them");
  std::vector<NamedClass> classes;
  for (const LabelLine& line : lines) {
    if (is_comment(line.text))
      return refusal(file, line.number, "each line is a class, and this looks like a comment: remove it, or number the classes");
    classes.push_back({.number = {}, .name = std::string(line.text), .line = line.number});
  }
  return classes;
}

}  // namespace

Result<std::vector<NamedClass>> classes_of_lines(std::string_view text, std::string_view name) {
  // Empty lines at the end are nobody's class.
  text = text.substr(0, text.find_last_not_of(kBlanks) + 1);
  LabelLines lines;
  while (!text.empty()) {
    // Titles and empty lines do not count as labels; the exact limit is checked on the classes.
    if (lines.size() > 2 * limits::kLabelsMax)
      return refusal(name, lines.size() + 1, fmt::format("more than {} labels", limits::kLabelsMax));
    const std::size_t end = std::min(text.find('\n'), text.size());
    lines.push_back({.text = trimmed(text.substr(0, end)), .number = lines.size() + 1});
    text.remove_prefix(std::min(text.size(), end + 1));
  }
  if (lines.empty()) return std::vector<NamedClass>();
  strip_list_marks(lines);

  // "2 doors" and "1 euro" may be names. A list that counts from 0 on most of its lines has numbers, whatever else is in it.
  NumberedLines first = numbered_lines(lines, number_first);
  const bool counts =
      first.numbers.contains(0) && first.numbers.contains(1) && first.classes.size() >= first.titles + first.strays;
  if (counts && !first.is_regular() && are_quantities(first, lines)) return classes_by_position(std::move(lines), name);
  if (counts && first.stray)
    return refusal(
        name, first.stray->number,
        fmt::format("expected a number and a name as on the lines above, found '{}'", printable(first.stray->text, 40)));
  if (counts || (first.is_regular() && *first.numbers.begin() <= 1)) return std::move(first.classes);

  // "level 0", "level 1" are names.
  NumberedLines last = numbered_lines(lines, number_last);
  const auto is_like_the_first = [&](const NamedClass& each) { return each.name == last.classes.front().name; };
  if (last.is_regular() && *last.numbers.rbegin() + 1 == last.classes.size() &&
      (last.classes.size() == 1 || !std::all_of(last.classes.begin(), last.classes.end(), is_like_the_first)))
    return std::move(last.classes);
  return classes_by_position(std::move(lines), name);
}

}  // namespace tideline
