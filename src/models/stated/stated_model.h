// StatedModel: the class names and the preprocessing that a model's own files state. They are read at each load, because a copy
// in model.yaml would outlive the weights. A value.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "models/model/outline.h"
#include "models/stated/hub_files.h"

namespace tideline {

struct StatedModel {
  HubFiles hub = {};  // empty where the metadata shows that the files are another model's
  std::vector<std::string> labels = {};
  std::string labels_from = {};  // "`names` in the file"
  bool has_own_labels = false;   // they are in the ONNX file
  std::vector<std::string> notes = {};

  // False also for placeholders, such as the classes' own numbers.
  bool names_classes() const;
};

// `hub`: the files beside the model. `classes`: those of an op of ONNX-ML, as in FileFacts.
StatedModel stated_by(const ModelOutline& outline, HubFiles hub, const std::vector<std::string>& classes = {});

bool has_ultralytics_metadata(const decltype(ModelOutline::metadata)& metadata);
// The note for files beside a model that are not used.
std::string foreign_files_note(const HubFiles& hub, std::string_view why);

}  // namespace tideline
