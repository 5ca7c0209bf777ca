// Sign has three values. Decides whether a device's features can be 0, and so need a second bit, and names an unexpected 0.
#pragma once

#include <string>

#include "core/base/result.h"
#include "models/engine/engine.h"
#include "models/model/graph.h"

namespace tideline {

// False only if the input of Sign has a learned offset (a bias or a batch normalisation), and no feature is 0 on a blank picture
// or on a few seeded ones. That is no proof, so a device that sends one bit also checks each request (group_parts.cpp).
// `features`: made by Sign in `graph`. `device_onnx`: `picture` -> scores, features.
Result<bool> may_have_zeros(Engine& engine, const Graph& graph, const GraphTensor& features, const std::string& device_onnx,
                            const TensorSpec& picture);

// A feature that is 0 (models/engine/zero_feature.h) without the context and advice that others have added, which do not apply
// to it. Any other error is returned as it is.
Error explain_zero_features(const Error& error);

}  // namespace tideline
