#include "models/model/own_label.h"

#include <algorithm>
#include <limits>
#include <numeric>
#include <unordered_set>

#include "models/model/model_impl.h"
#include "models/model/onnx_nodes.h"
#include "models/model/ranking_blocks.h"

namespace tideline {
namespace {

constexpr const char* kMlDomain = "ai.onnx.ml";
// The first with `Where`.
constexpr std::int64_t kRankingOpset = 9;

// The name of the output that the steps read, if they choose classes and it is the model's label or its scores; else empty.
std::string ranked_output(const Model& model, const std::vector<OutputStep>& steps) {
  const std::optional<OwnLabel>& label = own_label(model);
  if (!label || steps.empty() || model.graph().outputs.empty()) return {};
  const OutputStep& last = steps.back();
  if ((last.kind != OutputKind::kTopk && last.kind != OutputKind::kArgmax) || (last.axis != -1 && last.axis != 1)) return {};
  const std::string& name = model.graph().tensor(model.graph().outputs.front()).spec.name;
  return name == label->output || name == label->scores ? name : "";
}

void require_opset(onnx::ModelProto& proto, const std::string& domain, std::int64_t version) {
  // A file may import a domain twice.
  bool is_imported = false;
  for (onnx::OperatorSetIdProto& opset : *proto.mutable_opset_import()) {
    if (opset.domain() != domain && !(domain.empty() && opset.domain() == "ai.onnx")) continue;
    opset.set_version(std::max(opset.version(), version));
    is_imported = true;
  }
  if (is_imported) return;
  onnx::OperatorSetIdProto& opset = *proto.add_opset_import();
  opset.set_domain(domain);
  opset.set_version(version);
}

// Appends ops whose form is the same in every opset since kRankingOpset. Each method returns the name of its result.
class RankingOps {
 public:
  RankingOps(onnx::GraphProto& graph, const Graph& built, const OwnLabel& label)
      : graph_(graph), label_(label), classes_(std::ssize(label.classes)) {
    for (const GraphTensor& tensor : built.tensors) taken_.insert(tensor.spec.name);
    for (const Op& op : built.ops) taken_.insert(op.name);
  }

  // float32[rows, classes]. A label that is none of the classes fails the request.
  std::string one_hot() {
    const std::string encoded =
        op("OneHotEncoder", {label_.is_text ? label_.output : cast(label_.output, onnx::TensorProto::INT64)});
    last().set_domain(kMlDomain);
    set_attribute(last(), "zeros", std::int64_t{0});
    onnx::AttributeProto& categories = *last().add_attribute();
    categories.set_name(label_.is_text ? "cats_strings" : "cats_int64s");
    categories.set_type(label_.is_text ? onnx::AttributeProto::STRINGS : onnx::AttributeProto::INTS);
    for (const std::string& name : label_.classes) {
      if (label_.is_text)
        categories.add_strings(name);
      else
        categories.add_ints(std::stoll(name));
    }
    return op("Reshape", {encoded, constant<std::int64_t>({-1, classes_}, {2})});
  }

  // The scores, with `mask` for each class that has a higher one than the label, or the same and a lower index.
  std::string masked_scores(float mask) {
    const std::string is_label = one_hot();
    const std::string scores = cast(label_.scores, onnx::TensorProto::FLOAT);
    std::vector<float> indices(label_.classes.size());
    std::iota(indices.begin(), indices.end(), 0.0F);
    const std::string only_label = op("Where", {cast(is_label, onnx::TensorProto::BOOL), scores, constant<float>({0}, {})});
    const std::string score = op("MatMul", {only_label, constant(std::vector<float>(indices.size(), 1), {classes_, 1})});
    const std::string position = op("MatMul", {is_label, constant(indices, {classes_, 1})});
    const std::string is_earlier = op("Less", {constant(indices, {classes_}), position});
    const std::string wins_tie = op("And", {is_earlier, op("Not", {op("Less", {scores, score})})});
    return op("Where", {op("Or", {op("Greater", {scores, score}), wins_tie}), constant<float>({mask}, {}), scores});
  }

 private:
  std::string unused_name() {
    std::string name;
    do {
      name = std::string(kRankingPrefix) + std::to_string(++names_);
    } while (taken_.contains(name));
    return name;
  }
  onnx::NodeProto& last() { return *graph_.mutable_node(graph_.node_size() - 1); }
  std::string op(const char* type, const std::vector<std::string>& inputs) {
    return add_node(graph_, type, inputs, unused_name()).output(0);
  }
  std::string cast(const std::string& input, std::int64_t type) {
    std::string name = op("Cast", {input});
    set_attribute(last(), "to", type);
    return name;
  }
  template <class Number>
  std::string constant(const std::vector<Number>& values, const std::vector<std::int64_t>& dims) {
    std::string name = unused_name();
    add_constant(graph_, name, values, dims);
    return name;
  }

  onnx::GraphProto& graph_;
  const OwnLabel& label_;
  const std::int64_t classes_;
  std::unordered_set<std::string> taken_;
  std::size_t names_ = 0;
};

}  // namespace

const std::optional<OwnLabel>& own_label(const Model& model) { return model.impl().label; }

std::vector<std::string> own_class_names(const Model& model, const std::vector<OutputStep>& steps) {
  if (ranked_output(model, steps).empty() || own_label(model)->is_index) return {};
  return own_label(model)->classes;
}

Status rank_by_own_label(Model& model, const std::vector<OutputStep>& steps) {
  const std::string read = ranked_output(model, steps);
  if (read.empty()) return {};
  const OwnLabel& label = *own_label(model);
  if (read == label.scores && label.is_top_score) return {};
  onnx::ModelProto& proto = const_cast<Model::Impl&>(model.impl()).proto;
  require_opset(proto, "", kRankingOpset);
  require_opset(proto, kMlDomain, 1);
  // `topk` omits a NaN, but a softmax in front of it would spread one over the row.
  const float mask = steps.size() == 1 ? std::numeric_limits<float>::quiet_NaN() : -std::numeric_limits<float>::infinity();
  RankingOps ops(*proto.mutable_graph(), model.graph(), label);
  const TensorSpec ranked{
      read == label.output ? ops.one_hot() : ops.masked_scores(mask), DType::kFloat32, {kUnknownDim, std::ssize(label.classes)}};
  onnx::ValueInfoProto& output = *proto.mutable_graph()->mutable_output(0);
  *proto.mutable_graph()->add_value_info() = output;  // the declared shape is part of a chain's identity
  output.Clear();
  output.set_name(ranked.name);
  set_type(output, ranked);
  return model.fix_shapes({});  // rebuilds the graph
}

}  // namespace tideline
