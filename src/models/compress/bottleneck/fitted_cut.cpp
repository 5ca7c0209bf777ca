#include "models/compress/bottleneck/fitted_cut.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/codec/codec.h"
#include "core/codec/entropy_coded.h"
#include "models/compress/node_writer.h"

namespace tideline::compression {
namespace {

constexpr std::size_t kSamplesMin = 10;
constexpr std::size_t kValidationSamplesMax = 24;
// More samples than fit are thinned out evenly.
constexpr std::size_t kFeatureBytesMax = std::size_t{512} << 20U;
// A gradient costs several forward runs, and varies less between scenes than the features do.
constexpr std::size_t kGradientSamplesMax = 64;
constexpr std::size_t kDistillationBatch = 8;

Sample sample_of(Tensor tensor, const std::string& name) {
  tensor.spec.name = name;
  Sample sample;
  sample.inputs.push_back(std::move(tensor));
  return sample;
}

FeatureMaps maps_of(Samples samples) {
  FeatureMaps maps;
  for (const Sample& sample : samples) maps.push_back(floats_of(sample.inputs.front()));
  return maps;
}

struct Moments {
  double count = 0, sum = 0, squares = 0;

  void add(std::span<const float> values) {
    count += static_cast<double>(values.size());
    for (const float value : values) {
      sum += static_cast<double>(value);
      squares += static_cast<double>(value) * static_cast<double>(value);
    }
  }
  double mean() const { return sum / count; }
  double deviation() const { return std::sqrt(std::max(squares / count - mean() * mean(), 1e-20)); }
};

// Adam moves every number by about the learning rate, so each row is trained as a multiple of its own root mean square.
struct ScaledWeight {
  std::string trainable;
  std::vector<float> scales;

  ScaledWeight(onnx::GraphProto& graph, const std::string& weight, Matrix rows) {
    for (std::size_t k = 0; k < rows.rows; ++k) {
      Moments moments;
      moments.add(rows.row(k));
      scales.push_back(static_cast<float>(std::sqrt(moments.squares / moments.count)));
      for (float& value : rows.row(k)) value /= scales.back();
    }
    Names names(graph);
    trainable = names.fresh(weight + "_unit");
    const std::string scale = names.fresh(weight + "_scale");
    set_floats(graph, trainable, dims_of(*find_initializer(graph, weight)), rows.values);
    set_floats(graph, scale, {std::ssize(scales), 1, 1, 1}, scales);
    NodeWriter(graph, names).add_as(weight, "Mul", {trainable, scale});
  }

  void read(const onnx::GraphProto& trained, Matrix& rows) const {
    rows.values = floats_of(*find_initializer(trained, trainable));
    for (std::size_t k = 0; k < rows.rows; ++k)
      for (float& value : rows.row(k)) value *= scales[k];
  }
};

}  // namespace

Result<FittedCut> FittedCut::load(const Task& task, const onnx::ModelProto& model, const CutSite& site) {
  if (task.samples.size() < kSamplesMin)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("expected at least {} samples besides the held-out ones, found {}: give more frames with "
                             "--input",
                             kSamplesMin, task.samples.size())};
  FittedCut cut(task, site);
  TIDELINE_CHECK_OK(cut.collect_features(model));
  TIDELINE_CHECK_OK(cut.build_tail(model));
  TIDELINE_CHECK_OK(cut.collect_gradients());
  cut.mean_ = mean_map(cut.grid(1), maps_of(Samples(cut.features_).first(cut.fitted_)), maps_of(cut.validation()),
                       task.settings.number("background"));
  return cut;
}

Status FittedCut::collect_features(const onnx::ModelProto& model) {
  const Samples all = task_->samples;
  const std::size_t apart = all.size() / 5, map_bytes = sizeof(float) * grid(1).channels * grid(1).patches();
  std::vector<const Sample*> chosen = spread(all.first(all.size() - apart), std::max(kFeatureBytesMax / map_bytes, kSamplesMin));
  fitted_ = chosen.size();
  std::ranges::copy(spread(all.last(apart), kValidationSamplesMax), std::back_inserter(chosen));
  TIDELINE_TRY(Observer head, Observer::load(*task_->loaded.engine, model, {site_.tensor}));
  for (const Sample* sample : chosen) {
    TIDELINE_TRY(std::vector<Tensor> seen, head.run(*sample, task_->control));
    if (seen.front().spec.shape != site_.shape)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("the size of '{}' differs between samples: give the model one input size in model.yaml",
                               printable(site_.tensor))};
    if (!all_finite(floats_of(seen.front())))
      return Error{ErrorCode::kUnsupported, fmt::format("'{}' is not finite for a sample", printable(site_.tensor))};
    features_.push_back(sample_of(std::move(seen.front()), site_.tensor));
    task_->control.report({.what = "Computing features", .done = features_.size(), .total = chosen.size(), .note = site_.tensor});
  }
  return {};
}

Status FittedCut::build_tail(const onnx::ModelProto& model) {
  const auto unusable = [&](std::string_view why) {
    return Error{ErrorCode::kUnsupported, fmt::format("the layers behind '{}' {}", printable(site_.tensor), why)};
  };
  const std::vector<std::string> finals = final_layer_outputs(model.graph(), site_.tensor);
  tail_ = model_behind(model, site_);
  auto observer = Observer::load(*task_->loaded.engine, tail_, finals);
  if (!observer) return unusable("do not run on that tensor alone: " + observer.error().message);
  std::vector<Moments> moments(finals.size());
  std::vector<Dims> shapes;
  for (const Sample& sample : validation()) {
    TIDELINE_TRY(const std::vector<Tensor> seen, observer->run(sample, task_->control));
    for (std::size_t i = 0; i < seen.size(); ++i) {
      if (shapes.size() == i) shapes.push_back(seen[i].spec.shape);
      if (seen[i].spec.dtype != DType::kFloat32 || seen[i].data.empty() || seen[i].spec.shape != shapes[i] ||
          !all_finite(floats_of(seen[i])))
        return unusable(fmt::format("end in '{}', which is not a finite float32 tensor of one size", printable(finals[i])));
      moments[i].add(floats_of(seen[i]));
    }
  }
  onnx::GraphProto& graph = *tail_.mutable_graph();
  Names names(graph);
  NodeWriter writer(graph, names);
  const auto scalar = [&](double value) {
    const std::array number{static_cast<float>(value)};
    return writer.constant(onnx::TensorProto::FLOAT, {}, std::as_bytes(std::span(number)));
  };
  std::vector<std::string> parts;
  for (std::size_t i = 0; i < finals.size(); ++i) {
    const std::string centred = writer.add("Sub", {finals[i], scalar(moments[i].mean())});
    const std::string standard = writer.add("Div", {centred, scalar(moments[i].deviation())});
    parts.push_back(writer.add("Flatten", {standard}, {{"axis", !shapes[i].empty() && shapes[i].front() == 1 ? 1 : 0}}));
  }
  const std::string score = writer.add("Concat", parts, {{"axis", 1}});
  onnx::ValueInfoProto& output = *graph.add_output();
  output.set_name(score);
  output.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
  TIDELINE_TRY([[maybe_unused]] const std::string bytes, finish(tail_));
  TIDELINE_TRY(tail_runner_, Observer::load(*task_->loaded.engine, tail_, {score}));
  for (const Sample& sample : validation()) {
    TIDELINE_TRY(std::vector<Tensor> seen, tail_runner_->run(sample, task_->control));
    references_.push_back(std::move(seen.front()));
  }
  return {};
}

Status FittedCut::collect_gradients() {
  if (task_->trainer == nullptr) {
    gradient_obstacle_ = "tideline-train is not in use";
    return {};
  }
  std::vector<Sample> some;
  for (const Sample* sample : spread(Samples(features_).first(fitted_), kGradientSamplesMax)) {
    const Tensor& map = sample->inputs.front();
    some.push_back(sample_of({map.spec, Buffer::copy_of(map.data.span())}, site_.tensor));
  }
  auto gradients = task_->trainer->input_gradients(tail_.SerializeAsString(), some, task_->seed, task_->control);
  if (gradients) {
    gradients_ = std::move(*gradients);
  } else if (gradients.error().code == ErrorCode::kUnsupported) {
    gradient_obstacle_ = gradients.error().message;
  } else {
    return gradients.error();
  }
  return {};
}

PatchGrid FittedCut::grid(std::size_t side) const {
  const auto size = [&](std::size_t axis) { return static_cast<std::size_t>(site_.shape[axis]); };
  return {size(1), size(2), size(3), side};
}

Result<Transform> FittedCut::fit(std::size_t side, std::size_t channels_max) const {
  FeatureMaps gradients;
  for (const Tensor& gradient : gradients_) gradients.push_back(floats_of(gradient));
  return Transform::fit({.grid = grid(side),
                         .mean = mean_.values,
                         .features = maps_of(Samples(features_).first(fitted_)),
                         .others = maps_of(validation()),
                         .gradients = gradients,
                         .outputs = floats_of(references_.front()).size(),
                         .channels_max = channels_max},
                        task_->control);
}

Result<std::vector<Sample>> FittedCut::transmit(const Coder& coder, double& bytes) const {
  onnx::ModelProto alone;
  alone.set_ir_version(tail_.ir_version());
  *alone.mutable_opset_import() = tail_.opset_import();
  *alone.mutable_graph()->mutable_input() = tail_.graph().input();
  const CoderTensors tensors = add_coder(*alone.mutable_graph(), coder, site_.tensor, site_.tensor + "_restored");
  TIDELINE_TRY(Observer observer, Observer::load(*task_->loaded.engine, alone, {tensors.code, tensors.restored}));
  TIDELINE_TRY(const Codec codec, find_codec(kRangeCodec));
  std::vector<Sample> restored;
  std::size_t total = 0;
  for (const Sample& sample : validation()) {
    TIDELINE_TRY(std::vector<Tensor> seen, observer.run(sample, task_->control));
    TIDELINE_TRY(const Buffer encoded, encode(codec, view(seen[0])));
    total += encoded.size();
    restored.push_back(sample_of(std::move(seen[1]), site_.tensor));
  }
  bytes = static_cast<double>(total) / static_cast<double>(restored.size());
  return restored;
}

Result<double> FittedCut::coded_bytes(const Coder& coder) const {
  double bytes = 0;
  TIDELINE_TRY([[maybe_unused]] const std::vector<Sample> restored, transmit(coder, bytes));
  return bytes;
}

Result<RatePoint> FittedCut::measure(const Coder& coder) {
  RatePoint point;
  TIDELINE_TRY(const std::vector<Sample> restored, transmit(coder, point.bytes));
  Moments errors;
  for (std::size_t i = 0; i < restored.size(); ++i) {
    TIDELINE_TRY(const std::vector<Tensor> seen, tail_runner_->run(restored[i], task_->control));
    const std::span<const float> found = floats_of(seen.front()), wanted = floats_of(references_[i]);
    if (found.size() != wanted.size())
      return Error{ErrorCode::kUnsupported, "the size of the final layers' outputs depends on the values at the cut"};
    std::vector<float> difference(found.size());
    std::ranges::transform(found, wanted, difference.begin(), std::minus{});
    errors.add(difference);
  }
  point.error = std::sqrt(errors.squares / errors.count);
  return point;
}

Result<Coder> FittedCut::train(const Coder& coder, const Distillation& distillation) const {
  onnx::ModelProto student = tail_;
  onnx::GraphProto& graph = *student.mutable_graph();
  const std::string restored = Names(graph).fresh("restored");
  for (onnx::NodeProto& node : *graph.mutable_node()) std::ranges::replace(*node.mutable_input(), site_.tensor, restored);
  const CoderTensors tensors = add_coder(graph, coder, site_.tensor, restored);
  const ScaledWeight encoder(graph, tensors.encoder, coder.encoder), decoder(graph, tensors.decoder, coder.decoder);
  TIDELINE_TRY(const std::string student_bytes, finish(student));
  const std::string teacher = tail_.SerializeAsString();
  const double bytes_per_bit = static_cast<double>(coder.encoder.rows * coder.grid.patches()) / 8;  // per bit of each element
  TIDELINE_TRY(const std::string trained_bytes,
               task_->trainer->fit({.student = student_bytes,
                                    .teacher = teacher,
                                    .samples = Samples(features_).first(fitted_),
                                    .trainable = {encoder.trainable, decoder.trainable},
                                    .task_weight = 0,
                                    .matched = {{.tensor = tail_.graph().output(0).name()}},
                                    .rate = RatePenalty{tensors.unrounded, distillation.error_per_byte * bytes_per_bit},
                                    .epochs = distillation.epochs,
                                    .learning_rate = distillation.learning_rate,
                                    .batch = kDistillationBatch,
                                    .seed = task_->seed},
                                   task_->control));
  TIDELINE_TRY(const onnx::ModelProto trained, parse_onnx(trained_bytes));
  Coder result = coder;
  encoder.read(trained.graph(), result.encoder);
  decoder.read(trained.graph(), result.decoder);
  return result;
}

}  // namespace tideline::compression
