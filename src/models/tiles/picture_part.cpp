#include "models/tiles/picture_part.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/onnx_nodes.h"
#include "models/model/segment.h"
#include "models/model/stored_tensors.h"
#include "models/model/streamed.h"
#include "models/tiles/zero_pad.h"

namespace tideline {
namespace {

Status check_ends(const PicturePart& part) {
  const onnx::GraphProto& graph = part.graph();
  if (graph.input_size() != 1 || graph.output_size() != 1)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("these blocks do not begin and end with one tensor each: they read {} and write {}",
                             graph.input_size(), graph.output_size())};
  for (const onnx::ValueInfoProto* end : {&graph.input(0), &graph.output(0)}) {
    const TensorSpec spec = part.spec_of(end->name());
    if (spec.dtype != DType::kFloat32 || spec.shape.size() != 4 || spec.shape[0] != 1)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("'{}' is {}, not one float32 feature map: batch 1, channels, rows, columns", printable(spec.name),
                               describe(spec))};
  }
  return {};
}

}  // namespace

Status check_divisible(const Chain& chain, std::string_view mode) {
  if (!chain.signal && chain.state.empty()) return {};
  return Error{ErrorCode::kUnsupported, fmt::format("[{0}] {0} divide images, and do not work with {1}: use a plan with cuts",
                                                    mode, chain.signal ? "a series or sound as input" : "`state`")};
}

PicturePart::PicturePart(const Model& model, onnx::ModelProto part) : part_(std::move(part)) {
  for (const GraphTensor& tensor : model.graph().tensors) tensors_[tensor.spec.name] = &tensor;
  for (const Op& op : model.graph().ops)
    for (const TensorId output : op.outputs) flops_[model.graph().tensor(output).spec.name] = static_cast<double>(op.flops);
}

Result<PicturePart> PicturePart::make(const Model& model, const Chain& chain, std::uint32_t first_block,
                                      std::uint32_t last_block) {
  TIDELINE_CHECK_OK(check_divisible(chain, "tiles"));
  const auto is_map = [&](std::size_t cut) {
    return cut < chain.cuts.size() && chain.cuts[cut].tensors.size() == 1 && chain.cuts[cut].tensors.front().shape.size() == 4;
  };
  if (!is_map(first_block) || !is_map(last_block + 1)) {
    // Before the weights are copied: in a transformer, these blocks may be the whole model.
    TIDELINE_TRY(const ByteSource streamed, stream_onnx(model, chain, first_block, last_block));
    TIDELINE_TRY(onnx::ModelProto outline, parse_without_weights(streamed));
    TIDELINE_CHECK_OK(check_ends(PicturePart(model, std::move(outline))));
  }
  TIDELINE_TRY(const std::string onnx, extract_onnx(model, chain, first_block, last_block));
  onnx::ModelProto proto;
  if (!proto.ParseFromString(onnx)) return Error{ErrorCode::kInternal, "the part cannot be read again"};
  PicturePart part(model, std::move(proto));
  TIDELINE_CHECK_OK(part.look(model, chain));
  return part;
}

const std::vector<std::int64_t>& PicturePart::shape(const std::string& name) const {
  static const std::vector<std::int64_t> kNone;
  const auto found = tensors_.find(name);
  if (found == tensors_.end()) return kNone;
  return found->second->is_measured ? found->second->measured_shape : found->second->spec.shape;
}

TensorSpec PicturePart::spec_of(const std::string& name) const {
  const auto found = tensors_.find(name);
  if (found == tensors_.end()) return {.name = name};
  return {.name = name, .dtype = found->second->spec.dtype, .shape = shape(name)};
}

double PicturePart::flops(const std::string& name) const {
  const auto found = flops_.find(name);
  return found == flops_.end() ? 0 : found->second;
}

Bytes PicturePart::parameter_bytes() const {
  Bytes bytes = 0;
  for (const onnx::TensorProto& weight : graph().initializer()) bytes += weight.ByteSizeLong();
  for (const onnx::NodeProto& node : graph().node())
    if (node.op_type() == "Constant")
      for (const onnx::AttributeProto& value : node.attribute()) bytes += value.t().ByteSizeLong();
  return bytes;
}

Status PicturePart::look(const Model& whole, const Chain& chain) {
  TIDELINE_CHECK_OK(check_ends(*this));
  for (const onnx::OperatorSetIdProto& opset : part_.opset_import())
    if (opset.domain().empty()) opset_ = opset.version();
  if (opset_ < 7) return Error{ErrorCode::kUnsupported, "the model uses an ONNX opset older than version 7"};
  for (const onnx::TensorProto& weight : graph().initializer()) constants_.insert(weight.name());
  for (const onnx::SparseTensorProto& weight : graph().sparse_initializer()) constants_.insert(weight.values().name());
  const ShapeOf shape_of = [this](const std::string& name) -> const std::vector<std::int64_t>& { return shape(name); };
  for (onnx::NodeProto& node : *part_.mutable_graph()->mutable_node()) {
    const bool from_constants =
        std::all_of(node.input().begin(), node.input().end(), [&](const std::string& input) { return is_constant(input); });
    if (from_constants) {
      constants_.insert(node.output().begin(), node.output().end());
      reaches_.emplace_back();
      continue;
    }
    if (node.op_type() == "Pad" && node.domain().empty() && tensors_.contains(node.output(0))) {
      TIDELINE_CHECK_OK(replace_zero_pad(node, *part_.mutable_graph(), whole, chain, *tensors_.at(node.output(0))));
      constants_.insert(node.input(1));
    }
    TIDELINE_TRY(OpReach reach, reach_of(node, shape_of, constants_));
    // Padding is written as float32, and an integer division would fail on the zeros outside the picture.
    const DType type = spec_of(node.output(0)).dtype;
    const bool pads = reach.sides[0].pads() || reach.sides[1].pads();
    const bool is_real = type == DType::kFloat32 || type == DType::kFloat16 || type == DType::kFloat64;
    if (pads && type != DType::kFloat32) return unsupported_op(node, "pads numbers that are not float32");
    if (node.op_type() == "Div" && !is_real && !is_constant(node.input(1))) return unsupported_op(node, "divides integers");
    reaches_.push_back(reach);
  }
  return {};
}

void PicturePart::replace_splits() {
  onnx::GraphProto& graph = *part_.mutable_graph();
  google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes;
  nodes.Swap(graph.mutable_node());
  const std::vector<OpReach> reaches = std::exchange(reaches_, {});
  for (int n = 0; n < nodes.size(); ++n) {
    onnx::NodeProto& node = nodes[n];
    if (node.op_type() != "Split" || is_constant(node.output(0))) {
      *graph.add_node() = std::move(node);
      reaches_.push_back(reaches[static_cast<std::size_t>(n)]);
      continue;
    }
    std::int64_t channel = 0;
    for (const std::string& output : node.output()) {
      const auto number = [&](const char* role, std::int64_t value) {
        std::string name = fmt::format("tideline/{}/{}", role, output);
        add_constant(graph, name, std::vector<std::int64_t>{value}, {1});
        constants_.insert(name);
        return name;
      };
      const std::int64_t end = channel + shape(output)[1];
      add_node(graph, "Slice", {node.input(0), number("start", channel), number("end", end), number("axis", 1)}, output);
      reaches_.emplace_back();
      channel = end;
    }
  }
}

void leave_out_padding(onnx::NodeProto& node) {
  auto& attributes = *node.mutable_attribute();
  for (int i = attributes.size() - 1; i >= 0; --i)
    if (attributes[i].name() == "pads" || attributes[i].name() == "auto_pad" || attributes[i].name() == "ceil_mode")
      attributes.DeleteSubrange(i, 1);
}

}  // namespace tideline
