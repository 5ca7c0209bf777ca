#include "research/compress/structured/q_cnn.h"

#include <algorithm>
#include <array>
#include <numeric>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/tensor/half.h"
#include "models/compress/algebra/patches.h"
#include "models/compress/node_writer.h"
#include "models/compress/packed.h"
#include "models/engine/lookup/rewrite.h"
#include "models/model/onnx_nodes.h"
#include "research/compress/structured/partial_run.h"
#include "research/compress/structured/selection.h"

namespace tideline::compression {
namespace {

struct CodeSize {
  std::size_t dimension;
  int bits;
};

constexpr std::array<CodeSize, 7> kCodeSizes{{{1, 5}, {1, 4}, {1, 3}, {2, 4}, {2, 3}, {4, 4}, {4, 3}}};
constexpr std::size_t kDefaultCodeSize = 4;
// Stems and depthwise convolutions are below it. They have few weights and are the most sensitive.
constexpr std::size_t kChannelsMin = 8;
// Error correction holds square matrices of a layer's fan-in: 340 MB each at this size, which is AlexNet's largest.
constexpr std::int64_t kCorrectedFanInMax = 9216;
// For the activations of all samples in the original and the quantised model.
constexpr Bytes kActivationBytesMax = Bytes{2} << 30;

constexpr std::array<Option, 6> kQCnnOptions{{
    {"dimension", "input channels per codeword, at most (default: 2)", Option::Kind::kInteger, 1, 8},
    {"bits", "bits per code; a codebook has 2^bits codewords (default: 3)", Option::Kind::kInteger, 1, 8},
    {"correction", "minimise the error of responses (on) or of weights (off) (default: on)", Option::Kind::kText, 0, 0, "on|off"},
    {"sweeps", "rounds of coordinate descent in the error correction (default: 1)", Option::Kind::kInteger, 0, 100},
    {"responses", "observations per layer for the error correction, at most (default: 4096)", Option::Kind::kInteger, 16, 65536},
    {"tables", "run fully connected layers by lookup tables (default: off)", Option::Kind::kText, 0, 0, "on|off"},
}};

// No later layer corrects the error of the last one, so it gets one code for each weight.
ProductShape product_shape(const Layer& layer, CodeSize size, bool is_last) {
  const auto channels = static_cast<std::size_t>(layer.kind == Layer::Kind::kConv ? layer.shape[1] : layer.fan_in());
  std::size_t dimension = is_last ? 1 : size.dimension;
  while (channels % dimension != 0) --dimension;
  return {.outputs = static_cast<std::size_t>(layer.outputs() / layer.groups),
          .channels = channels,
          .taps = static_cast<std::size_t>(layer.fan_in()) / channels,
          .dimension = dimension,
          .bits = size.bits};
}

std::vector<std::size_t> indices_from(std::size_t first, std::size_t count) {
  std::vector<std::size_t> indices(count);
  std::iota(indices.begin(), indices.end(), first);
  return indices;
}

// Returns the means, as one row.
Matrix centre_columns(Matrix& a) {
  std::vector<double> sums(a.columns);
  for (std::size_t r = 0; r < a.rows; ++r)
    for (std::size_t c = 0; c < a.columns; ++c) sums[c] += a(r, c);
  Matrix means = Matrix::zeros(1, a.columns);
  for (std::size_t c = 0; c < a.columns; ++c) means(0, c) = static_cast<float>(sums[c] / static_cast<double>(a.rows));
  for (std::size_t r = 0; r < a.rows; ++r)
    for (std::size_t c = 0; c < a.columns; ++c) a(r, c) -= means(0, c);
  return means;
}

// The inputs of one layer at the same positions in both models.
struct ObservedInputs {
  Matrix original, quantised;
};

// The samples on their way through the original model and through the one that is being quantised.
class Calibration {
 public:
  Calibration(const Task& task, const onnx::ModelProto& quantised, std::size_t responses)
      : task_(task),
        model_(quantised),
        responses_(responses),
        samples_(spread(task.samples, std::min(responses, samples_in_memory(task)))),
        original_(*task.loaded.engine, model_, samples_),
        quantised_(*task.loaded.engine, quantised, samples_) {}

  // REQUIRES: layers are observed in the order of the graph.
  Result<ObservedInputs> observe(const Layer& layer) {
    ObservedInputs inputs;
    for (const auto& [run, patches] : {std::pair{&original_, &inputs.original}, std::pair{&quantised_, &inputs.quantised}}) {
      TIDELINE_CHECK_OK(run->advance_to(layer.node, task_.control));
      for (std::size_t s = 0; s < samples_.size(); ++s)
        append_patches(model_.graph().node(layer.node), layer, run->tensor(s, layer.input), responses_ / samples_.size(),
                       task_.seed * samples_.size() + s, *patches);
    }
    return inputs;
  }

 private:
  // Each of the two runs holds a layer's input and a shortcut.
  static std::size_t samples_in_memory(const Task& task) {
    Bytes largest = 1;
    for (const GraphTensor& tensor : task.loaded.model.graph().tensors)
      if (!tensor.is_constant) largest = std::max(largest, tensor.bytes);
    return std::max<std::size_t>(1, kActivationBytesMax / 4 / largest);
  }

  const Task& task_;
  const onnx::ModelProto model_;
  std::size_t responses_;
  std::vector<const Sample*> samples_;
  PartialRun original_, quantised_;
};

class QCnn final : public Compressor {
 public:
  explicit QCnn(const Task& task) : task_(task) {}

  std::size_t levels() const override { return is_fixed() ? 1 : kCodeSizes.size(); }
  std::size_t default_level() const override { return is_fixed() ? 0 : kDefaultCodeSize; }

  Result<Candidate> make(std::size_t level) override {
    const CodeSize preset = kCodeSizes[is_fixed() ? kDefaultCodeSize : level];
    const CodeSize size{static_cast<std::size_t>(setting("dimension", static_cast<int>(preset.dimension))),
                        setting("bits", preset.bits)};
    std::vector<ProductShape> shapes;
    TIDELINE_TRY(SelectedLayers selection, select_layers(task_, "q-cnn", [&](const Layer& layer, bool is_last) -> std::string {
                   const ProductShape shape = product_shape(layer, size, is_last);
                   if (shape.channels < kChannelsMin)
                     return fmt::format("it has fewer than {} input channels per group", kChannelsMin);
                   const auto bytes = static_cast<std::int64_t>(shape.stored_bits() / 8) * layer.groups + kReplacementBytes;
                   if (bytes > 3 * layer.weights()) return "its codebooks would save less than a quarter of its size";
                   shapes.push_back(shape);
                   return {};
                 }));
    const bool wants_tables = task_.settings.text("tables") == "on";
    const auto uses_tables = [&](const Layer& layer) { return wants_tables && layer.kind != Layer::Kind::kConv; };
    if (wants_tables && std::ranges::none_of(selection.layers, uses_tables))
      return Error{ErrorCode::kInvalidArgument, "q-cnn.tables=on needs a fully connected layer, and none is quantised"};
    Candidate candidate{.onnx = {},
                        .setting = fmt::format("dimension {}, {} bits", size.dimension, size.bits),
                        .changed_layers = selection.layers.size(),
                        .kept = std::move(selection.kept)};
    onnx::GraphProto& graph = *selection.model.mutable_graph();
    std::optional<Calibration> calibration;
    if (task_.settings.text("correction") != "off") calibration.emplace(task_, selection.model, setting("responses", 4096));

    std::vector<std::vector<ProductCodes>> quantised(shapes.size());
    for (std::size_t i = 0; i < shapes.size(); ++i) {
      const Layer& layer = selection.layers[i];
      task_.control.report({"Quantising", i, shapes.size(), layer.name});
      ObservedInputs inputs;
      if (calibration && layer.fan_in() <= kCorrectedFanInMax) {
        TIDELINE_TRY(inputs, calibration->observe(layer));
      }
      // A layer behind a selection, such as a detector's second stage, may see other rows in the two models, or none.
      if (inputs.original.rows != inputs.quantised.rows) inputs.original = inputs.quantised;
      if (calibration && inputs.original.rows == 0)
        candidate.notes.push_back(
            fmt::format("layer '{}' has no error correction: it has over {} inputs, or no sample reaches it",
                        printable(layer.name), kCorrectedFanInMax));
      TIDELINE_TRY(quantised[i], quantise_layer(graph, layer, shapes[i], inputs));
    }
    task_.control.report({"Quantising", shapes.size(), shapes.size()});

    Names names(graph);
    for (std::size_t i = 0; i < shapes.size(); ++i)
      store_product_codes(graph, names, selection.layers[i], quantised[i], uses_tables(selection.layers[i]));
    TIDELINE_TRY(candidate.onnx, finish(selection.model));
    return candidate;
  }

 private:
  bool is_fixed() const { return task_.settings.number("dimension") || task_.settings.number("bits"); }
  int setting(std::string_view name, int fallback) const {
    return static_cast<int>(task_.settings.number(name).value_or(fallback));
  }

  // Leaves the dequantised weights in the graph, so that later layers correct their error too. A bias takes the mean error.
  Result<std::vector<ProductCodes>> quantise_layer(onnx::GraphProto& graph, const Layer& layer, const ProductShape& shape,
                                                   const ObservedInputs& inputs) const {
    const Matrix all_weights = weight_matrix(graph, layer);
    std::vector<float> rows, bias;
    if (!layer.bias.empty()) bias = floats_of(*find_initializer(graph, layer.bias));
    std::vector<ProductCodes> groups(layer.groups);
    for (std::size_t g = 0; g < groups.size(); ++g) {
      const Matrix weights = select_rows(all_weights, indices_from(g * shape.outputs, shape.outputs));
      Matrix mean_input, mean_target;
      if (inputs.original.rows == 0) {
        TIDELINE_TRY(groups[g], quantise_weights(weights, shape, task_.seed, task_.control));
      } else {
        const std::vector<std::size_t> columns = indices_from(g * weights.columns, weights.columns);
        Responses responses{select_columns(inputs.quantised, columns),
                            multiply_abt(select_columns(inputs.original, columns), weights)};
        if (!bias.empty()) {
          mean_input = centre_columns(responses.inputs);
          mean_target = centre_columns(responses.targets);
        }
        TIDELINE_TRY(groups[g], quantise_responses(weights, shape, responses, setting("sweeps", 1), task_.seed, task_.control));
      }
      const Matrix rebuilt = dequantise(groups[g]);
      rows.insert(rows.end(), rebuilt.values.begin(), rebuilt.values.end());
      if (mean_input.rows == 0) continue;
      const Matrix mean_response = multiply_abt(mean_input, rebuilt);
      for (std::size_t n = 0; n < shape.outputs; ++n) bias[g * shape.outputs + n] += mean_target(0, n) - mean_response(0, n);
    }
    set_weight_rows(graph, layer, rows);
    if (!bias.empty()) set_floats(graph, layer.bias, {layer.outputs()}, bias);
    return groups;
  }

  const Task& task_;
};

Result<std::unique_ptr<Compressor>> prepare_q_cnn(const Task& task) {
  if (task.settings.text("correction") == "off") {
    if (task.settings.number("sweeps") || task.settings.number("responses"))
      return Error{ErrorCode::kInvalidArgument, "q-cnn.sweeps and q-cnn.responses need q-cnn.correction=on"};
  } else if (task.samples.empty()) {
    return Error{ErrorCode::kInvalidArgument,
                 "q-cnn needs samples for its error correction: give --input or --data, or set q-cnn.correction=off"};
  }
  return std::unique_ptr<Compressor>(std::make_unique<QCnn>(task));
}

}  // namespace

void store_product_codes(onnx::GraphProto& graph, Names& names, const Layer& layer, std::span<const ProductCodes> groups,
                         bool uses_tables) {
  const ProductShape& shape = groups.front().shape;
  const auto dim = [](std::size_t size) { return static_cast<std::int64_t>(size); };
  std::vector<std::uint16_t> halves;
  std::vector<std::uint32_t> codes;
  std::vector<float> scales;
  for (const ProductCodes& group : groups) {
    for (const float value : group.codebooks) halves.push_back(float16_from_float(value));
    codes.insert(codes.end(), group.codes.begin(), group.codes.end());
    scales.insert(scales.end(), group.scales.begin(), group.scales.end());
  }
  NodeWriter writer(graph, names);
  const auto int32 = [&](std::size_t value) {
    const auto number = static_cast<std::int32_t>(value);
    return writer.constant(onnx::TensorProto::INT32, {}, std::as_bytes(std::span(&number, 1)));
  };
  // All codebooks are one table, so each code is moved to its codebook's first row.
  const std::size_t table_rows = halves.size() / shape.dimension;
  const std::string table = names.fresh(layer.weight + std::string(uses_tables ? lookup::kCodebookMark : ".codebook"));
  set_initializer(graph, table, onnx::TensorProto::FLOAT16, {dim(table_rows), dim(shape.dimension)},
                  std::as_bytes(std::span(halves)));
  const std::string offsets = writer.add("Reshape", {writer.add("Range", {int32(0), int32(table_rows), int32(shape.codewords())}),
                                                     writer.integers({layer.groups, 1, -1, 1})});
  const std::string unpacked =
      add_packed(graph, names, codes, shape.bits, {layer.groups, dim(shape.outputs), dim(shape.subspaces()), dim(shape.taps)});
  std::string weights =
      writer.add("Gather", {writer.cast(table, onnx::TensorProto::FLOAT), writer.add("Add", {unpacked, offsets})});
  if (shape.taps > 1) {
    onnx::NodeProto& swap = writer.add_as(writer.fresh(), "Transpose", {weights});
    set_attribute(swap, "perm", Dims{0, 1, 2, 4, 3});
    weights = swap.output(0);
  }
  Dims row_dims = layer.shape, scale_dims(layer.shape.size(), 1);
  if (layer.output_axis == 1) std::swap(row_dims[0], row_dims[1]);
  weights = writer.add("Reshape", {weights, writer.integers(row_dims)});
  if (layer.output_axis == 1) weights = writer.add("Transpose", {weights});
  scale_dims[layer.output_axis] = layer.outputs();
  const std::string scale = names.fresh(layer.weight + ".scale");
  set_floats(graph, scale, scale_dims, scales);
  writer.add_as(layer.weight, "Mul", {weights, scale});
}

Method q_cnn_method() {
  return {.name = "q-cnn",
          .summary = "product quantisation with error correction: a smaller file; with tables=on, less memory too",
          .options = kQCnnOptions,
          .prepare = prepare_q_cnn};
}

}  // namespace tideline::compression
