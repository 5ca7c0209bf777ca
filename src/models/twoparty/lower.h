// From an ONNX graph to a public circuit and the server's weights. A function without state.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "models/twoparty/circuit.h"
#include "models/twoparty/scales.h"

namespace tideline::twoparty {

struct Lowered {
  Circuit circuit;  // depends on no weight's value; the bounds of Clip and the slopes of activations are public
  Weights weights;
  Scales scales;
  // One sentence for each kind of operator that is approximated (Tanh, Sigmoid), with its largest error.
  std::vector<std::string> approximations;
};

// `onnx` is a model with its weights inside: extract_onnx(), or SegmentParts::onnx. Safe on any bytes. `inputs` gives, by name,
// the shapes that the graph leaves open.
// kUnsupported names the operator and node that cannot run, or the limit, or says that no scales fit; kInvalidArgument names a
// weight outside the range or a malformed node; kCorrupt when the bytes are not ONNX.
Result<Lowered> lower(std::string_view onnx, std::span<const TensorSpec> inputs = {});

}  // namespace tideline::twoparty
