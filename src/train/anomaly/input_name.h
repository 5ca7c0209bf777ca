// Renames the input of a generated model. Pure.
#pragma once

#include <string>
#include <string_view>

namespace tideline::train {

// An empty name changes nothing. REQUIRES: the bytes of a model with one input and no subgraphs.
std::string with_input_name(std::string bytes, std::string_view name);

}  // namespace tideline::train
