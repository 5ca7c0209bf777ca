#include "models/neurons/dense_layer.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/tensor/lists.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"
#include "models/model/op_node.h"
#include "models/model/segment.h"

namespace tideline {

struct DenseConstant {
  std::vector<std::int64_t> shape;
  std::vector<float> values;
};

namespace {

constexpr const char* kPartInput = "neurons.in";
constexpr const char* kPartOutput = "neurons.out";
constexpr const char* kPartWeights = "neurons.weights";
constexpr const char* kPartBias = "neurons.bias";

DenseConstant constant_from(std::vector<std::int64_t> shape, std::span<const std::byte> bytes) {
  DenseConstant constant{std::move(shape), std::vector<float>(bytes.size() / sizeof(float))};
  std::ranges::copy(bytes.first(constant.values.size() * sizeof(float)), reinterpret_cast<std::byte*>(constant.values.data()));
  return constant;
}

// A float32 constant of the block's model, which reads `input`.
Result<DenseConstant> read_constant(Engine& engine, const onnx::ModelProto& block, const TensorSpec& input,
                                    const std::string& name) {
  for (const onnx::TensorProto& stored : block.graph().initializer())
    if (stored.name() == name && stored.has_raw_data())
      return constant_from({stored.dims().begin(), stored.dims().end()}, std::as_bytes(std::span(stored.raw_data())));
  onnx::ModelProto probe = block;
  add_node(*probe.mutable_graph(), "Identity", {name}, kPartWeights);
  onnx::ValueInfoProto& value = *probe.mutable_graph()->add_output();
  value.set_name(kPartWeights);
  value.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
  TIDELINE_TRY(const auto session, engine.load_onnx(probe.SerializeAsString(), {.optimize = false}));
  TIDELINE_TRY(const Bytes input_bytes, byte_size(input.dtype, input.shape));
  std::vector<Tensor> zeros;
  zeros.push_back({input, Buffer::copy_of(std::vector<std::byte>(input_bytes))});
  std::vector<RunOutput> outputs(session->outputs().size());
  TIDELINE_CHECK_OK(session->run(views_of(zeros), outputs, {}));
  return constant_from(outputs.back().spec.shape, outputs.back().bytes);
}

// These rows and columns of a row-major matrix.
std::vector<float> submatrix(const std::vector<float>& values, std::size_t width, const std::vector<std::uint32_t>& rows,
                             const std::vector<std::uint32_t>& columns) {
  std::vector<float> block;
  block.reserve(rows.size() * columns.size());
  for (const std::uint32_t row : rows)
    for (const std::uint32_t column : columns) block.push_back(values[row * width + column]);
  return block;
}

}  // namespace

struct DenseLayer::Operator {
  onnx::ModelProto shell;  // the versions, without a graph
  onnx::NodeProto node;
  TensorSpec input;
  std::optional<DenseConstant> bias;
};

bool is_dense_layer(const Model& model, const Chain& chain, std::uint32_t block) {
  if (chain.signal || !chain.state.empty() || block >= chain.block_count() || chain.blocks[block].ops.size() != 1) return false;
  const Graph& graph = model.graph();
  const Op& op = graph.op(chain.blocks[block].ops.front());
  if (!op.domain.empty() || (op.type != "Gemm" && op.type != "MatMul") || op.inputs.size() < 2) return false;
  const auto is_constant = [&](TensorId id) { return graph.tensor(id).is_constant; };
  if (is_constant(op.inputs.front()) || !std::all_of(op.inputs.begin() + 1, op.inputs.end(), is_constant)) return false;
  // `op` lists each input once, so only the node shows a product that reads its input again, as weights or as the bias.
  const onnx::NodeProto& node = onnx_node_of(model, chain.blocks[block].ops.front());
  if (std::ranges::count(node.input(), node.input(0)) > 1 || integer_attribute(node, "transA", 0) != 0) return false;
  // Parts have one shape, but the number of rows can follow a sentence's length, or the data behind an op such as NonZero.
  const GraphTensor& rows = graph.tensor(op.inputs.front());
  if (rows.spec.shape != rows.measured_shape) return false;
  const GraphTensor& weights = graph.tensor(op.inputs[1]);
  if (weights.is_initializer && weights.spec.shape.size() != 2) return false;
  if (chain.cuts[block].tensors.size() != 1 || chain.cuts[block + 1].tensors.size() != 1) return false;
  const TensorSpec &input = chain.cuts[block].tensors.front(), &output = chain.cuts[block + 1].tensors.front();
  if (input.dtype != DType::kFloat32 || input.shape.empty() || input.shape.size() != output.shape.size()) return false;
  // Of computed weights only the size is known, which is larger if they are a stack of matrices.
  const Bytes matrix_bytes = sizeof(float) * static_cast<Bytes>(input.shape.back()) * static_cast<Bytes>(output.shape.back());
  if (weights.bytes > matrix_bytes) return false;
  return chain.cuts[block].bytes > 0 && chain.cuts[block + 1].bytes > 0 &&
         std::equal(input.shape.begin(), input.shape.end() - 1, output.shape.begin());
}

Result<std::vector<std::uint32_t>> dense_layers(const Model& model, const Chain& chain, std::uint32_t first_block,
                                                const std::vector<std::uint32_t>& wanted) {
  if (chain.signal || !chain.state.empty())
    return Error{ErrorCode::kUnsupported, fmt::format("layers cannot be divided in a model with {}: use a plan with cuts",
                                                      chain.signal ? "a series or sound as input" : "`state`")};
  std::vector<std::uint32_t> all;
  for (std::uint32_t block = first_block; block < chain.output_cut(); ++block)
    if (is_dense_layer(model, chain, block)) all.push_back(block);
  const char* const where = first_block > 0 ? " behind the strips" : "";
  if (all.empty())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the model has no fully connected layer{} that can be divided: a Gemm or MatMul with "
                             "constant float32 weights and an input of fixed shape, outside of branches",
                             where)};
  for (const std::uint32_t block : wanted)
    if (!std::ranges::binary_search(all, block))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("block {} is no fully connected layer{} that can be divided; these are: {}", block, where,
                               fmt::join(all, ", "))};
  return wanted.empty() ? all : wanted;
}

Result<DenseLayer> DenseLayer::read(Engine& engine, const Model& model, const Chain& chain, std::uint32_t block) {
  // Planners take the block from a profile, which is a file.
  if (!is_dense_layer(model, chain, block))
    return Error{ErrorCode::kUnsupported, fmt::format("block {} is no fully connected layer that can be divided", block)};
  onnx::ModelProto proto;
  {
    TIDELINE_TRY(const std::string onnx, extract_onnx(model, chain, block, block));
    if (!proto.ParseFromString(onnx)) return Error{ErrorCode::kInternal, "the layer cannot be read again"};
  }
  // The ops that make its constants come first.
  const onnx::NodeProto& node = *proto.graph().node().rbegin();
  auto op = std::make_shared<Operator>();
  op->shell.set_ir_version(std::max<std::int64_t>(proto.ir_version(), 4));
  op->shell.set_producer_name("tideline");
  *op->shell.mutable_opset_import() = proto.opset_import();
  op->node = node;
  op->input = chain.cuts[block].tensors.front();
  if (node.input_size() > 2 && !node.input(2).empty()) {
    TIDELINE_TRY(op->bias, read_constant(engine, proto, op->input, node.input(2)));
  }
  TIDELINE_TRY(DenseConstant matrix, read_constant(engine, proto, op->input, node.input(1)));
  DenseLayer layer;
  layer.weights_ = {.inputs = static_cast<std::size_t>(op->input.shape.back()),
                    .outputs = static_cast<std::size_t>(chain.cuts[block + 1].tensors.front().shape.back()),
                    .is_by_output = integer_attribute(node, "transB", 0) != 0,
                    .values = std::move(matrix.values)};
  if (layer.weights_.values.size() != layer.weights_.inputs * layer.weights_.outputs)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the weights of block {} are not one matrix, and cannot be divided", block)};
  if (const onnx::AttributeProto* alpha = find_attribute(node, "alpha")) layer.scale_ = alpha->f();
  layer.operator_ = std::move(op);
  return layer;
}

std::string DenseLayer::part_onnx(const NeuronPart& part) const {
  onnx::ModelProto model = operator_->shell;
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name("neurons");
  // In the layout of the whole layer, so that the engine uses the same kernel.
  const std::vector<std::uint32_t>& rows = weights_.is_by_output ? part.neurons : part.inputs;
  const std::vector<std::uint32_t>& columns = weights_.is_by_output ? part.inputs : part.neurons;
  add_constant(graph, kPartWeights,
               submatrix(weights_.values, weights_.is_by_output ? weights_.inputs : weights_.outputs, rows, columns),
               {std::ssize(rows), std::ssize(columns)});
  onnx::NodeProto& node = add_node(graph, operator_->node.op_type().c_str(), {kPartInput, kPartWeights}, kPartOutput);
  *node.mutable_attribute() = operator_->node.attribute();
  if (operator_->bias) {
    DenseConstant bias = *operator_->bias;
    // Otherwise all neurons share one value.
    if (!bias.shape.empty() && bias.shape.back() > 1) {
      bias.values = gather_columns({.neurons = {}, .inputs = part.neurons}, bias.values, weights_.outputs);
      bias.shape.back() = std::ssize(part.neurons);
    }
    add_constant(graph, kPartBias, bias.values, bias.shape);
    node.add_input(kPartBias);
  }
  TensorSpec spec = part_input(operator_->input, part);
  declare_tensor(*graph.add_input(), spec);
  spec.name = kPartOutput;
  spec.shape.back() = std::ssize(part.neurons);
  declare_tensor(*graph.add_output(), spec);
  return model.SerializeAsString();
}

TensorSpec part_input(TensorSpec whole, const NeuronPart& part) {
  whole.name = kPartInput;
  whole.shape.back() = std::ssize(part.inputs);
  return whole;
}

}  // namespace tideline
