#include "core/base/quantities.h"

#include <charconv>
#include <cmath>
#include <string>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/base/yaml.h"

namespace tideline {

Result<Millis> parse_seconds(std::string_view text) {
  const std::string_view number = trim_blanks(text);
  const bool is_plain = !number.empty() && number.find_first_not_of("0123456789.eE+-") == std::string_view::npos;
  if (is_plain)
    if (auto time = parse_duration(fmt::format("{}s", number.substr(number.starts_with('+') ? 1 : 0)))) return time;
  return parse_duration(text);
}

Result<Millis> parse_latency(std::string_view text) {
  TIDELINE_TRY(const Millis time, parse_seconds(text));
  if (time < std::chrono::seconds(10) || parse_duration(text)) return time;
  return Error{ErrorCode::kInvalidArgument, fmt::format("'{0}' needs a unit: write {0}ms or {0}s", printable(text))};
}

Result<Millis> read_time(const YamlNode& node, Millis fallback) {
  if (!node.present()) return fallback;
  TIDELINE_TRY(const std::string text, node.text());
  const Result<Millis> time = parse_seconds(text);
  return time ? time : node.error(time.error().message);
}

Result<double> parse_frequency(std::string_view text, double least, double most) {
  std::string_view number = trim_blanks(text);
  if (number.starts_with('+')) number.remove_prefix(1);
  double value = 0;
  const auto [end, status] = std::from_chars(number.begin(), number.end(), value);
  std::string unit = lower_case(std::string_view(end, number.end()));
  std::erase(unit, ' ');
  const bool is_per_second = unit.empty() || unit == "/s" || unit == "/sec" || unit == "fps" || unit == "hz";
  const double seconds = is_per_second ? 1 : unit == "/min" ? 60 : unit == "/h" ? 3600 : 0;
  if (status != std::errc() || !std::isfinite(value) || seconds == 0)
    return Error{ErrorCode::kInvalidArgument, fmt::format("expected a rate such as 5/s, 30/min or 10/h, found '{}'{}",
                                                          printable(text), instead_of_number(text))};
  if (value / seconds < least || value / seconds > most)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a rate must be {:g}/s to {:g}/s, found '{}'", least, most, printable(text))};
  return value / seconds;
}

}  // namespace tideline
