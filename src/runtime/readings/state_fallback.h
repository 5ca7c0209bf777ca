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

// `format` with the field `state`, if the recording has nothing else that could be the model's quantity.
inline series::ReadingFormat with_state_if_needed(std::string_view recording, const series::ReadingFormat& format) {
  if (format.fields.size() != 1) return format;
  std::vector<std::string> known{format.time, format.sensor, "", "time", "timestamp", "date", "datetime"};
  // Home Assistant's own.
  known.insert(known.end(),
               {"entity_id", "last_changed", "last_updated", "last_reported", "attributes", "friendly_name",
                "unit_of_measurement", "device_class", "state_class", "icon", "context", "id", "parent_id", "user_id"});
  if (!series::has_only_names(recording, format.encoding, "state", known)) return format;
  series::ReadingFormat state = format;
  state.fields = {"state"};
  // Otherwise the error should name the model's own field.
  bool has_values = false;
  (void)series::parse_readings(recording, "", state, [&](const series::Reading& reading) {
    has_values = reading.fault == series::ReadingFault::kNone || reading.fault == series::ReadingFault::kUnavailable;
    return !has_values;
  });
  return has_values ? state : format;
}

}  // namespace tideline
