#include "core/base/suggest.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {
namespace {

constexpr std::size_t kListBytes = 200;

struct OddCharacter {
  std::string_view bytes;
  std::string_view remedy;
};

constexpr std::string_view kDash = "found a typographic dash: type -";
constexpr std::string_view kQuotes = "found typographic quotes: type plain ones";
constexpr std::string_view kSpace = "found a no-break space: type a plain one";
constexpr std::string_view kHidden = "found an invisible character: retype the text";
constexpr std::string_view kWide = "found a full-width character: type the plain one";

constexpr std::array<OddCharacter, 26> kOddCharacters{{
    {"\u00a0", kSpace},  {"\u2007", kSpace},  {"\u202f", kSpace},  {"\u2009", kSpace},  {"\u3000", kSpace},  {"\u2010", kDash},
    {"\u2011", kDash},   {"\u2012", kDash},   {"\u2013", kDash},   {"\u2014", kDash},   {"\u2212", kDash},   {"\u2018", kQuotes},
    {"\u2019", kQuotes}, {"\u201a", kQuotes}, {"\u201c", kQuotes}, {"\u201d", kQuotes}, {"\u201e", kQuotes}, {"\u00ab", kQuotes},
    {"\u00bb", kQuotes}, {"\u200b", kHidden}, {"\u2060", kHidden}, {"\ufeff", kHidden}, {"\uff1a", kWide},   {"\uff0c", kWide},
    {"\uff5b", kWide},   {"\uff3b", kWide},
}};

}  // namespace

std::string instead_of(std::string_view word, std::span<const std::string_view> candidates) {
  if (candidates.empty()) return "";
  if (const std::string_view near = nearest(word, candidates); !near.empty())
    return fmt::format("; did you mean '{}'?", printable(near));
  std::string list;
  for (std::size_t i = 0; i < candidates.size(); ++i) {
    const std::string name = printable(candidates[i]);
    if (i > 0 && list.size() + name.size() > kListBytes)
      return fmt::format("; there are {} and {} more", list, candidates.size() - i);
    list += (i == 0 ? "" : ", ") + name;
  }
  return fmt::format("; there {} {}", candidates.size() == 1 ? "is" : "are", list);
}

bool is_slip_of(std::string_view word, std::string_view meant) {
  if (word == meant) return false;
  const std::string one = lower_case(word);
  const std::string other = lower_case(meant);
  const std::string_view longer = one.size() < other.size() ? other : one;
  const std::string_view shorter = one.size() < other.size() ? one : other;
  const auto at = static_cast<std::size_t>(std::mismatch(shorter.begin(), shorter.end(), longer.begin()).first - shorter.begin());
  if (longer.size() == shorter.size() + 1) return shorter.substr(at) == longer.substr(at + 1);
  if (longer.size() != shorter.size()) return false;
  if (at == shorter.size() || shorter.substr(at + 1) == longer.substr(at + 1)) return true;
  return at + 1 < shorter.size() && shorter[at] == longer[at + 1] && shorter[at + 1] == longer[at] &&
         shorter.substr(at + 2) == longer.substr(at + 2);
}

std::string odd_typing(std::string_view text) {
  std::size_t first = std::string_view::npos;
  std::string_view remedy;
  for (const OddCharacter& odd : kOddCharacters) {
    const std::size_t at = text.substr(0, first).find(odd.bytes);
    if (at == std::string_view::npos) continue;
    first = at;
    remedy = odd.remedy;
  }
  return remedy.empty() ? "" : fmt::format("; {}", remedy);
}

std::string instead_of_number(std::string_view text) {
  if (const std::string odd = odd_typing(text); !odd.empty()) return odd;
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  if (text.empty() || !(is_digit(text[0]) || text[0] == '-')) return "";
  if (text.ends_with('%')) return "; write a fraction without %, such as 0.5";
  const std::size_t mark = text.find_first_not_of("0123456789-");
  if (mark == std::string_view::npos || mark + 1 == text.size() || !is_digit(text[mark + 1])) return "";
  // 1,5 and 1,500 look alike, so neither is guessed.
  if (text[mark] == ',') return "; use a decimal point and no thousands separator: 1.5, 1500";
  if (text[mark] == ' ' || text[mark] == '_' || text[mark] == '\'') return "; write the digits without separators";
  return "";
}

}  // namespace tideline
