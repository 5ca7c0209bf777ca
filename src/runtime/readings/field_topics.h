// FieldTopics: the MQTT topics of a source that has one for each field, written with {field} in place of the fields' names
// (docs/guides/sensors.md#fields-in-separate-messages). A value.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline {

bool has_field_topics(std::string_view topic);

class FieldTopics {
 public:
  // kInvalidArgument for fields that make no distinct topics, and for keys that a plain value cannot have.
  static Result<FieldTopics> make(const std::string& topic, const series::ReadingFormat& format);

  // In the order of the fields.
  const std::vector<std::string>& filters() const { return filters_; }
  // Of the payload of one field.
  const series::ReadingFormat& value_format() const { return value_format_; }

  struct Match {
    std::size_t field = 0;
    std::string sensor = {};  // the levels that wildcards have matched
  };
  std::optional<Match> match(std::string_view topic) const;
  // `value`, read with value_format(), as a reading whose other fields are absent.
  series::Reading reading_of(series::Reading value, std::size_t field) const;

 private:
  std::vector<std::string> fields_;
  std::vector<std::string> filters_;
  series::ReadingFormat value_format_;
};

}  // namespace tideline
