// The `alias` of reading_parser.h for a source and its model. Pure.
#pragma once

#include <string_view>

#include "core/endpoints/reading_source.h"
#include "core/series/renamed_state.h"
#include "models/load/input_template.h"

namespace tideline {

// A source that names another field has none.
inline std::string_view field_alias(const series::ReadingSource& source, const InputTemplate& model) {
  const auto& input = model.signal;
  return input && input->tensor == series::kRenamedStateInput && source.format.fields == input->field_names ? "state" : "";
}

}  // namespace tideline
