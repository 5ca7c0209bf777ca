#include "models/private_model/split.h"

#include <algorithm>
#include <array>
#include <random>
#include <set>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/text.h"
#include "models/model/onnx_nodes.h"
#include "models/model/segment.h"
#include "models/private_model/stored_constants.h"
#include "models/twoparty/lower.h"

namespace tideline {
namespace {

// Those that blocks [first, end) read, also through constant ops.
std::set<TensorId> weights_read(const LoadedModel& loaded, std::uint32_t first, std::uint32_t end) {
  const Graph& graph = loaded.model.graph();
  std::vector<OpId> waiting;
  for (std::uint32_t block = first; block < end; ++block)
    waiting.insert(waiting.end(), loaded.chain.blocks[block].ops.begin(), loaded.chain.blocks[block].ops.end());
  std::set<TensorId> constants;
  while (!waiting.empty()) {
    const Op& op = graph.op(waiting.back());
    waiting.pop_back();
    for (const TensorId id : op.inputs) {
      const GraphTensor& tensor = graph.tensor(id);
      if (tensor.is_constant && constants.insert(id).second && tensor.producer != kNoOp) waiting.push_back(tensor.producer);
    }
  }
  std::erase_if(constants, [&](TensorId id) { return graph.tensor(id).weight_elements == 0; });
  return constants;
}

Result<twoparty::Lowered> lower_from(const LoadedModel& loaded, std::uint32_t cut) {
  const Chain& chain = loaded.chain;
  const std::set<TensorId> hidden = weights_read(loaded, cut, chain.output_cut());
  for (const TensorId id : weights_read(loaded, 0, cut))
    if (hidden.contains(id))
      return Error{ErrorCode::kUnsupported, fmt::format("the weight '{}' is also used before the cut, so the device would see it",
                                                        printable(loaded.model.graph().tensor(id).spec.name))};
  TIDELINE_TRY(std::string onnx, extract_onnx(loaded.model, chain, cut, chain.output_cut() - 1));
  return twoparty::lower(with_stored_constants(loaded, std::move(onnx)), chain.cuts[cut].tensors);
}

// Behind the last leading block that only converts or rearranges the input, as exporters add them for bytes, doubles and NHWC.
// They are free on the device and show it no weight. At least one block stays private.
std::uint32_t default_private_cut(const LoadedModel& loaded) {
  constexpr std::array<std::string_view, 3> kConversions{"Cast", "Pad", "Transpose"};
  constexpr std::array<std::string_view, 5> kViews{"Flatten", "Identity", "Reshape", "Squeeze", "Unsqueeze"};
  const Chain& chain = loaded.chain;
  std::uint32_t cut = chain.input_cut();
  for (std::uint32_t block = cut; block + 1 < chain.output_cut(); ++block) {
    bool converts = false;
    for (const OpId id : chain.blocks[block].ops) {
      const Op& op = loaded.model.graph().op(id);
      const bool is_conversion = std::ranges::count(kConversions, op.type) > 0;
      if (!op.domain.empty() || (!is_conversion && std::ranges::count(kViews, op.type) == 0)) return cut;
      converts = converts || is_conversion;
    }
    if (!weights_read(loaded, block, block + 1).empty()) return cut;
    if (converts) cut = block + 1;
  }
  return cut;
}

// From the end, because a short tail is cheap to lower and the first failure usually rules out all earlier cuts.
std::string cut_advice(const LoadedModel& loaded, std::uint32_t refused) {
  constexpr int kFailuresMax = 3;  // a cut can also fail by itself, for the type of its tensors
  const std::uint32_t end = loaded.chain.output_cut();
  std::optional<std::uint32_t> best;
  int failures = 0;
  for (std::uint32_t cut = end - 1; cut > refused && failures < kFailuresMax; --cut) {
    if (weights_read(loaded, cut, end).empty()) continue;
    const bool works = lower_from(loaded, cut).has_value();
    failures = works ? 0 : failures + 1;
    if (works) best = cut;
  }
  if (!best) return "no later cut avoids that and leaves weights on the server";
  return fmt::format("--cuts {} avoids that: the device then runs the blocks up to '{}' in the clear{}", *best,
                     printable(loaded.chain.blocks[*best - 1].name),
                     weights_read(loaded, 0, *best).empty() ? "" : ", and sees their weights");
}

// Built from names, types and shapes alone, so that nothing else of the model can reach it. Every output depends on every input.
std::string stand_in_for(const Chain& chain) {
  constexpr int kIrVersion = 8, kOpset = 13;
  onnx::ModelProto model;
  model.set_ir_version(kIrVersion);
  model.add_opset_import()->set_version(kOpset);
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name("stand-in");
  const auto add_node = [&](const char* type, const std::vector<std::string>& inputs, const char* attribute = nullptr,
                            std::int64_t value = 0) {
    onnx::NodeProto& node = *graph.add_node();
    node.set_op_type(type);
    for (const std::string& input : inputs) node.add_input(input);
    node.add_output(fmt::format("tideline.stand_in.{}", graph.node_size()));
    if (attribute != nullptr) set_attribute(node, attribute, value);
    return &node;
  };
  const std::vector<TensorSpec>& inputs = chain.cuts[chain.input_cut()].tensors;
  std::vector<std::string> maxima;
  for (const TensorSpec& spec : inputs) {
    declare_tensor(*graph.add_input(), spec);
    const std::string as_float = add_node("Cast", {spec.name}, "to", onnx::TensorProto::FLOAT)->output(0);
    maxima.push_back(add_node("ReduceMax", {as_float}, "keepdims", 0)->output(0));
  }
  const std::string scalar = add_node("Max", maxima)->output(0);
  for (const TensorSpec& spec : chain.cuts[chain.output_cut()].tensors) {
    declare_tensor(*graph.add_output(), spec);
    if (std::ranges::count(inputs, spec.name, &TensorSpec::name) > 0) continue;
    onnx::TensorProto& shape = *graph.add_initializer();
    shape.set_name(fmt::format("tideline.stand_in.shape{}", graph.initializer_size()));
    shape.set_data_type(onnx::TensorProto::INT64);
    shape.add_dims(static_cast<std::int64_t>(spec.shape.size()));
    for (const std::int64_t size : spec.shape) shape.add_int64_data(size);
    const std::string filled = add_node("Expand", {scalar, shape.name()})->output(0);
    add_node("Cast", {filled}, "to", static_cast<int>(spec.dtype))->set_output(0, spec.name);
  }
  return model.SerializeAsString();
}

Sha256 random_model_id() {
  std::random_device source;
  Sha256 id;
  for (std::uint8_t& byte : id.bytes) byte = static_cast<std::uint8_t>(source());
  return id;
}

}  // namespace

Error private_noise_refusal() {
  return {ErrorCode::kUnsupported, "--private hides the features by itself, and cannot be used with `noise`: remove it"};
}

Status check_private_settings(const LoadedModel& loaded) {
  if (!loaded.exits.empty() || !loaded.exit_gates.empty())
    return Error{ErrorCode::kUnsupported,
                 "--private cannot be used with early exits, which would show the server how hard an input is: remove them "
                 "from model.yaml"};
  if (loaded.chain.noise) return private_noise_refusal();
  return {};
}

Result<PrivateModel> split_for_private(const LoadedModel& loaded, std::optional<std::uint32_t> cut) {
  TIDELINE_CHECK_OK(check_private_settings(loaded));
  const Chain& chain = loaded.chain;
  const std::uint32_t first = cut ? *cut : default_private_cut(loaded);
  if (first < chain.input_cut() || first >= chain.output_cut())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("with --private, --cuts is one of the model's layers, blocks {} to {}; found {}", chain.input_cut(),
                             chain.output_cut() - 1, first)};
  auto lowered = lower_from(loaded, first);
  if (!lowered) {
    Error error = std::move(lowered).error();
    if (error.code == ErrorCode::kUnsupported) error.message += "; " + cut_advice(loaded, first);
    return error;
  }
  PrivateModel model;
  model.device.id = random_model_id();
  model.device.circuit = lowered->circuit;
  model.device.scales = std::move(lowered->scales);
  model.device.stand_in = stand_in_for(chain);
  model.device.approximations = std::move(lowered->approximations);
  if (first > chain.input_cut()) {
    TIDELINE_TRY(model.device.head, extract_onnx(loaded.model, chain, chain.input_cut(), first - 1));
  }
  model.server = ServerModel{model.device.id, std::move(lowered->circuit), std::move(lowered->weights)};
  return model;
}

}  // namespace tideline
