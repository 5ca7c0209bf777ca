// ModelSetup: how Frigate's frames enter a model and how its boxes are decoded, from its model.yaml or from Frigate's model type.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "control/frigate/protocol.h"
#include "core/base/cancel.h"
#include "models/model/model.h"

namespace tideline::frigate {

// What a detection request says about its model. A handshake says neither.
struct Variant {
  std::optional<ModelType> type = {};
  std::optional<FrameSize> size = {};
  bool operator==(const Variant&) const = default;
};

struct ModelSetup {
  // What it is limited to: no type with an output section, and no size with an input section.
  Variant variant = {};
  std::string generated_config = {};     // a model.yaml; empty if the model has its own
  std::vector<std::string> shapes = {};  // as DeploymentOptions::shapes
};

// `load` reads the model, possibly several times. `config`: the path of its model.yaml, or empty; without one the model is run
// once, for the shapes of its outputs. Errors name the setting of Frigate that does not fit.
Result<ModelSetup> set_up_model(const std::function<Result<Model>()>& load, const std::string& config, const Variant& wanted,
                                const CancelToken& cancel);

// D-FINE's second input, which takes the width and height of the frame.
bool is_size_input(const TensorSpec& spec);

}  // namespace tideline::frigate
