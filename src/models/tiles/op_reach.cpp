#include "models/tiles/op_reach.h"

#include <algorithm>
#include <array>
#include <string_view>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/node_attributes.h"

namespace tideline {
namespace {

using std::string_view_literals::operator""sv;

constexpr std::size_t kPictureRank = 4;

// Each number of the result comes from those at the same point.
constexpr std::array kPointwise{"Abs"sv,
                                "Add"sv,
                                "BatchNormalization"sv,
                                "Cast"sv,
                                "Ceil"sv,
                                "Celu"sv,
                                "Clip"sv,
                                "Concat"sv,
                                "Div"sv,
                                "Dropout"sv,
                                "Elu"sv,
                                "Erf"sv,
                                "Exp"sv,
                                "Floor"sv,
                                "Gelu"sv,
                                "HardSigmoid"sv,
                                "HardSwish"sv,
                                "Identity"sv,
                                "LRN"sv,
                                "LeakyRelu"sv,
                                "Log"sv,
                                "Max"sv,
                                "Mean"sv,
                                "Min"sv,
                                "Mish"sv,
                                "Mul"sv,
                                "Neg"sv,
                                "PRelu"sv,
                                "Pow"sv,
                                "Reciprocal"sv,
                                "Relu"sv,
                                "Round"sv,
                                "Selu"sv,
                                "Sigmoid"sv,
                                "Sign"sv,
                                "Softplus"sv,
                                "Softsign"sv,
                                "Split"sv,
                                "Sqrt"sv,
                                "Sub"sv,
                                "Sum"sv,
                                "Tanh"sv,
                                "ThresholdedRelu"sv};

std::int64_t entry_of(const onnx::NodeProto& node, std::string_view name, int place, std::int64_t fallback) {
  const onnx::AttributeProto* found = find_attribute(node, name);
  return found == nullptr || place >= found->ints_size() ? fallback : found->ints(place);
}

Status check_pointwise(const onnx::NodeProto& node, const ShapeOf& shape_of, const std::set<std::string>& constants) {
  const std::vector<std::int64_t>& made = shape_of(node.output(0));
  // Along channels only.
  if (node.op_type() == "Concat" || node.op_type() == "Split") {
    const std::int64_t axis = integer_attribute(node, "axis", 0);
    if (axis != 1 && axis != 1 - static_cast<std::int64_t>(kPictureRank))
      return unsupported_op(node, "does not work along channels");
    if (std::find(node.output().begin(), node.output().end(), "") != node.output().end())
      return unsupported_op(node, "has an output without a name");
  }
  if (node.op_type() == "BatchNormalization" && integer_attribute(node, "training_mode", 0) != 0)
    return unsupported_op(node, "trains");
  if (node.op_type() == "BatchNormalization" && shape_of(node.input(1)).size() > 1)
    return unsupported_op(node, "has separate parameters for each position");
  for (const std::string& input : node.input()) {
    if (input.empty()) continue;
    const std::vector<std::int64_t>& shape = shape_of(input);
    if (!constants.contains(input)) {
      if (shape.size() != kPictureRank || shape[2] != made[2] || shape[3] != made[3])
        return unsupported_op(node, "broadcasts one of its inputs over the image");
    } else if (node.op_type() != "BatchNormalization" && node.op_type() != "Split" && !shape.empty()) {
      // A number, or one for each channel.
      const bool is_flat = shape.back() == 1 && (shape.size() < 2 || shape[shape.size() - 2] == 1);
      if (!is_flat) return unsupported_op(node, "has separate parameters for each position");
    }
  }
  return {};
}

// Along rows (side 0) or columns (side 1) of a convolution or pool with `read` input points and `made` output points.
Result<Reach> window_reach(const onnx::NodeProto& node, int side, std::int64_t kernel, std::int64_t read, std::int64_t made) {
  Reach reach{.extent = (kernel - 1) * entry_of(node, "dilations", side, 1) + 1,
              .stride = entry_of(node, "strides", side, 1),
              .padding = entry_of(node, "pads", side, 0)};
  if (kernel < 1 || reach.stride < 1) return unsupported_op(node, "has no kernel");
  const std::int64_t end = (made - 1) * reach.stride + reach.extent;  // as many points of the padded input are read
  const onnx::AttributeProto* automatic = find_attribute(node, "auto_pad");
  const std::string mode = automatic == nullptr ? "" : automatic->s();
  if (mode == "VALID") reach.padding = 0;
  if (mode == "SAME_UPPER" || mode == "SAME_LOWER") {
    // In the two cases that are refused, ONNX Runtime and the ONNX specification read different points.
    if (reach.extent != kernel) return unsupported_op(node, "combines automatic padding with dilation");
    const std::int64_t total = ((read + reach.stride - 1) / reach.stride - 1) * reach.stride + kernel - read;
    reach.padding = (mode == "SAME_LOWER" ? total + 1 : total) / 2;
    if (reach.padding < 0) return unsupported_op(node, "has negative automatic padding: its stride exceeds its kernel");
  }
  reach.padding_end = std::max<std::int64_t>(end - reach.padding - read, 0);
  // The engine refuses such explicit padding, which a dilated pool with ceil_mode would need.
  if (node.op_type() != "Conv" && std::max(reach.padding, reach.padding_end) >= kernel)
    return unsupported_op(node, "needs padding as wide as its kernel");
  return reach;
}

}  // namespace

Error unsupported_op(const onnx::NodeProto& node, std::string_view why) {
  return Error{ErrorCode::kUnsupported, fmt::format("'{}' ({}) {}", printable(node.output(0)), node.op_type(), why)};
}

Result<OpReach> reach_of(const onnx::NodeProto& node, const ShapeOf& shape_of, const std::set<std::string>& constants) {
  for (const std::string& output : node.output())
    if (!output.empty() && shape_of(output).size() != kPictureRank) return unsupported_op(node, "does not produce a feature map");
  OpReach reach;
  const std::string& type = node.op_type();
  if (!node.domain().empty()) return unsupported_op(node, "is not a standard ONNX op");
  if (std::find(kPointwise.begin(), kPointwise.end(), type) != kPointwise.end()) {
    TIDELINE_CHECK_OK(check_pointwise(node, shape_of, constants));
    return reach;
  }
  const bool is_pool = type == "MaxPool" || type == "AveragePool";
  if (type != "Conv" && !is_pool) return unsupported_op(node, "needs more than the neighbourhood of each point");
  if (node.output_size() != 1 || constants.contains(node.input(0))) return unsupported_op(node, "cannot be cut");
  reach.is_pointwise = false;
  reach.pads_lowest = type == "MaxPool";
  const std::vector<std::int64_t>& read = shape_of(node.input(0));
  const std::vector<std::int64_t>& made = shape_of(node.output(0));
  if (read.size() != kPictureRank) return unsupported_op(node, "does not read a feature map");
  for (int input = 1; input < node.input_size(); ++input)
    if (!node.input(input).empty() && !constants.contains(node.input(input)))
      return unsupported_op(node, "has weights that depend on the image");
  for (int side = 0; side < 2; ++side) {
    const std::size_t axis = static_cast<std::size_t>(side) + 2;
    const bool has_weights = !is_pool && shape_of(node.input(1)).size() == kPictureRank;
    const std::int64_t kernel = entry_of(node, "kernel_shape", side, has_weights ? shape_of(node.input(1))[axis] : 0);
    TIDELINE_TRY(reach.sides[axis - 2], window_reach(node, side, kernel, read[axis], made[axis]));
  }
  if (type == "AveragePool" && (reach.sides[0].pads() || reach.sides[1].pads()) &&
      (integer_attribute(node, "count_include_pad", 0) == 0 || integer_attribute(node, "ceil_mode", 0) != 0))
    return unsupported_op(node, "has unsupported border handling");
  return reach;
}

}  // namespace tideline
