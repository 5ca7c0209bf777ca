#include "core/base/json.h"

#include <algorithm>
#include <cmath>
#include <set>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/number.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/base/units.h"

namespace tideline {
namespace {

Error invalid(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

std::string join(std::string_view path, std::string_view key) {
  return path.empty() ? std::string(key) : fmt::format("{}.{}", path, key);
}

std::string shown(const nlohmann::json& value) {
  return printable(value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), 40);
}

// A number in quotes is text.
std::string slip_in_number(const nlohmann::json& value) {
  if (!value.is_string()) return "";
  const std::string& text = value.get_ref<const std::string&>();
  const bool is_number = !text.empty() && text.find_first_not_of("0123456789.-+eE") == std::string::npos;
  return is_number ? "; remove the quotes" : instead_of_number(text);
}

// A document takes up to 30 times the bytes of its text, and the library cannot fail cleanly when memory ends: its destructor
// allocates. So values are counted first, by what each takes: its place in an array that grows by doubling, and for a string, an
// array, an object or a key one allocation. The limit admits 16 million numbers, and fits a machine with 1 GB.
constexpr std::uint64_t kValueBytes = 32;
constexpr std::uint64_t kAllocationBytes = 64;
constexpr std::uint64_t kDocumentBytesMax = 512'000'000;

// Walks a document without building it. The parser's own way of watching while it builds takes time with the square of an array's
// length.
class Watcher : public nlohmann::json_sax<nlohmann::json> {
 public:
  std::string problem;

  bool null() override { return count(kValueBytes); }
  bool boolean(bool) override { return count(kValueBytes); }
  bool number_integer(number_integer_t) override { return count(kValueBytes); }
  bool number_unsigned(number_unsigned_t) override { return count(kValueBytes); }
  bool number_float(number_float_t, const string_t&) override { return count(kValueBytes); }
  bool string(string_t&) override { return count(kValueBytes + kAllocationBytes); }
  bool binary(binary_t&) override { return true; }
  bool start_object(std::size_t) override {
    keys_.emplace_back();
    return enter();
  }
  bool key(string_t& name) override {
    if (!keys_.back().insert(name).second) problem = fmt::format("the key '{}' appears twice", printable(name));
    return count(kAllocationBytes);
  }
  bool end_object() override {
    keys_.pop_back();
    --depth_;
    return true;
  }
  bool start_array(std::size_t) override { return enter(); }
  bool end_array() override {
    --depth_;
    return true;
  }
  // What is not JSON is the builder's to report, with its place.
  bool parse_error(std::size_t, const std::string&, const nlohmann::json::exception&) override { return false; }

 private:
  bool enter() {
    if (++depth_ > limits::kConfigDepthMax) problem = fmt::format("nested deeper than {} levels", limits::kConfigDepthMax);
    return count(kValueBytes + kAllocationBytes);
  }
  bool count(std::uint64_t bytes) {
    bytes_ += bytes;
    if (bytes_ > kDocumentBytesMax)
      problem = fmt::format("too many values: they would take more than {} of memory", format_bytes(kDocumentBytesMax));
    return problem.empty();
  }

  int depth_ = 0;
  std::uint64_t bytes_ = 0;
  std::vector<std::set<std::string>> keys_;
};

// What other languages and hands write that is not JSON, with what is. `at` is where the parser stopped.
std::string what_is_wrong(std::string_view text, std::size_t at) {
  constexpr std::string_view kBlanks = " \t\r\n";
  constexpr std::string_view kEnds = " \t\r\n,:[]{}\"";
  const std::size_t before = at == 0 ? std::string_view::npos : text.find_last_of(kEnds, at - 1);
  const std::size_t first = before == std::string_view::npos ? 0 : before + 1;
  const std::string_view word = text.substr(first, text.find_first_of(kEnds, first) - first);
  for (const std::string_view other : {"NaN", "nan", "Infinity", "-Infinity", "inf", "-inf"})
    if (word == other) return fmt::format("'{}' is not a JSON number: write a finite one", other);
  for (const auto& [other, json] : {std::pair("True", "true"), std::pair("TRUE", "true"), std::pair("False", "false"),
                                    std::pair("FALSE", "false"), std::pair("None", "null")})
    if (word == other) return fmt::format("'{}' is not valid JSON: write {}", other, json);
  if (text.find_first_not_of(kBlanks, at) == std::string_view::npos) return "the text ends too early: is the file truncated?";
  const std::string_view here = text.substr(at);
  // The parser may stop inside of a character or behind it.
  for (std::size_t i : {at, at == 0 ? at : at - 1}) {
    while (i > 0 && (static_cast<unsigned char>(text[i]) & 0xc0) == 0x80) --i;
    if (utf8_length(text, i) == 0) return "invalid UTF-8: save the file as UTF-8";
    const std::string odd = odd_typing(text.substr(i, utf8_length(text, i)));
    if (!odd.empty()) return odd.substr(2);
  }
  const std::size_t last = at == 0 ? std::string_view::npos : text.find_last_not_of(kBlanks, at - 1);
  const char previous = last == std::string_view::npos ? '\0' : text[last];
  if ((here[0] == ']' || here[0] == '}') && previous == ',') return "trailing comma before the closing bracket: remove it";
  // The parser stops behind the first stroke of a comment.
  if (word.starts_with("//") || word.starts_with("/*") || here[0] == '#') return "JSON has no comments: remove them";
  if (here[0] == '\'') return "JSON strings need double quotes (\")";
  if (here[0] == '"' && previous != '\0' && std::string_view("{[,:").find(previous) == std::string_view::npos)
    return "a comma is missing before this";
  if (previous == ',' && here[0] >= '0' && here[0] <= '9') return "a number has a decimal point in JSON: 1.5, not 1,5";
  const std::size_t start = text.find_first_of("{[");
  if (at < start && start != std::string_view::npos) return "unexpected text before the first bracket: remove it";
  return "not valid JSON here";
}

}  // namespace

Error json_syntax_error(std::string_view text, std::string_view name, std::size_t position) {
  const std::size_t at = std::min<std::size_t>(position == 0 ? 0 : position - 1, text.size());
  const auto line = 1 + std::count(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(at), '\n');
  const std::size_t start = text.substr(0, at).rfind('\n');
  const std::size_t column = start == std::string_view::npos ? at + 1 : at - start;
  return with_place(invalid(std::string(what_is_wrong(text, at))),
                    {std::string(name), static_cast<std::uint32_t>(line), static_cast<std::uint32_t>(column)});
}

Result<nlohmann::json> parse_json(std::string_view bytes, std::string_view name) {
  if (bytes.size() > limits::kConfigFileBytesMax)
    return invalid(fmt::format("{}: larger than {}", name, format_bytes(limits::kConfigFileBytesMax)));
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(bytes, name, storage));
  Watcher watcher;
  // Both parsers keep their own stack on the heap, so deep nesting cannot overflow ours before the watcher sees it.
  try {
    (void)nlohmann::json::sax_parse(text.begin(), text.end(), &watcher);
    if (!watcher.problem.empty()) return invalid(fmt::format("{}: {}", name, watcher.problem));
    return nlohmann::json::parse(text.begin(), text.end());
  } catch (const nlohmann::json::parse_error& error) {
    return json_syntax_error(text, name, error.byte);
  } catch (const nlohmann::json::out_of_range& error) {
    // "[json.exception.out_of_range.406] number overflow parsing '1e999'"
    const std::string_view what = error.what();
    const std::size_t quote = what.find('\'');
    const std::string_view number = quote == std::string_view::npos ? "a number" : what.substr(quote);
    return invalid(fmt::format("{}: {} is too large: write a finite number", name, printable(number, 40)));
  } catch (const nlohmann::json::exception& error) {
    return invalid(fmt::format("{}: {}", name, error.what()));
  }
}

std::optional<std::int64_t> json_integer(const nlohmann::json& value) {
  if (value.is_number_float()) return whole_number(value.get<double>());
  if (!value.is_number_integer() ||
      (value.is_number_unsigned() && value.get<std::uint64_t>() > static_cast<std::uint64_t>(INT64_MAX)))
    return std::nullopt;
  return value.get<std::int64_t>();
}

Result<double> json_number(const nlohmann::json& value, std::string_view file, std::string_view where, NumberRange range) {
  if (!value.is_number())
    return invalid(fmt::format("{}: {}: expected a number, found {}{}", file, where, shown(value), slip_in_number(value)));
  const double number = value.get<double>();
  if (!std::isfinite(number)) return invalid(fmt::format("{}: {}: the number must be finite", file, where));
  if (number < range.min || (range.min_is_excluded && number == range.min))
    return invalid(fmt::format("{}: {}: {} is too small; it must be {} {}", file, where, number,
                               range.min_is_excluded ? "above" : "at least", range.min));
  if (number > range.max)
    return invalid(fmt::format("{}: {}: {} is too large; it must be at most {}", file, where, number, range.max));
  return number;
}

JsonMap::JsonMap(const nlohmann::json& json, std::string file, std::string path)
    : json_(json), file_(std::move(file)), path_(std::move(path)) {}

std::string JsonMap::path_of(std::string_view key) const { return join(path_, key); }

Error JsonMap::error(std::string_view key, std::string_view message) const {
  return with_place(invalid(std::string(message)),
                    {.file = file_, .key = key.empty() ? (path_.empty() ? "top level" : path_) : path_of(key)});
}

bool JsonMap::has(std::string_view key) const { return json_.is_object() && json_.contains(key); }

Result<const nlohmann::json*> JsonMap::find(std::string_view key, std::string_view expected) {
  known_.emplace_back(key);
  if (!json_.is_object()) return error("", "expected an object {...}");
  const auto found = json_.find(key);
  if (found == json_.end()) {
    std::string slip;
    for (const auto& item : json_.items())
      if (std::find(known_.begin(), known_.end(), item.key()) == known_.end() && is_slip_of(item.key(), key))
        slip = fmt::format("; is '{}' a misspelling of it?", printable(item.key()));
    return error(key, fmt::format("this key is required (expected {}){}", expected, slip));
  }
  return &*found;
}

Result<double> JsonMap::number(std::string_view key, NumberRange range) {
  TIDELINE_TRY(const auto* value, find(key, "a number"));
  return json_number(*value, file_, path_of(key), range);
}

Result<double> JsonMap::number_or(std::string_view key, double fallback, NumberRange range) {
  if (!has(key)) {
    known_.emplace_back(key);
    return fallback;
  }
  return number(key, range);
}

Result<std::int64_t> JsonMap::integer(std::string_view key, std::int64_t min, std::int64_t max) {
  TIDELINE_TRY(const auto* value, find(key, "a whole number"));
  const std::optional<std::int64_t> number = json_integer(*value);
  if (!number) return error(key, fmt::format("expected a whole number, found {}{}", shown(*value), slip_in_number(*value)));
  if (*number < min || *number > max)
    return error(key, fmt::format("{} is out of range; it must be {} to {}", *number, min, max));
  return *number;
}

Result<std::int64_t> JsonMap::integer_or(std::string_view key, std::int64_t fallback, std::int64_t min, std::int64_t max) {
  if (!has(key)) {
    known_.emplace_back(key);
    return fallback;
  }
  return integer(key, min, max);
}

Result<std::string> JsonMap::text(std::string_view key) {
  TIDELINE_TRY(const auto* value, find(key, "text"));
  if (!value->is_string()) return error(key, "expected text");
  return value->get<std::string>();
}

Result<std::string> JsonMap::text_or(std::string_view key, std::string fallback) {
  if (!has(key)) {
    known_.emplace_back(key);
    return fallback;
  }
  return text(key);
}

Result<bool> JsonMap::boolean_or(std::string_view key, bool fallback) {
  if (!has(key)) {
    known_.emplace_back(key);
    return fallback;
  }
  TIDELINE_TRY(const auto* value, find(key, "true or false"));
  if (!value->is_boolean()) return error(key, "expected true or false");
  return value->get<bool>();
}

Result<std::vector<double>> JsonMap::numbers(std::string_view key, NumberRange range) {
  TIDELINE_TRY(const auto* values, array(key));
  std::vector<double> numbers;
  for (std::size_t i = 0; i < values->size(); ++i) {
    TIDELINE_TRY(const double number, json_number((*values)[i], file_, fmt::format("{}[{}]", path_of(key), i), range));
    numbers.push_back(number);
  }
  return numbers;
}

Result<const nlohmann::json*> JsonMap::array(std::string_view key) {
  TIDELINE_TRY(const auto* value, find(key, "a list [...]"));
  if (!value->is_array()) return error(key, "expected a list [...]");
  return value;
}

Result<const nlohmann::json*> JsonMap::object(std::string_view key) {
  TIDELINE_TRY(const auto* value, find(key, "an object {...}"));
  if (!value->is_object()) return error(key, "expected an object {...}");
  return value;
}

Status JsonMap::finish() const {
  if (!json_.is_object()) return error("", "expected an object {...}");
  for (const auto& item : json_.items()) {
    if (std::find(known_.begin(), known_.end(), item.key()) != known_.end()) continue;
    const std::vector<std::string_view> candidates(known_.begin(), known_.end());
    return error("", fmt::format("unknown key '{}'{}", printable(item.key()), instead_of(item.key(), candidates)));
  }
  return {};
}

}  // namespace tideline
