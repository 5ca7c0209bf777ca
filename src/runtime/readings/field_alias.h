// A model that has renamed `state` still reads a recording with that name. Live sources never do: one topic may carry the states
// of any devices. Pure.
#pragma once

#include <string_view>

#include "core/endpoints/reading_source.h"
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
  const auto has_field = [&](const series::ReadingFormat& tried) {
    bool is_found = false;
    (void)series::parse_readings(recording, "", tried, [&](const series::Reading& reading) {
      is_found = reading.fault == series::ReadingFault::kNone || reading.fault == series::ReadingFault::kUnavailable;
      return !is_found;
    });
    return is_found;
  };
  series::ReadingFormat state = format, numbers = format;
  state.fields = {"state"};
  numbers.fields.clear();
  numbers.width = 0;
  const auto columns = series::parse_field_names(recording, "", numbers);
  if (format.fields.size() != 1 || !columns || columns->size() > 1) return format;
  // A field that is named but always empty gives no readings either. JSON has no columns.
  const bool is_named = columns->empty() ? recording.find('"' + format.fields.front() + "\":") != std::string_view::npos
                                         : series::parse_field_names(recording, "", format).has_value();
  return !is_named && !has_field(format) && has_field(state) ? state : format;
}

}  // namespace tideline
