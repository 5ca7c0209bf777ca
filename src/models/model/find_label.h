// What a graph says of its classes. Internal to model/; pure, thread-safe. REQUIRES: check_and_normalise, and ZipMap ops as the
// file has them.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <onnx/onnx_pb.h>

#include "models/model/own_label.h"

namespace tideline {

std::optional<OwnLabel> find_own_label(const onnx::GraphProto& graph);

// The classes of the last ZipMap or classifier op, since earlier ones may be members of an ensemble; integers in decimal.
std::vector<std::string> listed_classes(const onnx::GraphProto& graph);

}  // namespace tideline
