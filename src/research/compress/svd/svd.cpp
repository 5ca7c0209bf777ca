#include "research/compress/svd/svd.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "models/compress/algebra/patches.h"
#include "models/compress/algebra/retrain.h"
#include "models/model/onnx_nodes.h"
#include "research/compress/svd/low_rank.h"

namespace tideline::compression {
namespace {

constexpr std::array kSvdOptions{
    Option{"error", "the bound on each layer's relative error (default 0.1, or searched)", Option::Kind::kNumber, 0, 1},
    Option{"of", "what the error is measured on: the layer's outputs on the samples (default), or its weights",
           Option::Kind::kText, 0, 0, "outputs|weights"},
    kEpochsOption, kLearningRateOption};
constexpr std::array kErrorBounds{0.01, 0.02, 0.035, 0.05, 0.07, 0.1, 0.15, 0.2, 0.3, 0.4, 0.6};
constexpr double kDefaultBound = 0.1;
// Two layers cost a node, a tensor and a pass over memory more than one.
constexpr double kFactorShareMax = 0.9;
constexpr std::int64_t kSavedWeightsMin = 64;
// The covariance takes outputs^2 floats, and its decomposition outputs^3 operations.
constexpr std::int64_t kFactorOutputsMax = 8192;

struct LowRankLayer {
  Layer layer;
  Spectrum spectrum = {};
  std::vector<double> mean = {};  // of its outputs, where its bias is to keep that

  // Nothing where factors would not save.
  std::optional<std::int64_t> rank(double bound) const {
    auto rank = static_cast<std::int64_t>(spectrum.rank_for(bound));
    // Engines compute convolutions in blocks of 16 channels, so the rest of a block is free.
    if (layer.kind == Layer::Kind::kConv && rank > 16) rank = (rank + 15) / 16 * 16;
    const std::int64_t weights = rank * (layer.outputs() + layer.fan_in());
    if (static_cast<double>(weights) > kFactorShareMax * static_cast<double>(layer.weights())) return std::nullopt;
    return weights + kSavedWeightsMin <= layer.weights() ? std::optional(rank) : std::nullopt;
  }
};

// The node keeps its input and attributes and computes the narrow tensor. A new node widens that and adds the bias.
void factorise(onnx::GraphProto& graph, Names& names, const LowRankLayer& low, std::int64_t rank) {
  const Layer& layer = low.layer;
  const Matrix narrowing = low.spectrum.narrowing(rank), widening = low.spectrum.widening(rank);

  Layer first = layer;
  first.shape[first.output_axis] = rank;
  set_weight_rows(graph, first, multiply(narrowing, weight_matrix(graph, layer)).values);
  Layer second = layer;
  second.weight = names.fresh(layer.weight + "_u");
  std::fill(second.shape.begin() + 2, second.shape.end(), 1);
  second.shape[1 - second.output_axis] = rank;
  set_weight_rows(graph, second, widening.values);

  if (!low.mean.empty()) {
    // With m = mean - bias, the mean of W x: the bias gains the part of m that the factors lose.
    Matrix shift = Matrix::zeros(1, widening.rows);
    const std::vector<float> bias = floats_of(*find_initializer(graph, layer.bias));
    for (std::size_t i = 0; i < bias.size(); ++i) shift.values[i] = static_cast<float>(low.mean[i] - bias[i]);
    shift = multiply_abt(multiply_abt(shift, narrowing), widening);
    for (std::size_t i = 0; i < bias.size(); ++i) shift.values[i] = static_cast<float>(low.mean[i] - shift.values[i]);
    set_floats(graph, layer.bias, {layer.outputs()}, shift.values);
  }

  const std::string narrow = names.fresh(layer.output + "_low");
  onnx::NodeProto& node = *graph.mutable_node(layer.node);
  onnx::NodeProto widen = make_node(node.op_type().c_str(), {narrow, second.weight}, layer.output);
  widen.set_name(node.name());
  node.set_name(narrow);
  node.set_output(0, narrow);
  if (node.input_size() > 2) {
    widen.add_input(node.input(2));
    node.mutable_input()->RemoveLast();
  }
  if (layer.kind == Layer::Kind::kConv) set_attribute(widen, "kernel_shape", Dims(layer.shape.size() - 2, 1));
  if (layer.kind == Layer::Kind::kGemm) *widen.mutable_attribute() = node.attribute();
  // Before opset 11, Gemm needs its third input.
  if (layer.kind == Layer::Kind::kGemm && widen.input_size() > 2) {
    node.add_input(names.fresh(narrow + "_bias"));
    set_floats(graph, node.input(2), {rank}, std::vector<float>(rank));
  }
  *graph.add_node() = std::move(widen);
}

class SvdCompressor final : public Compressor {
 public:
  explicit SvdCompressor(const Task& task) : task_(task) {}

  Status prepare() {
    const bool of_outputs = task_.settings.text("of") != "weights";
    Layers layers = find_layers(task_.model.graph());
    kept_ = std::move(layers.unsupported);
    std::vector<ChannelView> views;
    for (Layer& layer : layers.found) {
      if (const std::string why = obstacle(layer, of_outputs); !why.empty()) {
        kept_.push_back({layer.name, why});
        continue;
      }
      if (of_outputs) views.push_back(output_channels(layer));
      layers_.push_back({std::move(layer)});
    }
    TIDELINE_TRY(std::vector<Moments> moments, collect_moments(task_, views));
    for (std::size_t l = 0; l < layers_.size(); ++l) {
      TIDELINE_CHECK_OK(task_.control.check());
      LowRankLayer& low = layers_[l];
      const Matrix weights = weight_matrix(task_.model.graph(), low.layer);
      const bool centred = of_outputs && !low.layer.bias.empty();
      TIDELINE_TRY(low.spectrum, of_outputs ? output_spectrum(weights, moments[l], centred) : weight_spectrum(weights));
      if (centred) low.mean = std::move(moments[l].mean);
      task_.control.report({"Decomposing layers", l + 1, layers_.size()});
    }
    return choose_bounds();
  }

  std::size_t levels() const override { return bounds_.size(); }
  std::size_t default_level() const override {
    return std::min<std::size_t>(std::ranges::lower_bound(bounds_, kDefaultBound) - bounds_.begin(), bounds_.size() - 1);
  }

  Result<Candidate> make(std::size_t level) override {
    Candidate candidate{.setting = fmt::format("error {:g}", bounds_[level]), .kept = kept_};
    onnx::ModelProto model = task_.model;
    Names names(model.graph());
    for (const LowRankLayer& low : layers_) {
      TIDELINE_CHECK_OK(task_.control.check());
      if (const std::optional<std::int64_t> rank = low.rank(bounds_[level])) {
        factorise(*model.mutable_graph(), names, low, *rank);
        ++candidate.changed_layers;
      } else {
        candidate.kept.push_back({low.layer.name, "at the rank that the error bound needs, factors would save too little"});
      }
    }
    TIDELINE_TRY(candidate.onnx, finish_retrained(task_, model));
    return candidate;
  }

 private:
  std::string obstacle(const Layer& layer, bool of_outputs) const {
    const onnx::NodeProto& node = task_.model.graph().node(layer.node);
    if (layer.groups > 1) return "it is a grouped convolution";
    if (layer.outputs() > kFactorOutputsMax) return fmt::format("it has more than {} outputs", kFactorOutputsMax);
    if (of_outputs && layer.bias.empty() && node.input_size() > 2 && !node.input(2).empty())
      return "its bias is shared or computed; svd.of=weights accepts that";
    return {};
  }

  // The levels are the bounds at which some layer is factorised.
  Status choose_bounds() {
    bounds_.assign(kErrorBounds.begin(), kErrorBounds.end());
    if (const std::optional<double> set = task_.settings.number("error")) bounds_ = {*set};
    const double largest = bounds_.back();
    std::erase_if(bounds_, [&](double bound) {
      return std::ranges::none_of(layers_, [&](const LowRankLayer& low) { return low.rank(bound).has_value(); });
    });
    if (!bounds_.empty()) return {};
    return Error{ErrorCode::kUnsupported, fmt::format("no layer has smaller factors within svd.error={:g}", largest)};
  }

  const Task& task_;
  std::vector<LowRankLayer> layers_;
  std::vector<KeptLayer> kept_;
  std::vector<double> bounds_;
};

Result<std::unique_ptr<Compressor>> prepare_svd(const Task& task) {
  TIDELINE_TRY([[maybe_unused]] const Retraining checked, optional_retraining(task.settings));
  auto compressor = std::make_unique<SvdCompressor>(task);
  TIDELINE_CHECK_OK(compressor->prepare());
  return std::unique_ptr<Compressor>(std::move(compressor));
}

}  // namespace

Method svd_method() {
  return {.name = "svd",
          .summary = "splits layers into two of low rank, within an error bound (DeepX)",
          .options = kSvdOptions,
          .prepare = prepare_svd};
}

}  // namespace tideline::compression
