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
  // A field that is named but always empty gives no readings either. Behind a dot, the name is that of the entity.
  for (const std::string& name : format.fields)
    for (std::size_t at = recording.find(name); at < recording.size(); at = recording.find(name, at + 1))
      if (at == 0 || recording[at - 1] != '.') return format;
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
  return columns && columns->size() <= 1 && !has_field(format) && has_field(state) ? state : format;
}

}  // namespace tideline
