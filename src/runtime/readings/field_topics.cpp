#include "runtime/readings/field_topics.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "runtime/readings/broker_reader.h"

namespace tideline {
namespace {

constexpr std::string_view kFieldPlaceholder = "{field}";

Error field_topics_error(std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("`topic` has {}, so {}", kFieldPlaceholder, why)};
}

}  // namespace

bool has_field_topics(std::string_view topic) { return topic.find(kFieldPlaceholder) != std::string_view::npos; }

Result<FieldTopics> FieldTopics::make(const std::string& topic, const series::ReadingFormat& format) {
  if (format.fields.empty()) return field_topics_error("`fields` must name what stands there for each field");
  if (!format.sensor.empty()) return field_topics_error("a wildcard in it tells sensors apart: remove `sensor`");
  FieldTopics topics;
  topics.fields_ = format.fields;
  topics.value_format_ = format;
  topics.value_format_.fields.clear();
  topics.value_format_.width = 1;
  for (const std::string& field : format.fields) {
    const auto is_unfit = [](unsigned char each) { return each < ' ' || each == 0x7f || each == '+' || each == '#'; };
    if (std::ranges::any_of(field, is_unfit) || !is_utf8(field))
      return field_topics_error(fmt::format("the field '{}' must be part of a topic, without wildcards", printable(field)));
    std::string filter = topic;
    for (std::size_t at = 0; (at = filter.find(kFieldPlaceholder, at)) != std::string::npos; at += field.size())
      filter.replace(at, kFieldPlaceholder.size(), field);
    for (const std::string& other : topics.filters_)
      if (topic_filters_overlap(filter, other))
        return field_topics_error(
            fmt::format("each field needs topics of its own, but '{}' and '{}' overlap", printable(other), printable(filter)));
    topics.filters_.push_back(std::move(filter));
  }
  return topics;
}

std::optional<FieldTopics::Match> FieldTopics::match(std::string_view topic) const {
  const auto filter = std::ranges::find_if(filters_, [&](const std::string& each) { return topic_filters_overlap(each, topic); });
  if (filter == filters_.end()) return std::nullopt;
  Match match{.field = static_cast<std::size_t>(filter - filters_.begin())};
  const std::vector<std::string> wanted = split(*filter, '/'), found = split(topic, '/');
  for (std::size_t i = 0; i < found.size(); ++i) {
    const std::string& level = wanted[std::min(i, wanted.size() - 1)];
    if (level == "+" || level == "#") match.sensor += (match.sensor.empty() ? "" : "/") + found[i];
  }
  return match;
}

series::Reading FieldTopics::reading_of(series::Reading value, std::size_t field) const {
  if (value.values.size() != 1)
    series::add_fault(value, series::ReadingFault::kMalformed, fmt::format("expected 1 value, found {}", value.values.size()));
  if (value.fault != series::ReadingFault::kNone) value.why = fmt::format("'{}': {}", printable(fields_[field]), value.why);
  const double number = value.values.empty() ? 0 : value.values[0];
  value.values.assign(fields_.size(), std::numeric_limits<double>::quiet_NaN());
  value.values[field] = number;
  if (fields_.size() > 1 && value.fault == series::ReadingFault::kNone)
    series::add_fault(value, series::ReadingFault::kMissing, fmt::format("only '{}' has arrived", printable(fields_[field])));
  return value;
}

}  // namespace tideline
