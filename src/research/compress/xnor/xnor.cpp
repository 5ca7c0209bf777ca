#include "research/compress/xnor/xnor.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <set>

#include <fmt/format.h>

#include "models/compress/observe.h"
#include "models/compress/opset.h"
#include "models/compress/trainer.h"
#include "models/load/load.h"
#include "research/compress/xnor/binarise.h"

namespace tideline::compression {
namespace xnor {
namespace {

// Each level is a training run.
constexpr std::size_t kLevelsMax = 4;
// The statistics only start the training, which re-estimates them.
constexpr std::size_t kCalibrationSamples = 128;
constexpr double kDefaultEpochs = 5;
constexpr double kDefaultLearningRate = 2e-3;

constexpr std::array kOptions{
    Option{.name = "inputs",
           .help = "binary: signs (default); scaled: signs and their local mean magnitude; float: binary weights only",
           .kind = Option::Kind::kText,
           .choices = "binary|scaled|float"},
    Option{.name = "layers",
           .help = "how many layers to binarise, the largest first (default: all but the first and last)",
           .kind = Option::Kind::kInteger,
           .least = 1,
           .most = 100'000},
    Option{.name = "epochs", .help = "passes over the samples (default 5)", .least = 0.01, .most = 1000},
    Option{.name = "learning-rate", .help = "initial learning rate (default 0.002)", .least = 1e-6, .most = 1}};

// The tensors that a layer with weights comes before, and those that one comes after.
struct Neighbours {
  std::set<std::string> after_layer, before_layer;
};

Neighbours find_neighbours(const onnx::GraphProto& graph) {
  // Compressed layers count too, so the type decides and not find_layers().
  const auto is_layer = [](const onnx::NodeProto& node) {
    return std::ranges::any_of(std::array{"Conv", "Gemm", "MatMul"},
                               [&](const char* word) { return node.op_type().find(word) != std::string::npos; });
  };
  const auto touches = [](const auto& names, const std::set<std::string>& set) {
    return std::ranges::any_of(names, [&](const std::string& name) { return !name.empty() && set.contains(name); });
  };
  Neighbours found;
  for (const onnx::NodeProto& node : graph.node())
    if (is_layer(node) || touches(node.input(), found.after_layer))
      found.after_layer.insert(node.output().begin(), node.output().end());
  for (int i = graph.node_size() - 1; i >= 0; --i)
    if (const onnx::NodeProto& node = graph.node(i); is_layer(node) || touches(node.output(), found.before_layer))
      found.before_layer.insert(node.input().begin(), node.input().end());
  return found;
}

// Calls visit(channel, values) for each channel of each image or row.
template <class Visit>
void for_each_channel(const Tensor& tensor, std::size_t channels, const Visit& visit) {
  const std::span<const float> values = floats_of(tensor);
  const std::size_t plane = tensor.spec.shape.size() == 4 ? tensor.spec.shape[2] * tensor.spec.shape[3] : 1;
  for (std::size_t at = 0; at < values.size(); at += plane) visit(at / plane % channels, values.subspan(at, plane));
}

class XnorCompressor final : public Compressor {
 public:
  explicit XnorCompressor(const Task& task)
      : task_(task), model_(task.model), inputs_name_(task.settings.text("inputs").value_or("binary")) {
    inputs_ = inputs_name_ == "float" ? Inputs::kFloat : inputs_name_ == "scaled" ? Inputs::kScaled : Inputs::kBinary;
  }

  Status prepare() {
    TIDELINE_CHECK_OK(raise_opset(model_, task_.loaded.model.graph()));
    choose_layers();
    if (chosen_.empty())
      return Error{ErrorCode::kUnsupported,
                   fmt::format("xnor can binarise none of the {} layers; the first and last always stay in float", kept_.size())};
    if (const std::optional<double> count = task_.settings.number("layers")) {
      if (*count > static_cast<double>(chosen_.size()))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("xnor.layers is {}, but only {} can be binarised", *count, chosen_.size())};
      counts_ = {static_cast<std::size_t>(*count)};
    } else {
      const std::size_t levels = std::min(kLevelsMax, chosen_.size());
      for (std::size_t level = 1; level <= levels; ++level) counts_.push_back(chosen_.size() * level / levels);
    }
    return inputs_ == Inputs::kFloat ? Status() : calibrate();
  }

  std::size_t levels() const override { return counts_.size(); }
  std::size_t default_level() const override { return counts_.size() - 1; }

  Result<Candidate> make(std::size_t level) override {
    const std::span<const ChosenLayer> layers = std::span(chosen_).first(counts_[level]);
    TIDELINE_TRY(const Student student, make_student(model_, layers, inputs_));
    const FitRequest request{.student = student.onnx,
                             .teacher = task_.original,
                             .samples = task_.samples,
                             .trainable = student.trainable,
                             .epochs = task_.settings.number("epochs").value_or(kDefaultEpochs),
                             .learning_rate = task_.settings.number("learning-rate").value_or(kDefaultLearningRate),
                             .batch_statistics = inputs_ != Inputs::kFloat,
                             .seed = task_.seed};
    TIDELINE_TRY(const std::string fitted, task_.trainer->fit(request, task_.control));
    TIDELINE_TRY(const onnx::ModelProto trained, parse_onnx(fitted));
    Candidate candidate;
    TIDELINE_TRY(candidate.onnx, write_binary_model(model_, layers, inputs_, student, trained.graph()));
    candidate.setting = fmt::format("{} of {} layers, {} inputs", layers.size(), chosen_.size() + kept_.size(), inputs_name_);
    candidate.changed_layers = layers.size();
    candidate.kept = kept_;
    for (const ChosenLayer& left : std::span(chosen_).subspan(layers.size()))
      candidate.kept.push_back({left.layer.name, "only larger layers are binarised at this setting"});
    return candidate;
  }

 private:
  std::string_view obstacle(const Layer& layer, const Neighbours& neighbours) const {
    if (!neighbours.after_layer.contains(layer.input)) return "the first layer stays in float";
    if (!neighbours.before_layer.contains(layer.output)) return "the last layer stays in float";
    const bool is_conv = layer.kind == Layer::Kind::kConv;
    if (is_conv && layer.shape.size() != 4) return "its convolution is not two-dimensional";
    if (is_conv && layer.groups > 1 && layer.shape[1] == 1) return "a depthwise convolution has too few weights";
    const onnx::NodeProto& node = model_.graph().node(layer.node);
    if (layer.bias.empty() && node.input_size() > 2 && !node.input(2).empty()) return "its bias is shared, computed or broadcast";
    if (layer.kind == Layer::Kind::kMatMul && inputs_ != Inputs::kFloat && measured_shape(task_.loaded, layer.input).size() != 2)
      return "its input is not a matrix; xnor.inputs=float would binarise its weights";
    return {};
  }

  void choose_layers() {
    Layers layers = find_layers(model_.graph());
    kept_ = std::move(layers.unsupported);
    const Neighbours neighbours = find_neighbours(model_.graph());
    for (Layer& layer : layers.found) {
      if (const std::string_view reason = obstacle(layer, neighbours); reason.empty())
        chosen_.push_back({std::move(layer), {}});
      else
        kept_.push_back({layer.name, std::string(reason)});
    }
    std::ranges::stable_sort(chosen_, std::greater<>(), [](const ChosenLayer& chosen) { return chosen.layer.weights(); });
  }

  // Two passes, because deviations need the mean.
  Status calibrate() {
    std::vector<std::string> tensors;
    const auto index_of = [&](const ChosenLayer& chosen) {
      return std::ranges::find(tensors, chosen.layer.input) - tensors.begin();
    };
    for (const ChosenLayer& chosen : chosen_)
      if (index_of(chosen) == std::ssize(tensors)) tensors.push_back(chosen.layer.input);
    TIDELINE_TRY(Observer observer, Observer::load(*task_.loaded.engine, model_, tensors));
    const std::vector<const Sample*> samples = spread(task_.samples, kCalibrationSamples);
    if (samples.empty()) return Error{ErrorCode::kInvalidArgument, "xnor needs samples: give --data or --input"};
    std::vector<std::vector<ChannelStatistics>> statistics(tensors.size());
    for (std::size_t run = 0; run < 2 * samples.size(); ++run) {
      task_.control.report({.what = "Calibrating", .done = run, .total = 2 * samples.size()});
      TIDELINE_TRY(const std::vector<Tensor> seen, observer.run(*samples[run % samples.size()], task_.control));
      for (std::size_t t = 0; t < seen.size(); ++t) accumulate(seen[t], samples.size(), run < samples.size(), statistics[t]);
    }
    for (ChosenLayer& chosen : chosen_) chosen.channels = statistics[index_of(chosen)];
    return {};
  }

  static void accumulate(const Tensor& tensor, std::size_t samples, bool is_first_pass,
                         std::vector<ChannelStatistics>& channels) {
    channels.resize(tensor.spec.shape[1]);
    const double share = static_cast<double>(channels.size()) / static_cast<double>(floats_of(tensor).size() * samples);
    for_each_channel(tensor, channels.size(), [&](std::size_t c, std::span<const float> values) {
      ChannelStatistics& channel = channels[c];
      for (const double value : values) {
        if (is_first_pass) {
          channel.mean += share * value;
        } else {
          channel.variance += share * (value - channel.mean) * (value - channel.mean);
          channel.deviation += share * std::abs(value - channel.mean);
        }
      }
    });
  }

  const Task task_;
  onnx::ModelProto model_;
  std::string inputs_name_;
  Inputs inputs_ = Inputs::kBinary;
  std::vector<ChosenLayer> chosen_;  // the largest first
  std::vector<KeptLayer> kept_;
  std::vector<std::size_t> counts_;  // of each level: how many of chosen_ it binarises
};

Result<std::unique_ptr<Compressor>> prepare_xnor(const Task& task) {
  auto compressor = std::make_unique<XnorCompressor>(task);
  TIDELINE_CHECK_OK(compressor->prepare());
  return std::unique_ptr<Compressor>(std::move(compressor));
}

}  // namespace
}  // namespace xnor

Method xnor_method() {
  return {.name = "xnor",
          .summary = "one bit per weight and binary inputs (XNOR-Net), with retraining",
          .needs_training = true,
          .options = xnor::kOptions,
          .prepare = xnor::prepare_xnor};
}

}  // namespace tideline::compression
