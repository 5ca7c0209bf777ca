#include "net/kserve/json_reader.h"

#include <charconv>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"

namespace tideline::kserve {
namespace {

// Nested tensor data, and a margin for custom parameters.
constexpr std::size_t kJsonDepthMax = 2 * limits::kTensorRankMax;

bool is_token_character(char c) {
  return (c >= '0' && c <= '9') || c == '.' || c == '-' || c == '+' || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

}  // namespace

std::string_view JsonReader::token() {
  peek();
  const std::size_t begin = at_;
  std::size_t end = begin;
  while (end < text_.size() && is_token_character(text_[end])) ++end;
  at_ = end;
  return text_.substr(begin, end - begin);
}

bool JsonReader::take_null() {
  JsonReader ahead = *this;
  if (ahead.token() != "null") return false;
  *this = ahead;
  return true;
}

Result<std::string> JsonReader::string() {
  if (peek() != '"') return expected("a string");
  std::size_t end = at_ + 1;
  bool is_plain = true;
  for (; end < text_.size() && text_[end] != '"'; ++end) {
    is_plain = is_plain && text_[end] >= ' ' && text_[end] <= '~' && text_[end] != '\\';
    if (text_[end] == '\\') ++end;
  }
  if (end >= text_.size()) return expected("a terminated string");
  const std::string_view quoted = text_.substr(at_, end + 1 - at_);
  std::string value;
  if (is_plain) {
    value = quoted.substr(1, quoted.size() - 2);
  } else {
    nlohmann::json parsed = nlohmann::json::parse(quoted, nullptr, false);
    if (!parsed.is_string()) return expected("a string of UTF-8 with valid escapes");
    value = std::move(parsed.get_ref<std::string&>());
  }
  at_ = end + 1;
  return value;
}

Result<bool> JsonReader::boolean() {
  const JsonReader before = *this;
  const std::string_view text = token();
  if (text != "true" && text != "false") return before.expected("true or false");
  return text == "true";
}

Result<std::int64_t> JsonReader::integer() {
  const JsonReader before = *this;
  const std::string_view text = token();
  std::int64_t value = 0;
  const auto [end, code] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (code != std::errc() || end != text.data() + text.size()) return before.expected("a 64-bit integer");
  return value;
}

Status JsonReader::object(const std::function<Status(const std::string&)>& member) {
  if (!take('{')) return expected("an object");
  if (take('}')) return {};
  do {
    TIDELINE_TRY(const std::string key, string());
    if (!take(':')) return expected("':'");
    TIDELINE_CHECK_OK(member(key));
  } while (take(','));
  return take('}') ? Status() : expected("',' or '}'");
}

Status JsonReader::array(const std::function<Status()>& element) {
  if (!take('[')) return expected("an array");
  if (take(']')) return {};
  do {
    TIDELINE_CHECK_OK(element());
  } while (take(','));
  return take(']') ? Status() : expected("',' or ']'");
}

Status JsonReader::skip_at_depth(std::size_t depth) {
  if (depth > kJsonDepthMax) return expected(fmt::format("at most {} levels of nesting", kJsonDepthMax));
  switch (peek()) {
    case '{': return object([this, depth](const std::string&) { return skip_at_depth(depth + 1); });
    case '[': return array([this, depth] { return skip_at_depth(depth + 1); });
    case '"': TIDELINE_CHECK_OK(string()); return {};
    default: return token().empty() ? Status(expected("a value")) : Status();
  }
}

Error JsonReader::expected(std::string_view what) const {
  constexpr std::size_t kShownBytes = 24;
  const std::string found = at_ < text_.size() ? "'" + printable(text_.substr(at_, kShownBytes)) + "'" : "the end";
  return {ErrorCode::kInvalidArgument, fmt::format("expected {} at byte {} of the JSON, found {}", what, at_, found)};
}

}  // namespace tideline::kserve
