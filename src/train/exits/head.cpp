#include "train/exits/head.h"

#include <algorithm>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/text.h"
#include "core/tensor/tensor.h"
#include "models/zoo/onnx_builder.h"

namespace tideline::train {
namespace {

constexpr std::int64_t kSideMax = 8, kChannels = 32;
constexpr std::int64_t kMapOpsetMin = 10;  // pools that round up
constexpr std::int64_t kRowOpsetMin = 7;   // Gemm that broadcasts its bias

// By how much the first pool makes a map smaller; 1: there is none.
std::int64_t pool_of(const std::vector<std::int64_t>& features) {
  return features.size() == 3 ? (std::max(features[1], features[2]) + kSideMax - 1) / kSideMax : 1;
}

std::int64_t pooled(std::int64_t side, std::int64_t pool) { return (side + pool - 1) / pool; }

std::string name_in(const std::string& exit, std::string_view part) { return fmt::format("{}/{}", exit, part); }

void add_number(onnx::NodeProto& node, const char* name, std::initializer_list<std::int64_t> numbers) {
  onnx::AttributeProto& attribute = *node.add_attribute();
  attribute.set_name(name);
  if (numbers.size() == 1) {
    attribute.set_type(onnx::AttributeProto::INT);
    attribute.set_i(*numbers.begin());
    return;
  }
  attribute.set_type(onnx::AttributeProto::INTS);
  for (const std::int64_t number : numbers) attribute.add_ints(number);
}

}  // namespace

Status check_features(const std::vector<std::int64_t>& features) {
  const bool is_known = std::all_of(features.begin(), features.end(), [](std::int64_t dim) { return dim > 0; });
  if (is_known && (features.size() == 3 || features.size() == 1)) return {};
  return Error{ErrorCode::kUnsupported, fmt::format("the cut carries {} for each sample; an exit reads a feature map of "
                                                    "channels, height and width, or a row of features: take another cut",
                                                    describe({"", DType::kFloat32, features}))};
}

Result<std::string> make_head(const std::vector<std::int64_t>& features, std::int64_t classes, std::uint64_t seed) {
  zoo::OnnxBuilder b("exit");
  zoo::Value x;
  if (features.size() == 1) {
    x = b.input("features", {1, features[0]});
  } else {
    const std::int64_t pool = pool_of(features);
    x = b.input("features", {1, features[0], pooled(features[1], pool), pooled(features[2], pool)});
    x = b.relu("relu", b.conv("conv", x, {.channels = kChannels, .kernel = {3, 3}, .pad = {1, 1}}));
    if (std::min(x.shape[2], x.shape[3]) > 1) x = b.max_pool("pool", x, {.kernel = 2, .stride = 2, .round_up = true});
    x = b.flatten("flatten", x);
  }
  b.output(b.softmax("answer", b.fully_connected("fc", x, classes, zoo::kLinearGain)));
  return b.finish(seed);
}

std::string head_input(const std::string& cut, const std::vector<std::int64_t>& features, const std::string& exit) {
  return pool_of(features) == 1 ? cut : name_in(exit, "features");
}

Result<std::string> with_head(std::string_view onnx, const std::string& cut, const std::vector<std::int64_t>& features,
                              std::string_view head, const std::string& exit) {
  onnx::ModelProto model, added;
  if (!model.ParseFromArray(onnx.data(), static_cast<int>(onnx.size())) ||
      !added.ParseFromArray(head.data(), static_cast<int>(head.size())))
    return Error{ErrorCode::kCorrupt, "the model or the exit's head is not an ONNX file"};
  const std::int64_t least = features.size() == 1 ? kRowOpsetMin : kMapOpsetMin;
  for (const auto& opset : model.opset_import())
    if ((opset.domain().empty() || opset.domain() == "ai.onnx") && opset.version() < least)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("the model is of opset {}; an exit needs {} or more: export it again", opset.version(), least)};
  // Before version 4 every weight was an input too.
  model.set_ir_version(std::max<std::int64_t>(model.ir_version(), 4));
  onnx::GraphProto& graph = *model.mutable_graph();
  const onnx::GraphProto& from = added.graph();
  const std::string input = head_input(cut, features, exit), answer = from.output(0).name();
  if (input != cut) {
    onnx::NodeProto& pool = *graph.add_node();
    const std::int64_t size = pool_of(features);
    pool.set_name(name_in(exit, "first_pool"));
    pool.set_op_type("MaxPool");
    pool.add_input(cut);
    pool.add_output(input);
    add_number(pool, "kernel_shape", {size, size});
    add_number(pool, "strides", {size, size});
    add_number(pool, "ceil_mode", {1});
  }
  const auto renamed = [&](const std::string& name) {
    return name.empty() ? name : name == from.input(0).name() ? input : name == answer ? exit : name_in(exit, name);
  };
  for (onnx::TensorProto weight : from.initializer()) {
    weight.set_name(renamed(weight.name()));
    graph.add_initializer()->Swap(&weight);
  }
  for (onnx::NodeProto node : from.node()) {
    node.set_name(name_in(exit, node.name()));
    for (std::string& name : *node.mutable_input()) name = renamed(name);
    for (std::string& name : *node.mutable_output()) name = renamed(name);
    graph.add_node()->Swap(&node);
  }
  onnx::ValueInfoProto& output = *graph.add_output();
  output = from.output(0);
  output.set_name(exit);
  // As many samples as the model takes.
  auto* const batch = output.mutable_type()->mutable_tensor_type()->mutable_shape()->mutable_dim(0);
  const auto& inputs = graph.input();
  const auto first = std::find_if(inputs.begin(), inputs.end(), [&](const auto& each) {
    return std::none_of(graph.initializer().begin(), graph.initializer().end(),
                        [&](const auto& weight) { return weight.name() == each.name(); });
  });
  if (first != inputs.end() && first->type().tensor_type().shape().dim_size() > 0)
    *batch = first->type().tensor_type().shape().dim(0);
  else
    batch->clear_value();
  return model.SerializeAsString();
}

std::string with_logarithmic_exit(const std::string& onnx, const std::string& exit) {
  onnx::ModelProto model;
  if (!model.ParseFromString(onnx)) return onnx;
  for (onnx::NodeProto& node : *model.mutable_graph()->mutable_node())
    if (node.op_type() == "Softmax" && node.output(0) == exit) node.set_op_type("LogSoftmax");
  return model.SerializeAsString();
}

}  // namespace tideline::train
