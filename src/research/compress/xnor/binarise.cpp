#include "research/compress/xnor/binarise.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/node_writer.h"
#include "models/compress/packed.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"

namespace tideline::compression::xnor {
namespace {

constexpr double kEpsilon = 1e-5;  // BatchNormalization's default
// A smaller slope would put the threshold of a channel at infinity.
constexpr double kSlopeMin = 1e-12;
constexpr std::int64_t kFirstOpsetWithAxesInput = 18;

bool is_conv(const Layer& layer) { return layer.kind == Layer::Kind::kConv; }
std::int64_t taps_of(const Layer& layer) { return is_conv(layer) ? layer.shape[2] * layer.shape[3] : 1; }
std::int64_t input_channels(const Layer& layer) { return layer.fan_in() / taps_of(layer) * layer.groups; }
// Of a constant with one value for each of `count` channels.
Dims per_channel(const Layer& layer, std::int64_t count) { return is_conv(layer) ? Dims{count, 1, 1} : Dims{count}; }

// The input channel that weight `index` of weight_rows() multiplies.
std::size_t channel_of(const Layer& layer, std::size_t index) {
  const auto fan_in = static_cast<std::size_t>(layer.fan_in());
  const std::size_t group = index / fan_in / (layer.outputs() / layer.groups);
  return (group * fan_in + index % fan_in) / taps_of(layer);
}

// Both graphs write a Gemm as a MatMul, whose weights are inputs x filters.
Layer as_written(Layer layer, const std::string& weight) {
  layer.weight = weight;
  if (is_conv(layer)) return layer;
  layer.shape = {layer.fan_in(), layer.outputs()};
  layer.output_axis = 1;
  return layer;
}

// Replaces the node of one layer. Computing nodes get names, which profiles need.
class LayerWriter {
 public:
  LayerWriter(onnx::GraphProto& graph, Names& names, const Layer& layer)
      : graph_(graph), names_(names), layer_(layer), original_(graph.node(layer.node)) {
    graph.mutable_node(layer.node)->Clear();
  }

  std::string floats(const char* role, const Dims& dims, std::span<const float> values) {
    std::string name = fresh(role);
    set_floats(graph_, name, dims, values);
    return name;
  }
  onnx::NodeProto& node(const char* role, const char* type, const std::vector<std::string>& inputs) {
    return add_node(graph_, type, inputs, fresh(role));
  }
  std::string add(const char* role, const char* type, const std::vector<std::string>& inputs) {
    return node(role, type, inputs).output(0);
  }

  // The layer without its bias.
  std::string product(const std::string& input, const std::string& weights) { return window("product", input, weights, true); }

  // The paper's K: the mean over channels and the filter's window of gains x |input|.
  std::string magnitudes(const std::string& input, std::vector<float> gains) {
    const std::int64_t channels = std::ssize(gains);
    for (float& gain : gains) gain /= static_cast<float>(channels);
    const std::string mix = floats("mix", is_conv(layer_) ? Dims{1, channels, 1, 1} : Dims{channels, 1}, gains);
    std::string mean = add("magnitude", is_conv(layer_) ? "Conv" : "MatMul", {add("abs", "Abs", {input}), mix});
    if (!is_conv(layer_)) return mean;
    const std::vector<float> box(taps_of(layer_), 1 / static_cast<float>(taps_of(layer_)));
    return window("k", mean, floats("box", {1, 1, layer_.shape[2], layer_.shape[3]}, box), false);
  }

  // Makes the layer's output. `magnitudes` may be empty.
  void end(std::string product, const std::string& magnitudes, const std::string& bias) {
    if (!magnitudes.empty()) product = add("weighted", "Mul", {product, magnitudes});
    add_node(graph_, "Add", {product, bias}, layer_.output).set_name(fresh("biased"));
  }

 private:
  std::string fresh(const char* role) { return names_.fresh(fmt::format("{}.{}", layer_.name, role)); }

  std::string window(const char* role, const std::string& input, const std::string& weights, bool has_groups) {
    onnx::NodeProto& made = node(role, is_conv(layer_) ? "Conv" : "MatMul", {input, weights});
    if (!is_conv(layer_)) return made.output(0);
    for (const onnx::AttributeProto& attribute : original_.attribute())
      if (has_groups || attribute.name() != "group") *made.add_attribute() = attribute;
    // Tiles need it where the weights are computed.
    if (find_attribute(made, "kernel_shape") == nullptr)
      set_attribute(made, "kernel_shape", Dims{layer_.shape[2], layer_.shape[3]});
    return made.output(0);
  }

  onnx::GraphProto& graph_;
  Names& names_;
  const Layer& layer_;
  const onnx::NodeProto original_;
};

// The best binary stand-in for a channel x is mean + deviation x sign(x - mean). Weights and bias take over both constants.
void absorb_statistics(const ChosenLayer& chosen, Inputs inputs, std::vector<float>& rows, std::vector<float>& bias) {
  double magnitude = 0;  // the typical K
  for (const ChannelStatistics& channel : chosen.channels)
    magnitude += channel.deviation / std::sqrt(channel.variance + kEpsilon) / static_cast<double>(chosen.channels.size());
  if (inputs != Inputs::kScaled || magnitude == 0) magnitude = 1;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const ChannelStatistics& channel = chosen.channels[channel_of(chosen.layer, i)];
    bias[i / chosen.layer.fan_in()] += rows[i] * static_cast<float>(channel.mean);
    rows[i] *= static_cast<float>(channel.deviation / magnitude);
  }
}

LayerParameters add_trained_layer(onnx::ModelProto& model, Names& names, const ChosenLayer& chosen, Inputs inputs) {
  onnx::GraphProto& graph = *model.mutable_graph();
  const Layer& layer = chosen.layer;
  std::vector<float> rows = weight_rows(graph, layer);
  std::vector<float> bias =
      layer.bias.empty() ? std::vector<float>(layer.outputs()) : floats_of(*find_initializer(graph, layer.bias));
  LayerWriter writer(graph, names, layer);
  LayerParameters parameters{.weight = layer.weight};
  std::string input = layer.input;
  std::string magnitudes;
  if (inputs != Inputs::kFloat) {
    absorb_statistics(chosen, inputs, rows, bias);
    std::vector<float> means, variances;
    for (const ChannelStatistics& channel : chosen.channels) {
      means.push_back(static_cast<float>(channel.mean));
      variances.push_back(static_cast<float>(channel.variance));
    }
    const Dims dims{std::ssize(means)};
    const std::vector<float> ones(means.size(), 1);
    parameters.gain = writer.floats("gain", dims, ones);
    parameters.offset = writer.floats("offset", dims, std::vector<float>(means.size()));
    parameters.mean = writer.floats("mean", dims, means);
    parameters.variance = writer.floats("variance", dims, variances);
    const std::string normalised = writer.add("normalised", "BatchNormalization",
                                              {input, parameters.gain, parameters.offset, parameters.mean, parameters.variance});
    input = writer.add("signs", "Sign", {normalised});
    if (inputs == Inputs::kScaled) magnitudes = writer.magnitudes(normalised, ones);
  }
  set_weight_rows(graph, as_written(layer, layer.weight), rows);
  parameters.bias = writer.floats("shift", per_channel(layer, layer.outputs()), bias);

  const Dims axes = is_conv(layer) ? Dims{1, 2, 3} : Dims{0};
  onnx::NodeProto& alpha = writer.node("alpha", "ReduceMean", {writer.add("weight_abs", "Abs", {layer.weight})});
  if (opset_of(model) >= kFirstOpsetWithAxesInput)
    alpha.add_input(NodeWriter(graph, names).integers(axes));
  else
    set_attribute(alpha, "axes", axes);
  const std::string weights = writer.add("binary", "Mul", {writer.add("weight_signs", "Sign", {layer.weight}), alpha.output(0)});
  writer.end(writer.product(input, weights), magnitudes, parameters.bias);
  return parameters;
}

// The normalisation as slope x (input - threshold).
struct Thresholds {
  std::vector<float> slopes, values;
};

Thresholds thresholds_of(const onnx::GraphProto& trained, const LayerParameters& parameters) {
  const auto read = [&](const std::string& name) { return floats_of(*find_initializer(trained, name)); };
  Thresholds thresholds{.slopes = read(parameters.gain), .values = read(parameters.mean)};
  const std::vector<float> offsets = read(parameters.offset);
  const std::vector<float> variances = read(parameters.variance);
  for (std::size_t c = 0; c < offsets.size(); ++c) {
    double slope = thresholds.slopes[c] / std::sqrt(variances[c] + kEpsilon);
    slope = std::copysign(std::max(std::abs(slope), kSlopeMin), slope);
    thresholds.slopes[c] = static_cast<float>(slope);
    thresholds.values[c] = static_cast<float>(thresholds.values[c] - offsets[c] / slope);
  }
  return thresholds;
}

// A tensor of -1 and +1 in the form that the engine recognises (models/engine/binary/rewrite.h).
std::string add_signs(onnx::GraphProto& graph, Names& names, const Layer& layer, std::span<const float> rows) {
  std::vector<std::uint32_t> bits(rows.size());
  const auto fan_in = static_cast<std::size_t>(layer.fan_in());
  for (std::size_t i = 0; i < rows.size(); ++i)
    bits[is_conv(layer) ? i : i % fan_in * layer.outputs() + i / fan_in] = rows[i] >= 0 ? 1 : 0;
  const std::string indices = add_packed(graph, names, bits, 1, layer.shape);
  constexpr std::array<float, 2> kSigns{-1, 1};
  NodeWriter writer(graph, names);
  return writer.add("Gather", {writer.constant(onnx::TensorProto::FLOAT, {2}, std::as_bytes(std::span(kSigns))), indices});
}

void add_stored_layer(onnx::GraphProto& graph, Names& names, const Layer& original, Inputs inputs,
                      const LayerParameters& parameters, const onnx::GraphProto& trained) {
  const Layer layer = as_written(original, parameters.weight);
  std::vector<float> rows = weight_rows(trained, layer);
  std::vector<float> scales(layer.outputs());
  for (std::size_t f = 0; f < scales.size(); ++f)
    scales[f] = filter_scale(std::span(rows).subspan(f * layer.fan_in(), layer.fan_in()));
  LayerWriter writer(graph, names, layer);
  const Dims per_filter = per_channel(layer, layer.outputs());
  const std::string bias = writer.floats("shift", per_filter, floats_of(*find_initializer(trained, parameters.bias)));
  if (inputs == Inputs::kFloat) {
    // Scaled before the product: engines fold this into float weights, and ours does not take it for a layer with binary inputs.
    const std::string alpha = writer.floats("alpha", is_conv(layer) ? Dims{layer.outputs(), 1, 1, 1} : per_filter, scales);
    const std::string weights = writer.add("binary", "Mul", {add_signs(graph, names, layer, rows), alpha});
    return writer.end(writer.product(layer.input, weights), "", bias);
  }
  // sign(slope x d) = sign(slope) x sign(d), so a channel needs only its threshold.
  Thresholds thresholds = thresholds_of(trained, parameters);
  for (std::size_t i = 0; i < rows.size(); ++i)
    if (thresholds.slopes[channel_of(layer, i)] < 0) rows[i] = -rows[i];
  for (float& slope : thresholds.slopes) slope = std::abs(slope);
  const std::string threshold = writer.floats("threshold", per_channel(layer, input_channels(layer)), thresholds.values);
  const std::string centred = writer.add("centred", "Sub", {layer.input, threshold});
  const std::string magnitudes = inputs == Inputs::kScaled ? writer.magnitudes(centred, thresholds.slopes) : "";
  const std::string signs = writer.add("signs", "Sign", {centred});
  const std::string product = writer.product(signs, add_signs(graph, names, layer, rows));
  writer.end(writer.add("scaled", "Mul", {product, writer.floats("alpha", per_filter, scales)}), magnitudes, bias);
}

}  // namespace

float filter_scale(std::span<const float> filter) {
  double sum = 0;
  for (const float weight : filter) sum += std::abs(weight);
  return static_cast<float>(sum / static_cast<double>(filter.size()));
}

Result<Student> make_student(const onnx::ModelProto& model, std::span<const ChosenLayer> layers, Inputs inputs) {
  onnx::ModelProto edited = model;
  Names names(edited.graph());
  Student student;
  for (const ChosenLayer& chosen : layers) student.parameters.push_back(add_trained_layer(edited, names, chosen, inputs));
  TIDELINE_TRY(student.onnx, finish(edited));
  std::vector<std::string> wanted;
  for (const LayerParameters& own : student.parameters) wanted.insert(wanted.end(), {own.bias, own.gain, own.offset});
  for (const Layer& layer : find_layers(model.graph()).found) wanted.insert(wanted.end(), {layer.weight, layer.bias});
  for (const std::string& name : wanted)
    if (find_initializer(edited.graph(), name) != nullptr) student.trainable.push_back(name);
  return student;
}

Result<std::string> write_binary_model(const onnx::ModelProto& model, std::span<const ChosenLayer> layers, Inputs inputs,
                                       const Student& student, const onnx::GraphProto& trained) {
  onnx::ModelProto edited = model;
  onnx::GraphProto& graph = *edited.mutable_graph();
  for (const onnx::TensorProto& tensor : trained.initializer()) {
    const bool is_trained = std::ranges::find(student.trainable, tensor.name()) != student.trainable.end();
    if (is_trained && !std::ranges::all_of(floats_of(tensor), [](float value) { return std::isfinite(value); }))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("training diverged in '{}'; lower xnor.learning-rate", printable(tensor.name()))};
  }
  // Besides the float layers, the trainer updates the statistics of the model's own normalisations.
  for (onnx::TensorProto& tensor : *graph.mutable_initializer())
    if (const onnx::TensorProto* updated = find_initializer(trained, tensor.name())) tensor = *updated;
  Names names(graph);
  for (std::size_t i = 0; i < layers.size(); ++i)
    add_stored_layer(graph, names, layers[i].layer, inputs, student.parameters[i], trained);
  return finish(edited);
}

}  // namespace tideline::compression::xnor
