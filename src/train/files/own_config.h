// OwnConfig: the model.yaml of the model that training starts from. A value.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "core/base/yaml.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/model/model_config.h"

namespace tideline::train {

using Note = std::function<void(const std::string&)>;

struct OwnConfig {
  std::string file = {};  // empty: the model has none
  YamlNode yaml{nullptr, ""};
  ModelConfig settings = {};
  std::vector<std::string> labels = {};
};

// A file that is no model.yaml is left out, with a note unless it is a job. With `noise` in it, that is an error.
Result<OwnConfig> read_own_config(const std::string& model, const Note& note);

// The data's classes, numbered so that those among `labels` keep their outputs. The others take the remaining outputs in order.
// Unchanged if no class is a label, or if there are more classes than labels.
std::vector<std::string> classes_in_model_order(const std::vector<std::string>& found, const std::vector<std::string>& labels);
// The label of each of `width` outputs for such classes.
std::vector<std::string> labels_of_classes(std::vector<std::string> classes, const std::vector<std::string>& labels,
                                           std::size_t width);

// Absent unless `map` is one and has the key.
YamlNode value_at(const YamlNode& map, std::string_view key);

}  // namespace tideline::train
