// The end of a message about a class that a model does not have.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "core/base/suggest.h"

namespace tideline {

inline std::string instead_of_class(std::string_view name, std::span<const std::string_view> labels) {
  if (!labels.empty()) return instead_of(name, labels);
  return "; classes without names are numbers, so add `labels` to the model.yaml, or write one with `tideline init --labels`";
}

}  // namespace tideline
