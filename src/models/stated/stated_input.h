// The settings of an input section that a model's files state, and `from_model`, by which model.yaml takes them
// (docs/formats/model.md#input). Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "models/stated/stated_model.h"

namespace tideline {

// Keys of the section with their YAML values.
using InputKeys = std::map<std::string, std::string>;

// By the word of `from_model`, the keys that it stands for. `resize` includes the crop and the filter, and `mean` includes `std`.
using InputGroups = std::map<std::string, InputKeys>;
InputGroups stated_input(const ModelOutline& outline, const StatedModel& stated);
InputGroups groups_of(const InputSection& section);

// Width and height by `imgsz` of the metadata.
std::optional<std::array<std::uint32_t, 2>> stated_size(const decltype(ModelOutline::metadata)& metadata);

// The words of `from_model`. REQUIRES: parse_model_config() accepts the text.
std::vector<std::string> taken_from_model(const std::string& yaml);
// The text with the stated values in place of `from_model`. kInvalidArgument if one is not stated.
Result<std::string> with_stated_input(std::string yaml, const std::string& name, const InputGroups& stated);

}  // namespace tideline
