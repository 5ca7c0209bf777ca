#include "core/base/text.h"

#include <algorithm>
#include <numeric>

#include "core/base/characters.h"

namespace tideline {
namespace {

std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (std::size_t i = 1; i <= a.size(); ++i) {
    std::size_t diagonal = row[0];
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const std::size_t substituted = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({substituted, row[j] + 1, row[j - 1] + 1});
    }
  }
  return row.back();
}

}  // namespace

std::string_view nearest(std::string_view word, std::span<const std::string_view> candidates) {
  std::string_view best;
  std::size_t best_distance = std::max<std::size_t>(2, word.size() / 3) + 1;
  if (word.size() > 256) return best;
  const std::string small = lower_case(word);
  for (const std::string_view candidate : candidates) {
    const std::size_t distance = edit_distance(small, lower_case(candidate));
    if (distance < best_distance) {
      best_distance = distance;
      best = candidate;
    }
  }
  if (!best.empty()) return best;
  // What was cut short or drawn out: "cam" for "camera", "runtime" for "runtime_ms".
  constexpr std::size_t kStemMin = 3;
  for (const std::string_view candidate : candidates)
    if (std::min(word.size(), candidate.size()) >= kStemMin && (candidate.starts_with(word) || word.starts_with(candidate)))
      return candidate;
  return best;
}

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  std::size_t start = 0;
  for (std::size_t i = 0; i <= text.size(); ++i) {
    if (i == text.size() || text[i] == separator) {
      parts.emplace_back(text.substr(start, i - start));
      start = i + 1;
    }
  }
  return parts;
}

namespace {

// The character at `i`, of one byte when it is malformed, and whether it may be shown.
struct Character {
  std::string_view bytes;
  bool is_safe;
};

Character character_at(std::string_view text, std::size_t i) {
  const std::size_t length = utf8_length(text, i);
  const std::string_view bytes = text.substr(i, std::max<std::size_t>(1, length));
  return {bytes, length > 0 && !steers_terminal(code_point(bytes))};
}

// The length of "ESC [ digits and ; m" at `i`, or 0.
std::size_t colour_length(std::string_view text, std::size_t i) {
  if (text.substr(i, 2) != "\x1b[") return 0;
  std::size_t end = i + 2;
  while (end < text.size() && ((text[end] >= '0' && text[end] <= '9') || text[end] == ';')) ++end;
  return end < text.size() && text[end] == 'm' ? end + 1 - i : 0;
}

}  // namespace

bool is_utf8(std::string_view text) {
  for (std::size_t i = 0; i < text.size();) {
    const std::size_t length = utf8_length(text, i);
    if (length == 0) return false;
    i += length;
  }
  return true;
}

bool is_digits(std::string_view text) { return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos; }

std::string printable(std::string_view text, std::size_t max) {
  std::string safe;
  for (std::size_t i = 0; i < text.size();) {
    const Character next = character_at(text, i);
    const bool is_shown = next.is_safe && next.bytes != "\n" && next.bytes != "\t";
    const std::string_view shown = is_shown ? next.bytes : std::string_view("?");
    if (safe.size() + shown.size() > max) return safe + "...";
    safe += shown;
    i += next.bytes.size();
  }
  return safe;
}

std::string terminal_safe(std::string_view text, bool colours) {
  std::string safe;
  safe.reserve(text.size());
  for (std::size_t i = 0; i < text.size();) {
    if (const std::size_t colour = colours ? colour_length(text, i) : 0; colour > 0) {
      safe += text.substr(i, colour);
      i += colour;
      continue;
    }
    const Character next = character_at(text, i);
    safe += next.is_safe ? next.bytes : std::string_view("?");
    i += next.bytes.size();
  }
  return safe;
}

}  // namespace tideline
