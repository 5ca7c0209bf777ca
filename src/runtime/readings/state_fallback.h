// A model that has renamed `state` still reads a recording with that name. Live sources never do: one topic may carry the states
// of any devices. Pure.
#pragma once

#include <string_view>

#include "core/endpoints/reading_source.h"
#include "core/series/reading_names.h"
#include "core/series/reading_parser.h"
#include "core/series/renamed_state.h"
#include "models/load/input_template.h"

namespace tideline {

// False for a source that names another field.
inline bool has_renamed_state(const series::ReadingSource& source, const InputTemplate& model) {
  const auto& input = model.signal;
  return input && input->tensor == series::kRenamedStateInput && source.format.fields == input->field_names;
}

// `format` with the field `state`, if the recording has only that. In CSV it must be the only column of numbers.
inline series::ReadingFormat with_state_if_needed(std::string_view recording, const series::ReadingFormat& format) {
  if (format.fields.size() != 1) return format;
  const std::string& field = format.fields.front();
  // The last key of a path stands for a nested field.
  const auto names = series::find_names(recording, {"state", field, field.substr(field.rfind('.') + 1)});
  if (!names || *names != std::set<std::string>{"state"}) return format;
  series::ReadingFormat state = format, numbers = format;
  state.fields = {"state"};
  numbers.fields.clear();
  numbers.width = 0;
  const auto columns = series::parse_field_names(recording, "", numbers);
  if (!columns || columns->size() > 1) return format;
  // Otherwise the error should name the model's own field.
  bool has_values = false;
  (void)series::parse_readings(recording, "", state, [&](const series::Reading& reading) {
    has_values = reading.fault == series::ReadingFault::kNone || reading.fault == series::ReadingFault::kUnavailable;
    return !has_values;
  });
  return has_values ? state : format;
}

}  // namespace tideline
