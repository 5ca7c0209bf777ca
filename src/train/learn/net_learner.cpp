#include "train/learn/net_learner.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numeric>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/model.h"
#include "train/engine/net_graph.h"
#include "train/engine/weights_file.h"
#include "train/learn/net_blocks.h"
#include "train/strategy/draw.h"

namespace tideline::train {
namespace {

// Samples of one forward run: a convolution's activations for as many fit into memory anywhere.
constexpr std::size_t kRowsAtATime = 500;
// Tests of tiny samples may exceed the job's batch up to this much input, because each run has a fixed cost.
constexpr std::size_t kTestInputBytesMin = 128 << 10;
// Enough to notice a ruined model, and less work than a few batches.
constexpr std::size_t kSummaryRows = 100;

std::vector<std::int32_t> labels_at(const DataSet& data, std::span<const std::uint32_t> rows) {
  std::vector<std::int32_t> labels;
  for (const std::uint32_t row : rows) labels.push_back(data.labels[row]);
  return labels;
}

Loss weighted_sum(Loss hard, const Loss& soft, const Lesson& lesson) {
  hard.mean = lesson.hard * hard.mean + lesson.soft * soft.mean;
  auto* const sum = reinterpret_cast<float*>(hard.gradient.data.data());
  const auto* const other = reinterpret_cast<const float*>(soft.gradient.data.data());
  for (std::size_t i = 0; i < hard.gradient.data.size() / sizeof(float); ++i)
    sum[i] = static_cast<float>(lesson.hard * sum[i] + lesson.soft * other[i]);
  return hard;
}

// Of one sample at the model's input.
Result<std::vector<std::int64_t>> sample_shape(const std::string& file, const std::string& name) {
  TIDELINE_TRY(const Model model, Model::parse(file, name, ""));
  const Graph& graph = model.graph();
  if (graph.inputs.size() != 1)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{} has {} inputs; a model with one is trained", printable(name), graph.inputs.size())};
  const std::vector<std::int64_t>& shape = graph.tensor(graph.inputs.front()).spec.shape;
  if (shape.size() < 2 || std::any_of(shape.begin() + 1, shape.end(), [](std::int64_t dim) { return dim <= 0; }))
    return Error{ErrorCode::kUnsupported, fmt::format("the input of {} is {}; every dimension but the first must be known",
                                                      printable(name), describe(graph.tensor(graph.inputs.front()).spec))};
  return std::vector<std::int64_t>(shape.begin() + 1, shape.end());
}

class NetLearner final : public Learner {
 public:
  NetLearner(std::unique_ptr<NetModel> model, std::shared_ptr<const DataSet> data, std::vector<std::uint32_t> rows,
             std::optional<Teaching> teaching)
      : model_(std::move(model)), data_(std::move(data)), rows_(std::move(rows)), teaching_(std::move(teaching)) {}

  std::size_t samples() const override { return rows_.size(); }
  std::span<float> parameters() override { return model_->net().parameters(); }
  std::span<const float> gradients() override { return model_->net().gradients(); }
  std::vector<compress::Layer> layers() const override { return model_->layers(); }
  std::span<float> buffers() override { return model_->net().buffers(); }
  Result<Batch> gradient(std::span<const std::uint32_t> rows, std::uint64_t seed) override {
    if (!teaching_) return model_->gradient(*data_, of_data(rows), seed);
    const std::size_t classes = teaching_->probabilities.size() / rows_.size();
    std::vector<float> probabilities;
    probabilities.reserve(rows.size() * classes);
    for (const std::uint32_t row : rows) {
      const auto taught = std::span(teaching_->probabilities).subspan(row * classes, classes);
      probabilities.insert(probabilities.end(), taught.begin(), taught.end());
    }
    return gradient(rows, seed,
                    Lesson{.probabilities = probabilities,
                           .hard = 1 - teaching_->weight,
                           .soft = teaching_->weight,
                           .temperature = teaching_->temperature});
  }
  Result<std::vector<float>> answers(std::span<const float> model, std::span<const std::uint32_t> rows) override {
    return model_->answers(model, *data_, of_data(rows));
  }
  Result<Batch> gradient(std::span<const std::uint32_t> rows, std::uint64_t seed, const Lesson& lesson) override {
    return model_->gradient(*data_, of_data(rows), seed, &lesson);
  }
  Result<Summary> summary(std::span<const float> model) override {
    if (rows_.empty() || model_->target().is_regression()) return Summary();
    std::vector<std::uint32_t> rows = rows_;
    SeededDraw(1).shuffle(rows);
    rows.resize(std::min(rows.size(), kSummaryRows));
    TIDELINE_TRY(const std::size_t classes, model_->classes());
    TIDELINE_TRY(const std::vector<float> scores, model_->answers(model, *data_, rows));
    Summary summary{.classes = std::vector<Summary::Class>(classes)};
    for (std::size_t i = 0; i < rows.size(); ++i)
      summary.count(data_->labels[rows[i]], std::span(scores).subspan(i * (scores.size() / rows.size()), classes));
    return summary;
  }
  Result<Blocks*> blocks() override {
    if (blocks_ == nullptr) {
      TIDELINE_TRY(blocks_, make_net_blocks(*model_, data_, rows_, model_->sample_form()));
    }
    return blocks_.get();
  }

 private:
  std::vector<std::uint32_t> of_data(std::span<const std::uint32_t> rows) const {
    std::vector<std::uint32_t> all;
    all.reserve(rows.size());
    for (const std::uint32_t row : rows) all.push_back(rows_[row]);
    return all;
  }

  std::unique_ptr<NetModel> model_;
  std::shared_ptr<const DataSet> data_;
  std::vector<std::uint32_t> rows_;
  std::optional<Teaching> teaching_;
  std::unique_ptr<Blocks> blocks_;
};

}  // namespace

Result<std::unique_ptr<NetModel>> NetModel::load(const std::string& file, const std::string& name, Normalisation bytes,
                                                 const std::string& output, const std::vector<ExitLoss>& exits) {
  TIDELINE_TRY(std::vector<std::int64_t> shape, sample_shape(file, name));
  const SampleForm form{.shape = std::move(shape), .mean = bytes.mean, .std = bytes.std};
  if (exits.empty()) {
    TIDELINE_TRY(auto net, Net::load(file, name, output));
    return std::unique_ptr<NetModel>(new NetModel(std::move(net), form));
  }
  std::vector<std::string> outputs{output};
  for (const ExitLoss& exit : exits) outputs.push_back(exit.output);
  TIDELINE_TRY(const std::string joined, with_joined_scores(file, name, outputs));
  TIDELINE_TRY(auto net, Net::load(joined, name));
  std::unique_ptr<NetModel> model(new NetModel(std::move(net), form));
  for (const ExitLoss& exit : exits) model->weights_.push_back(exit.weight);
  model->file_ = file;
  return model;
}

Result<std::unique_ptr<NetModel>> NetModel::load_for(const Job& job, const std::string& file, const std::string& name) {
  const Normalisation bytes{static_cast<float>(job.mean), static_cast<float>(job.std)};
  TIDELINE_TRY(auto model, job.noise ? load_behind_noise(job, file, name) : load(file, name, bytes, job.output, job.exits));
  model->batch_ = job.strategy.batch;
  model->loss_ = job.loss;
  model->target_ = job.target;
  return model;
}

Result<std::unique_ptr<NetModel>> NetModel::load_behind_noise(const Job& job, const std::string& file, const std::string& name) {
  TIDELINE_TRY(std::vector<std::int64_t> shape, sample_shape(file, name));
  TIDELINE_TRY(NoisyFront::Split parts, NoisyFront::split(file, name, *job.noise, shape, job.output));
  TIDELINE_TRY(auto net, Net::load(parts.behind, name + " behind the noise"));
  const SampleForm form{.shape = std::move(shape), .mean = static_cast<float>(job.mean), .std = static_cast<float>(job.std)};
  std::unique_ptr<NetModel> model(new NetModel(std::move(net), form));
  model->front_ = std::move(parts.front);
  model->file_ = file;
  return model;
}

Result<std::unique_ptr<Pass>> NetModel::forward(const Tensor& batch, const ForwardOptions& options) {
  if (front_ == nullptr) return net_->forward(trained_range(), {view(batch)}, options);
  TIDELINE_TRY(const std::vector<Tensor> features, front_->features(batch));
  std::vector<TensorView> inputs;
  for (const std::string& input : net_->inputs_of(trained_range()))
    for (const Tensor& tensor : features)
      if (tensor.spec.name == input) inputs.push_back(view(tensor));
  return net_->forward(trained_range(), inputs, options);
}

std::size_t NetModel::rows_of_test() const {
  std::size_t fitting = kTestInputBytesMin / sizeof(float);
  for (const std::int64_t dim : form_.shape) fitting /= static_cast<std::size_t>(dim);
  return std::min(kRowsAtATime, std::max(batch_ == 0 ? StrategySettings().batch : batch_, fitting));
}

Result<double> NetModel::measure_clip(const DataSet& data) {
  // Spread over the data, which may be sorted by class.
  std::vector<std::uint32_t> rows(std::min(kRowsAtATime, data.size()));
  for (std::size_t i = 0; i < rows.size(); ++i) rows[i] = static_cast<std::uint32_t>(i * data.size() / rows.size());
  std::vector<double> norms;
  for (std::size_t first = 0, most = rows_of_test(); first < rows.size(); first += most) {
    TIDELINE_TRY(const Tensor batch,
                 make_batch(data, std::span(rows).subspan(first, std::min(most, rows.size() - first)), form_));
    TIDELINE_TRY(const std::vector<double> part, front_->norms(batch));
    norms.insert(norms.end(), part.begin(), part.end());
  }
  std::ranges::sort(norms);
  // As short as a person would write it.
  const double clip = std::stod(fmt::format("{:.3g}", norms[norms.size() / 2]));
  if (clip <= 0) return Error{ErrorCode::kInvalidArgument, "most features in front of the noise are zero: give its `clip`"};
  front_->set_clip(clip);
  return clip;
}

Result<Loss> NetModel::loss_of(const TensorView& scores, const DataSet& data, std::span<const std::uint32_t> rows) const {
  if (target_.is_regression()) {
    TIDELINE_TRY(const std::vector<float> targets, make_targets(data, rows, target_, form_));
    return regression_loss(loss_, scores, targets, rows.size());
  }
  const std::vector<std::int32_t> labels = labels_at(data, rows);
  return weights_.size() == 1 ? cross_entropy(scores, labels) : joint_cross_entropy(scores, labels, weights_);
}

std::vector<compress::Layer> NetModel::layers() const {
  std::vector<compress::Layer> layers;
  for (const FlatTensor& tensor : net_->parameter_list()) {
    if (tensor.count == 0) continue;
    const std::size_t rows = tensor.shape.size() < 2 ? 1 : static_cast<std::size_t>(tensor.shape.front());
    layers.push_back({.rows = rows, .columns = tensor.count / rows});
  }
  return layers;
}

std::vector<float> NetModel::numbers() {
  std::vector<float> all(net_->parameters().begin(), net_->parameters().end());
  all.insert(all.end(), net_->buffers().begin(), net_->buffers().end());
  return all;
}

void NetModel::put(std::span<const float> numbers) {
  const std::size_t parameters = net_->parameters().size();
  std::copy_n(numbers.begin(), parameters, net_->parameters().begin());
  std::copy(numbers.begin() + static_cast<std::ptrdiff_t>(parameters), numbers.end(), net_->buffers().begin());
}

void NetModel::draw_weights(std::uint64_t seed) {
  SeededDraw draw(seed_of(seed, DrawFor::kWeights, {}));
  for (const FlatTensor& tensor : net_->parameter_list()) {
    if (tensor.shape.size() < 2 || tensor.count == 0) continue;
    const double deviation = std::sqrt(static_cast<double>(tensor.shape.front()) / static_cast<double>(tensor.count));
    for (float& number : net_->parameters().subspan(tensor.offset, tensor.count)) {
      const double radius = std::sqrt(-2 * std::log(1 - draw.unit()));
      number = static_cast<float>(deviation * radius * std::cos(2 * 3.14159265358979323846 * draw.unit()));
    }
  }
}

Result<std::string> NetModel::file_with(std::span<const float> numbers) {
  put(numbers);
  if (file_.empty()) return net_->onnx_file();
  std::vector<NamedNumbers> all;
  for (const FlatTensor& part : net_->parameter_list())
    all.push_back({part.name, net_->parameters().subspan(part.offset, part.count)});
  for (const FlatTensor& part : net_->buffer_list()) all.push_back({part.name, net_->buffers().subspan(part.offset, part.count)});
  return write_initializers(file_, all);
}

Result<std::size_t> NetModel::classes() {
  Tensor sample{TensorSpec{"", DType::kFloat32, form_.shape}, Buffer()};
  sample.spec.shape.insert(sample.spec.shape.begin(), 1);
  TIDELINE_TRY(const Bytes bytes, byte_size(sample.spec.dtype, sample.spec.shape));
  sample.data = Buffer(bytes);
  std::memset(sample.data.data(), 0, bytes);
  TIDELINE_TRY(const auto pass, forward(sample, {.gradients = false}));
  return pass->outputs().front().data.size() / sizeof(float) / weights_.size();
}

Status NetModel::fits(const DataSet& data, std::span<const std::uint32_t> rows) {
  TIDELINE_TRY(const Tensor sample, make_batch(data, rows.first(1), form_));
  TIDELINE_TRY(const auto pass, forward(sample, {.gradients = false}));
  // Which also says whether the model's answer is a row of classes.
  TIDELINE_TRY(const Loss loss, loss_of(view(pass->outputs().front()), data, rows.first(1)));
  if (target_.is_regression()) return {};
  const auto classes = static_cast<std::int64_t>(loss.gradient.data.size() / sizeof(float) / weights_.size());
  for (const std::uint32_t row : rows)
    if (data.labels[row] < 0 || data.labels[row] >= classes)
      return Error{ErrorCode::kInvalidArgument, fmt::format("sample {} has the label {}; the model has {} classes (0 to {})", row,
                                                            data.labels[row], classes, classes - 1)};
  return {};
}

Result<Evaluated> NetModel::evaluate(std::span<const float> numbers, const DataSet& data, const CancelToken& cancel) {
  put(numbers);
  Evaluated result;
  std::size_t correct = 0;
  Summary summary;
  for (std::size_t first = 0, most = rows_of_test(); first < data.size(); first += most) {
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    std::vector<std::uint32_t> rows(std::min(most, data.size() - first));
    std::iota(rows.begin(), rows.end(), static_cast<std::uint32_t>(first));
    TIDELINE_TRY(const Tensor batch, make_batch(data, rows, form_));
    TIDELINE_TRY(const auto pass, forward(batch, {.gradients = false}));
    const TensorView outputs = view(pass->outputs().front());
    TIDELINE_TRY(const Loss loss, loss_of(outputs, data, rows));
    if (target_.is_regression()) {
      TIDELINE_TRY(const std::vector<float> targets, make_targets(data, rows, target_, form_));
      const auto* const predicted = reinterpret_cast<const float*>(outputs.bytes.data());
      double sum = 0;
      for (std::size_t i = 0; i < targets.size(); ++i) sum += std::abs(predicted[i] - targets[i]) * target_.std_at(i);
      const double share = static_cast<double>(rows.size()) / static_cast<double>(data.size());
      result.mae = result.mae.value_or(0) + share * sum / static_cast<double>(targets.size());
    } else {
      const auto* const scores = reinterpret_cast<const float*>(outputs.bytes.data());
      const std::size_t width = outputs.bytes.size() / sizeof(float) / rows.size();
      summary.classes.resize(width / weights_.size());
      for (std::size_t i = 0; i < rows.size(); ++i)
        summary.count(data.labels[rows[i]], {scores + i * width, summary.classes.size()});
    }
    correct += loss.correct;
    result.loss += loss.mean * static_cast<double>(rows.size());
  }
  result.predicts_one_class = summary.predicts_one_class();
  result.loss /= static_cast<double>(data.size());
  result.accuracy = static_cast<double>(correct) / static_cast<double>(data.size());
  return result;
}

Result<std::vector<float>> NetModel::answers(std::span<const float> numbers, const DataSet& data,
                                             std::span<const std::uint32_t> rows) {
  const std::vector<float> own = this->numbers();
  put(numbers);
  const auto compute = [&]() -> Result<std::vector<float>> {
    std::vector<float> all;
    for (std::size_t first = 0, most = rows_of_test(); first < rows.size(); first += most) {
      TIDELINE_TRY(const Tensor batch, make_batch(data, rows.subspan(first, std::min(most, rows.size() - first)), form_));
      TIDELINE_TRY(const auto pass, forward(batch, {.gradients = false}));
      const TensorView logits = view(pass->outputs().front());
      const auto* const z = reinterpret_cast<const float*>(logits.bytes.data());
      all.insert(all.end(), z, z + logits.bytes.size() / sizeof(float));
    }
    return all;
  };
  auto result = compute();
  put(own);
  return result;
}

Result<Learner::Batch> NetModel::gradient(const DataSet& data, std::span<const std::uint32_t> rows, std::uint64_t seed,
                                          const Lesson* lesson) {
  net_->clear_gradients();
  Learner::Batch result;
  for (std::size_t first = 0; first < rows.size(); first += kRowsAtATime) {
    const auto part = rows.subspan(first, std::min(kRowsAtATime, rows.size() - first));
    TIDELINE_TRY(const Tensor batch, make_batch(data, part, form_));
    TIDELINE_TRY(const auto pass, forward(batch, {.training = true, .seed = seed + first}));
    const TensorView logits = view(pass->outputs().front());
    const auto learn = [&]() -> Result<Loss> {
      if (lesson == nullptr) return loss_of(logits, data, part);
      Lesson of_part = *lesson;
      const std::size_t classes = lesson->probabilities.size() / rows.size();
      of_part.probabilities = lesson->probabilities.subspan(first * classes, part.size() * classes);
      if (!target_.is_regression()) return distillation_loss(logits, labels_at(data, part), of_part);
      if (of_part.hard == 0) return regression_loss(loss_, logits, of_part.probabilities, part.size());
      TIDELINE_TRY(Loss hard, loss_of(logits, data, part));
      TIDELINE_TRY(const Loss soft, regression_loss(loss_, logits, of_part.probabilities, part.size()));
      return weighted_sum(std::move(hard), soft, of_part);
    };
    TIDELINE_TRY(Loss loss, learn());
    const double share = static_cast<double>(part.size()) / static_cast<double>(rows.size());
    // The loss is the mean of this part; its gradient has to be that of the mean of all.
    if (part.size() < rows.size()) {
      auto* const numbers = reinterpret_cast<float*>(loss.gradient.data.data());
      for (std::size_t i = 0; i < loss.gradient.data.size() / sizeof(float); ++i) numbers[i] *= static_cast<float>(share);
    }
    TIDELINE_TRY([[maybe_unused]] const auto none, pass->backward({view(loss.gradient)}));
    result.loss += loss.mean * share;
    result.correct += loss.correct;
  }
  return result;
}

Result<std::unique_ptr<Learner>> make_net_learner(std::unique_ptr<NetModel> model, std::shared_ptr<const DataSet> data,
                                                  std::vector<std::uint32_t> rows, std::optional<Teaching> teaching) {
  if (data == nullptr) rows.clear();
  if (rows.empty() && data != nullptr) return Error{ErrorCode::kInvalidArgument, "a worker has no samples"};
  // Samples without targets were checked when the teacher ran on them.
  if (data != nullptr && !(teaching && model->target().kind == TargetKind::kValues && data->targets.empty()))
    TIDELINE_CHECK_OK(model->fits(*data, rows));
  if (teaching && (teaching->probabilities.empty() || teaching->probabilities.size() % rows.size() != 0))
    return Error{ErrorCode::kInvalidArgument, fmt::format("a teacher's {} predictions do not match the {} samples",
                                                          teaching->probabilities.size(), rows.size())};
  return std::unique_ptr<Learner>(
      std::make_unique<NetLearner>(std::move(model), std::move(data), std::move(rows), std::move(teaching)));
}

}  // namespace tideline::train
