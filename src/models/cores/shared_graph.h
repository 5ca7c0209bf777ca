// One copy of a graph's weights for all its users in this process, such as the images and the tensors of `serve`, and the checks
// of an accuracy budget (docs/internals/cores.md#shared-sessions). Thread-safe.
#pragma once

#include <memory>

#include "core/base/hash.h"
#include "core/platform/byte_source.h"
#include "models/engine/devices.h"

namespace tideline::cores {

// A session of `onnx`, which is elastic if the engine's options say so. It shares what is loaded for an earlier one with the same
// model, nodes, outputs and device, if that takes all inputs that `onnx` declares. `model` identifies the weights, which are not
// compared: so this is not for graphs that come from a peer.
Result<std::unique_ptr<Session>> open_shared_graph(const Sha256& model, const ByteSource& onnx, const EngineChoice& engine,
                                                   const CancelToken& cancel);

}  // namespace tideline::cores
