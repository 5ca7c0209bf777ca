// How far an op looks along the two sides of a picture. Internal to tiles/.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <onnx/onnx_pb.h>

#include "core/base/result.h"

namespace tideline {

// Along one side.
struct Reach {
  std::int64_t extent = 1;  // points of the input under one of the output
  std::int64_t stride = 1;
  std::int64_t padding = 0;      // before the first point
  std::int64_t padding_end = 0;  // behind the last
  bool pads() const { return padding > 0 || padding_end > 0; }
};

struct OpReach {
  std::array<Reach, 2> sides;  // rows, columns
  bool is_pointwise = true;    // each point by itself: the regions of inputs and outputs are one
  bool pads_lowest = false;    // what lies beyond the border is lower than every number, not zero
};

// kUnsupported, with the op's name and type in front of `why`.
Error unsupported_op(const onnx::NodeProto& node, std::string_view why);

using ShapeOf = std::function<const std::vector<std::int64_t>&(const std::string& tensor)>;

// kUnsupported for an op that needs more than a neighbourhood, and for layouts that are not batch, channels, rows, columns.
// `constants`: the tensors that no input changes.
Result<OpReach> reach_of(const onnx::NodeProto& node, const ShapeOf& shape_of, const std::set<std::string>& constants);

}  // namespace tideline
