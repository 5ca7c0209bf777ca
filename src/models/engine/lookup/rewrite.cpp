#include "models/engine/lookup/rewrite.h"

#include <bit>

#include "models/engine/binary/graph_rewriter.h"
#include "models/engine/lookup/lookup_layer.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"

namespace tideline::lookup {
namespace {

bool is_plain_product(const onnx::NodeProto& node) {
  return std::ranges::all_of(node.attribute(), [](const onnx::AttributeProto& attribute) {
    return attribute.name() == "transB" || (attribute.name() == "transA" ? attribute.i() == 0 : attribute.f() == 1);
  });
}

void set_floats(onnx::NodeProto& node, const char* name, const std::vector<float>& values) {
  onnx::AttributeProto& attribute = *node.add_attribute();
  attribute.set_name(name);
  attribute.set_type(onnx::AttributeProto::FLOATS);
  attribute.mutable_floats()->Add(values.begin(), values.end());
}

class Rewriter final : public binary::GraphRewriter {
  struct Match {
    LayerSpec spec;
    std::int64_t outputs = 0;
    const onnx::TensorProto *codes = nullptr, *codebooks = nullptr;
  };

  // -1 for anything but a constant int32.
  std::int64_t scalar(const std::string& name) const {
    const std::vector<std::int32_t> found = values<std::int32_t>(name, Tensors::INT32, {});
    return found.empty() ? -1 : found.front();
  }

  // Add(codes, Reshape(Range(0, rows, codewords))): the rows of the codebooks.
  bool match_rows(const std::string& name, Match& match) const {
    const onnx::NodeProto* add = producer(name, "Add", 2);
    const onnx::NodeProto* reshape = add != nullptr ? producer(add->input(1), "Reshape", 2) : nullptr;
    if (reshape == nullptr || integers(reshape->input(1), 4) != Shape{1, 1, -1, 1}) return false;
    const onnx::NodeProto* range = producer(reshape->input(0), "Range", 3);
    const std::int64_t rows = match.codebooks->dims(0);
    if (range == nullptr || rows < 1 || scalar(range->input(0)) != 0 || scalar(range->input(1)) != rows) return false;
    const std::int64_t codewords = scalar(range->input(2));
    const int bits = std::countr_zero(static_cast<std::uint64_t>(codewords));
    if (bits < 1 || bits > 8 || codewords != 1 << bits || rows % codewords != 0) return false;
    Shape shape;
    match.codes = packed(add->input(0), bits, 4, shape);
    if (match.codes == nullptr) return false;
    match.outputs = shape[1];
    match.spec = {.subspaces = rows / codewords, .dimension = match.codebooks->dims(1), .bits = bits};
    return shape == Shape{1, match.outputs, match.spec.subspaces, 1};
  }

  // Mul(Reshape(Gather(Cast(codebooks), rows)), scale), with a Transpose before the Mul unless each output has a row.
  bool match_weights(const std::string& name, bool has_output_rows, Match& match) const {
    const onnx::NodeProto* scaled = producer(name, "Mul", 2);
    if (scaled == nullptr) return false;
    const onnx::NodeProto* reader = has_output_rows ? scaled : producer(scaled->input(0), "Transpose", 1);
    if (reader == nullptr || reader->attribute_size() != 0) return false;
    const onnx::NodeProto* reshape = producer(reader->input(0), "Reshape", 2);
    const onnx::NodeProto* gather = reshape != nullptr ? producer(reshape->input(0), "Gather", 2) : nullptr;
    if (gather == nullptr || gather->attribute_size() != 0) return false;
    const onnx::NodeProto* cast = producer(gather->input(0), "Cast", 1);
    if (cast == nullptr || integer_attribute(*cast, "to", 0) != Tensors::FLOAT ||
        cast->input(0).find(kCodebookMark) == std::string::npos)
      return false;
    match.codebooks = constant(cast->input(0), Tensors::FLOAT16);
    if (match.codebooks == nullptr || match.codebooks->dims_size() != 2 || !match_rows(gather->input(1), match)) return false;
    match.spec.scale =
        values<float>(scaled->input(1), Tensors::FLOAT, has_output_rows ? Shape{match.outputs, 1} : Shape{1, match.outputs});
    const Shape matrix = integers(reshape->input(1), 2);
    return !matrix.empty() && matrix[0] == match.outputs;
  }

  bool replace(onnx::NodeProto& node) override {
    const bool has_bias = is_standard(node, "Gemm", 3);
    if (!has_bias && !is_standard(node, "Gemm", 2) && !is_standard(node, "MatMul", 2)) return false;
    Match match;
    if (!is_plain_product(node) || !match_weights(node.input(1), integer_attribute(node, "transB", 0) != 0, match)) return false;
    LayerSpec& spec = match.spec;
    spec.shift = has_bias ? values<float>(node.input(2), Tensors::FLOAT, {match.outputs}) : std::vector<float>(spec.scale.size());
    const Result<Bytes> memory = check_layer(spec, match.codes->raw_data().size(), match.codebooks->raw_data().size() / 2);
    if (!memory || !reserve(*memory)) return false;
    release(node.input(1));

    onnx::NodeProto replacement =
        make_node(kOperatorType, {node.input(0), match.codes->name(), match.codebooks->name()}, node.output(0));
    replacement.set_name(node.name());
    replacement.set_domain(kOperatorDomain);
    set_attribute(replacement, "subspaces", spec.subspaces);
    set_attribute(replacement, "dimension", spec.dimension);
    set_attribute(replacement, "bits", spec.bits);
    set_floats(replacement, "scale", spec.scale);
    set_floats(replacement, "shift", spec.shift);
    node = std::move(replacement);
    return true;
  }
};

}  // namespace

bool may_have_lookup_layers(std::string_view onnx) {
  return !onnx.empty() && memmem(onnx.data(), onnx.size(), kCodebookMark.data(), kCodebookMark.size()) != nullptr;
}

std::optional<std::string> rewrite_lookup_layers(std::string_view onnx) {
  if (!may_have_lookup_layers(onnx)) return std::nullopt;
  return Rewriter().rewrite(onnx, kOperatorDomain);
}

}  // namespace tideline::lookup
