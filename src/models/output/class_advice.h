// Messages about a class that a model does not have.
#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "models/output/output_section.h"

namespace tideline {

inline std::string instead_of_class(std::string_view name, std::span<const std::string_view> labels) {
  if (!labels.empty()) return instead_of(name, labels);
  return "; classes without names are numbers, so add `labels` to the model.yaml, or write one with `tideline init --labels`";
}

// Refuses a sink's `classes` that have a name, if the model's classes are only numbers. The sink would miss them in silence.
inline Status check_sink_class_names(std::span<const std::string> classes, std::span<const OutputStep> steps,
                                     std::span<const std::string> labels) {
  const auto gives_classes = [](const OutputStep& step) {
    return step.kind == OutputKind::kArgmax || step.kind == OutputKind::kTopk || step.kind == OutputKind::kBoxes ||
           step.kind == OutputKind::kNms;
  };
  const auto name = std::ranges::find_if_not(classes, is_digits);
  if (name == classes.end() || !labels.empty() || std::ranges::none_of(steps, gives_classes)) return {};
  return Error{ErrorCode::kInvalidArgument, "a sink filters on the class '" + printable(*name) +
                                                "', but the model has no class names" + instead_of_class(*name, {})};
}

}  // namespace tideline
