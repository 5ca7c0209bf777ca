#include "research/compress/structured/fastfood.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <numeric>
#include <random>

#include <fmt/format.h>

#include "models/compress/node_writer.h"
#include "models/compress/observe.h"
#include "models/compress/packed.h"
#include "research/compress/structured/hadamard.h"
#include "research/compress/structured/retraining.h"
#include "research/compress/structured/selection.h"

namespace tideline::compression {
namespace {

constexpr std::array<std::int64_t, 5> kFastfoodTerms{16, 8, 4, 2, 1};
constexpr std::size_t kDefaultFastfoodTerms = 3;

constexpr std::array<Option, 3> kFastfoodOptions{{
    {"terms", "transforms that are summed in each layer (default: 2)", Option::Kind::kInteger, 1, 64},
    kRetrainingEpochs,
    kRetrainingRate,
}};

// A layer is the sum of `terms` matrices. Each is a stack of `blocks` transforms of `order`, cut to the layer's outputs.
struct FastfoodShape {
  std::int64_t inputs, outputs, terms, order, blocks;

  FastfoodShape(const Layer& layer, std::int64_t term_count)
      : inputs(layer.fan_in()),
        outputs(layer.outputs()),
        terms(term_count),
        order(static_cast<std::int64_t>(std::bit_ceil(static_cast<std::uint64_t>(inputs)))),
        blocks((outputs + order - 1) / order) {}
  std::int64_t transforms() const { return terms * blocks; }
  std::int64_t parameters() const { return transforms() * (inputs + order) + terms * outputs; }
  int index_bits() const { return std::countr_zero(static_cast<std::uint64_t>(order)); }
};

std::string fastfood_obstacle(const Task& task, const Layer& layer, std::int64_t terms, bool is_last) {
  if (layer.kind == Layer::Kind::kConv) return "it is not fully connected";
  if (is_last) return "it is the last layer";
  const FastfoodShape shape(layer, terms);
  if (shape.index_bits() > kPackedBitsMax) return fmt::format("it has more than {} inputs", 1 << kPackedBitsMax);
  const std::int64_t bytes = 4 * shape.parameters() + shape.order * shape.index_bits() / 8 + 2 * kReplacementBytes;
  if (bytes > 2 * layer.weights()) return "the transform would save less than half of its size";
  if (layer.kind == Layer::Kind::kMatMul && measured_shape(task.loaded, layer.input).size() < 2)
    return "its input has no batch dimension";
  return {};
}

// Replaces layers in two steps, because training has no integer arithmetic: replace(), and after training pack_constants().
class FastfoodWriter {
 public:
  FastfoodWriter(const onnx::GraphProto& graph, std::uint64_t seed) : names_(graph), hadamard_(names_), random_(seed) {}

  // `leading`: the dimensions of the layer's input before its features. Appends the new diagonals to `trainable`.
  void replace(onnx::GraphProto& graph, const Layer& layer, const FastfoodShape& shape, std::size_t leading,
               std::vector<std::string>& trainable) {
    NodeWriter writer(graph, names_);
    const auto reshape = [&](const std::string& tensor, const Dims& dims) {
      return writer.add("Reshape", {tensor, writer.integers(behind_leading(leading, dims))});
    };
    const float magnitude = diagonal_magnitude(graph, layer, shape);
    const auto times_diagonal = [&](const std::string& tensor, const char* suffix, const Dims& dims) {
      std::vector<float> values(dims[0] * dims[1]);
      for (float& value : values) value = random_() % 2 == 0 ? magnitude : -magnitude;
      trainable.push_back(names_.fresh(layer.weight + suffix));
      set_floats(graph, trainable.back(), dims, values);
      return writer.add("Mul", {tensor, trainable.back()});
    };
    const auto last_axis = static_cast<std::int64_t>(leading) + 1;

    std::string x = times_diagonal(reshape(layer.input, {1, shape.inputs}), ".B", {shape.transforms(), shape.inputs});
    if (shape.order > shape.inputs) {
      Dims pads(2 * (leading + 2), 0);
      pads.back() = shape.order - shape.inputs;
      x = writer.add("Pad", {x, writer.integers(pads)});
    }
    x = hadamard_.transform(graph, x, leading, shape.order, {shape.transforms(), shape.order});
    x = writer.add("Gather", {x, add_permutation(graph, shape)}, {{"axis", last_axis}});
    x = times_diagonal(x, ".G", {shape.transforms(), shape.order});
    x = hadamard_.transform(graph, x, leading, shape.order, {shape.terms, shape.blocks * shape.order});
    if (shape.blocks * shape.order > shape.outputs)
      x = writer.add("Slice", {x, writer.integers({0}), writer.integers({shape.outputs}), writer.integers({last_axis})});
    x = times_diagonal(x, ".S", {shape.terms, shape.outputs});
    if (shape.terms > 1) x = writer.add("ReduceSum", {x, writer.integers({last_axis - 1})});
    x = reshape(x, {shape.outputs});

    // The layer's node keeps its name and output.
    onnx::NodeProto& node = *graph.mutable_node(layer.node);
    const std::string bias = node.input_size() > 2 ? node.input(2) : "";
    node.set_op_type(bias.empty() ? "Identity" : "Add");
    node.clear_attribute();
    node.clear_input();
    node.add_input(x);
    if (!bias.empty()) node.add_input(bias);
  }

  void pack_constants(onnx::GraphProto& graph) {
    hadamard_.pack_factors(graph);
    for (const Permutation& permutation : permutations_) {
      const Dims dims{std::ssize(permutation.indices)};
      NodeWriter(graph, names_)
          .add_as(permutation.name, "Identity", {add_packed(graph, names_, permutation.indices, permutation.bits, dims)});
    }
  }

 private:
  struct Permutation {
    std::string name;
    int bits;
    std::vector<std::uint32_t> indices;
  };

  // Gives the new matrix the mean square of the old one, so that activations keep their range. The three diagonals start equally
  // large, because Adam takes steps of one size in all of them.
  static float diagonal_magnitude(const onnx::GraphProto& graph, const Layer& layer, const FastfoodShape& shape) {
    double squares = 0;
    for (const double value : floats_of(*find_initializer(graph, layer.weight))) squares += value * value;
    return static_cast<float>(std::pow(squares / static_cast<double>(layer.weights() * shape.order * shape.terms), 1.0 / 6));
  }

  // std::shuffle differs between standard libraries.
  std::string add_permutation(onnx::GraphProto& graph, const FastfoodShape& shape) {
    std::vector<std::uint32_t> indices(shape.order);
    std::iota(indices.begin(), indices.end(), 0);
    for (std::size_t i = indices.size(); i > 1; --i) std::swap(indices[i - 1], indices[random_() % i]);
    std::string name = NodeWriter(graph, names_).fresh();
    set_initializer(graph, name, onnx::TensorProto::INT32, {shape.order}, std::as_bytes(std::span(indices)));
    permutations_.push_back({name, shape.index_bits(), std::move(indices)});
    return name;
  }

  Names names_;
  HadamardWriter hadamard_;
  std::mt19937_64 random_;
  std::vector<Permutation> permutations_;
};

class Fastfood final : public Compressor {
 public:
  explicit Fastfood(const Task& task) : task_(task), terms_(task.settings.number("terms")) {}

  std::size_t levels() const override { return terms_ ? 1 : kFastfoodTerms.size(); }
  std::size_t default_level() const override { return terms_ ? 0 : kDefaultFastfoodTerms; }

  Result<Candidate> make(std::size_t level) override {
    const std::int64_t terms = terms_ ? static_cast<std::int64_t>(*terms_) : kFastfoodTerms[level];
    TIDELINE_TRY(SelectedLayers selection, select_layers(task_, "fastfood", [&](const Layer& layer, bool is_last) {
                   return fastfood_obstacle(task_, layer, terms, is_last);
                 }));
    onnx::ModelProto& model = selection.model;
    std::vector<std::string> trainable = remaining_parameters(model.graph(), selection.layers);
    FastfoodWriter writer(model.graph(), task_.seed);
    for (const Layer& layer : selection.layers) {
      const std::size_t leading = layer.kind == Layer::Kind::kGemm ? 1 : measured_shape(task_.loaded, layer.input).size() - 1;
      writer.replace(*model.mutable_graph(), layer, FastfoodShape(layer, terms), leading, trainable);
    }
    TIDELINE_CHECK_OK(retrain(task_, std::move(trainable), model));
    writer.pack_constants(*model.mutable_graph());
    TIDELINE_TRY(std::string onnx, finish(model));
    return Candidate{.onnx = std::move(onnx),
                     .setting = fmt::format("{} term{}", terms, terms == 1 ? "" : "s"),
                     .changed_layers = selection.layers.size(),
                     .kept = std::move(selection.kept)};
  }

 private:
  const Task& task_;
  std::optional<double> terms_;
};

}  // namespace

Method fastfood_method() {
  return {.name = "fastfood",
          .summary = "Deep Fried Convnets: fully connected layers become trained diagonals and Hadamard transforms",
          .needs_training = true,
          .options = kFastfoodOptions,
          .prepare = [](const Task& task) -> Result<std::unique_ptr<Compressor>> {
            return std::unique_ptr<Compressor>(std::make_unique<Fastfood>(task));
          }};
}

}  // namespace tideline::compression
