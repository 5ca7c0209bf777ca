#include "models/evaluate/evaluate.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <unordered_set>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/host.h"
#include "models/data/loss.h"
#include "models/data/numbers.h"
#include "models/model/logits.h"

namespace tideline::train {
namespace {

constexpr std::size_t kOpenBatch = 64;

Error evaluate_error(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

// The model with its scores as its only output.
struct ScoringModel {
  std::string onnx;
  bool has_logits = false;  // what is answered is no probability, whatever it looks like
  bool is_sigmoid = false;
  bool is_regression = false;  // its output is any numbers, and no scores
};

// What a node reads, subgraphs inside it too.
void add_reads(const onnx::NodeProto& node, std::unordered_set<std::string>& names) {
  names.insert(node.input().begin(), node.input().end());
  for (const onnx::AttributeProto& attribute : node.attribute()) {
    for (const onnx::NodeProto& inner : attribute.g().node()) add_reads(inner, names);
    for (const onnx::ValueInfoProto& output : attribute.g().output()) names.insert(output.name());
  }
}

// The model with these tensors as its only outputs; the engine finds their types. Without the nodes that only others need: it
// would run them.
Result<onnx::ModelProto> with_outputs(const Model& model, std::span<const std::string> outputs) {
  TIDELINE_TRY(const std::string bytes, model.onnx_bytes());
  onnx::ModelProto proto;
  if (!proto.ParseFromString(bytes)) return Error{ErrorCode::kInternal, "the checked form of the model does not parse"};
  proto.mutable_graph()->clear_output();
  std::unordered_set<std::string> needed(outputs.begin(), outputs.end());
  for (const std::string& output : outputs) proto.mutable_graph()->add_output()->set_name(output);
  // In topological order.
  auto* const nodes = proto.mutable_graph()->mutable_node();
  std::vector<onnx::NodeProto> kept;
  for (int k = nodes->size(); k-- > 0;) {
    onnx::NodeProto& node = *nodes->Mutable(k);
    if (std::none_of(node.output().begin(), node.output().end(), [&](const std::string& name) { return needed.contains(name); }))
      continue;
    add_reads(node, needed);
    kept.emplace_back().Swap(&node);
  }
  nodes->Clear();
  for (auto node = kept.rbegin(); node != kept.rend(); ++node) nodes->Add()->Swap(&*node);
  return proto;
}

Result<ScoringModel> scoring_model(const Model& model) {
  const Graph& graph = model.graph();
  if (graph.outputs.empty()) return evaluate_error("the model has no output");
  const Logits logits = find_logits(graph, graph.outputs.front());
  TIDELINE_TRY(const onnx::ModelProto proto, with_outputs(model, {&graph.tensor(logits.tensor).spec.name, 1}));
  return ScoringModel{
      .onnx = proto.SerializeAsString(), .has_logits = logits.made_answer != kNoOp, .is_sigmoid = logits.is_sigmoid};
}

struct Shape {
  std::size_t batch = 0;
  bool is_batch_open = false;
  std::vector<std::int64_t> sample;
  DType dtype = DType::kFloat32;
};

Result<Shape> shape_of(const Session& session, const DataSet& data) {
  if (session.inputs().size() != 1)
    return evaluate_error(fmt::format("the model has {} inputs; one is evaluated", session.inputs().size()));
  const TensorSpec& input = session.inputs().front();
  const bool is_known_type = input.dtype == DType::kFloat32 || input.dtype == DType::kFloat16 || input.dtype == DType::kFloat64 ||
                             input.dtype == DType::kUint8;
  if (!is_known_type || !has_rank(input.shape) || input.shape.size() < 2 || input.shape.front() == 0)
    return evaluate_error(fmt::format("the model's input '{}' is {}; samples of float32, float16, float64 or uint8 are expected",
                                      printable(input.name), describe(input)));
  Shape shape{.batch = input.shape.front() > 0 ? static_cast<std::size_t>(input.shape.front()) : kOpenBatch,
              .is_batch_open = input.shape.front() < 0,
              .sample = {input.shape.begin() + 1, input.shape.end()},
              .dtype = input.dtype};
  // What the file leaves open the samples say.
  const std::vector<std::int64_t>& stored = data.samples.spec.shape;
  for (std::size_t i = 0; i < shape.sample.size(); ++i) {
    if (shape.sample[i] >= 0) continue;
    if (stored.size() != input.shape.size())
      return evaluate_error(
          fmt::format("the model's input '{}' is {}, and the samples are {}: give its size with `shapes` in "
                      "model.yaml",
                      printable(input.name), describe(input), describe(data.samples.spec)));
    shape.sample[i] = stored[i + 1];
  }
  return shape;
}

// `rows` from `first` on, as many as the model takes. A batch that the file fixes is filled up with its last sample.
Result<Tensor> batch_for(const Shape& shape, const DataSet& data, std::span<const std::uint32_t> rows,
                         const EvaluateOptions& options) {
  std::vector<std::uint32_t> of_batch(shape.batch);
  for (std::size_t k = 0; k < of_batch.size(); ++k) of_batch[k] = rows[std::min(k, rows.size() - 1)];
  // A model that takes bytes normalises them itself.
  const SampleForm form = shape.dtype == DType::kUint8
                              ? SampleForm{.shape = shape.sample, .mean = 0, .std = 1.0F / 255}
                              : SampleForm{.shape = shape.sample, .mean = options.mean, .std = options.std};
  TIDELINE_TRY(Tensor samples, make_batch(data, of_batch, form));
  return from_float32(std::move(samples), shape.dtype);
}

// What a model says of some samples: a row of scores each, or a class each.
struct Answers {
  std::size_t classes = 0;  // 0: `chosen` has the classes
  Tensor scores;            // float32 [samples, classes]
  bool are_exact = true;    // false: whole numbers, whose scale is not known
  std::vector<std::int64_t> chosen;
};

bool is_whole(DType dtype) {
  return dtype == DType::kUint8 || dtype == DType::kInt8 || dtype == DType::kUint16 || dtype == DType::kInt16 ||
         dtype == DType::kUint32 || dtype == DType::kInt32 || dtype == DType::kUint64 || dtype == DType::kInt64;
}

// Dimensions of size 1 say nothing, wherever they are. `ran`: samples of the run, the first `count` of which count.
Result<Answers> read_answers(const TensorSpec& spec, std::span<const std::byte> bytes, std::size_t ran, std::size_t count,
                             bool is_sigmoid) {
  std::size_t elements = 1;
  std::vector<std::int64_t> dims;
  for (const std::int64_t dim : spec.shape) {
    elements *= static_cast<std::size_t>(std::max<std::int64_t>(dim, 0));
    if (dim != 1) dims.push_back(dim);
  }
  if (ran > 1 && !dims.empty() && dims.front() == static_cast<std::int64_t>(ran)) dims.erase(dims.begin());
  const auto wrong = [&](std::string_view why) {
    return evaluate_error(fmt::format("the model returns {} for {} samples; one row of classes for each sample is expected{}",
                                      describe(spec), ran, why));
  };
  if (spec.shape.empty() || elements == 0 || dims.size() > 1 || elements % ran != 0 || (dims.empty() && elements != ran))
    return wrong("");
  Answers answers{.classes = elements / ran};
  if (dims.size() == 1 && static_cast<std::size_t>(dims.front()) != answers.classes) return wrong("");
  auto numbers = to_float32({&spec, bytes});
  if (!numbers) return wrong("");
  const auto* const from = reinterpret_cast<const float*>(numbers->data.data());
  answers.are_exact = !is_whole(spec.dtype);
  if (answers.classes == 1 && !answers.are_exact) {
    answers.classes = 0;
    for (std::size_t i = 0; i < count; ++i) answers.chosen.push_back(std::llround(from[i]));
    return answers;
  }
  if (answers.classes == 1 && !is_sigmoid) return wrong(", or one number that went through a Sigmoid");
  // One probability stands for two classes: the score of the other one is 0.
  const bool is_pair = answers.classes == 1;
  if (is_pair) answers.classes = 2;
  Tensor scores{TensorSpec{"", DType::kFloat32, {static_cast<std::int64_t>(count), static_cast<std::int64_t>(answers.classes)}},
                Buffer(count * answers.classes * sizeof(float))};
  auto* const to = reinterpret_cast<float*>(scores.data.data());
  for (std::size_t i = 0; i < count * answers.classes; ++i) to[i] = !is_pair ? from[i] : i % 2 == 0 ? 0 : from[i / 2];
  answers.scores = std::move(scores);
  return answers;
}

// The same of a regression, as rows of `scores`.
Result<Answers> read_values(const TensorSpec& spec, std::span<const std::byte> bytes, std::size_t ran, std::size_t count) {
  TIDELINE_TRY(Tensor numbers, to_float32({&spec, bytes}));
  const std::size_t width = numbers.data.size() / sizeof(float) / ran;
  if (width == 0 || (ran > 1 && (spec.shape.empty() || spec.shape.front() != static_cast<std::int64_t>(ran))))
    return evaluate_error(fmt::format("the model returns {} for {} samples; a row for each is expected", describe(spec), ran));
  numbers.spec.shape = {static_cast<std::int64_t>(count), static_cast<std::int64_t>(width)};
  numbers.data = Buffer::copy_of(numbers.data.span().first(count * width * sizeof(float)));
  return Answers{.classes = width, .scores = std::move(numbers)};
}

// Samples whose scores are no numbers.
std::size_t without_numbers(const Answers& answers) {
  if (answers.classes == 0) return 0;
  const std::span scores(reinterpret_cast<const float*>(answers.scores.data.data()), answers.scores.data.size() / sizeof(float));
  std::size_t count = 0;
  for (std::size_t first = 0; first < scores.size(); first += answers.classes) {
    const auto row = scores.subspan(first, answers.classes);
    if (std::any_of(row.begin(), row.end(), [](float score) { return std::isnan(score); })) ++count;
  }
  return count;
}

// Of `count` samples from `first` on in the order that they are run.
using UseAnswers = std::function<Status(std::size_t first, std::size_t count, const Answers& answers)>;

class Runner {
 public:
  Runner(const DataSet& data, std::span<const std::uint32_t> rows, const EvaluateOptions& options, const EvaluateControl& control)
      : data_(data), rows_(rows), options_(options), control_(control) {}

  // Whether what it answers are logits.
  Result<bool> run(Engine& engine, const Result<ScoringModel>& made, const UseAnswers& use) {
    if (!made) return made.error();
    const ScoringModel& scoring = *made;
    is_sigmoid_ = scoring.is_sigmoid;
    is_regression_ = scoring.is_regression;
    TIDELINE_TRY(const auto session, engine.load_onnx(scoring.onnx, {}));
    TIDELINE_TRY(Shape shape, shape_of(*session, data_));
    // The noise block clips whatever it is given as one request.
    if (shape.is_batch_open && scoring.onnx.find(kNoiseOpType) != std::string::npos) shape.batch = 1;
    sample_shape_ = shape.sample;
    std::size_t without_answer = 0;
    for (std::size_t first = 0; first < rows_.size(); first += shape.batch) {
      if (control_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      std::size_t count = std::min(shape.batch, rows_.size() - first);
      auto answers = run_batch(*session, shape, first, count);
      // Some files leave the batch open at their input and fix it further on.
      if (!answers && first == 0 && shape.is_batch_open && shape.batch > 1 && answers.error().code != ErrorCode::kCancelled) {
        shape.batch = count = 1;
        answers = run_batch(*session, shape, first, count);
        if (answers && control_.note)
          control_.note(fmt::format("the model takes one sample at a time and not {}, although its batch dimension is dynamic",
                                    kOpenBatch));
      }
      if (!answers) return std::move(answers).error();
      without_answer += without_numbers(*answers);
      TIDELINE_CHECK_OK(use(first, count, *answers));
      if (control_.progress) control_.progress(first + count, rows_.size());
    }
    if (without_answer > 0 && control_.note)
      control_.note(fmt::format("the model returns NaN for {} of {} samples: check these samples, and how they are normalised",
                                without_answer, rows_.size()));
    return scoring.has_logits;
  }
  // After run().
  const std::vector<std::int64_t>& sample_shape() const { return sample_shape_; }

 private:
  Result<Answers> run_batch(Session& session, const Shape& shape, std::size_t first, std::size_t count) const {
    TIDELINE_TRY(const Tensor batch, batch_for(shape, data_, rows_.subspan(first, count), options_));
    RunOutput output;
    const TensorView input = view(batch);
    TIDELINE_CHECK_OK(session.run({&input, 1}, {&output, 1}, {.cancel = &control_.cancel}));
    if (is_regression_) return read_values(output.spec, output.bytes, shape.batch, count);
    return read_answers(output.spec, output.bytes, shape.batch, count, is_sigmoid_);
  }

  const DataSet& data_;
  const std::span<const std::uint32_t> rows_;
  const EvaluateOptions& options_;
  const EvaluateControl& control_;
  bool is_sigmoid_ = false;
  bool is_regression_ = false;
  std::vector<std::int64_t> sample_shape_;
};

// Whether each row is of numbers from 0 to 1 that add up to 1, as far as float16 says it.
bool are_probabilities(std::span<const float> scores, std::size_t classes) {
  constexpr double kRounding = 2e-3;
  for (std::size_t first = 0; first < scores.size(); first += classes) {
    double sum = 0;
    for (const float score : scores.subspan(first, classes)) {
      if (!(score >= 0)) return false;
      sum += score;
    }
    if (std::abs(sum - 1) > kRounding) return false;
  }
  return true;
}

// Of a probability that was rounded to 0 too.
double log_of(float probability) { return std::log(std::max(probability, std::numeric_limits<float>::min())); }

std::span<const float> scores_of(const Answers& answers) {
  return {reinterpret_cast<const float*>(answers.scores.data.data()), answers.scores.data.size() / sizeof(float)};
}

class Judge {
 public:
  explicit Judge(const DataSet& data) : data_(data) {}

  Status add(std::size_t first, std::size_t count, const Answers& answers) {
    const std::span<const std::int32_t> labels(data_.labels.data() + first, count);
    if (answers.classes == 0) return add_chosen(labels, answers.chosen);
    TIDELINE_TRY(const Loss loss, cross_entropy(view(answers.scores), labels));
    const std::span<const float> scores = scores_of(answers);
    has_scores_ = has_scores_ && answers.are_exact;
    of_logits_ += loss.mean * static_cast<double>(count);
    grow(answers.classes);
    for (std::size_t k = 0; k < count; ++k) {
      const auto row = scores.subspan(k * answers.classes, answers.classes);
      const auto label = static_cast<std::size_t>(labels[k]);
      of_probabilities_ -= log_of(row[label]);
      ++confusion_[label][static_cast<std::size_t>(std::max_element(row.begin(), row.end()) - row.begin())];
    }
    are_probabilities_ = are_probabilities_ && are_probabilities(scores, answers.classes);
    return {};
  }

  Evaluation result(bool has_logits) {
    Evaluation result{.samples = data_.size(), .confusion = std::move(confusion_)};
    for (std::size_t i = 0; i < result.confusion.size(); ++i) result.correct += result.confusion[i][i];
    const double sum = are_probabilities_ && !has_logits ? of_probabilities_ : of_logits_;
    if (has_scores_) result.loss = sum / static_cast<double>(data_.size());
    return result;
  }

 private:
  Status add_chosen(std::span<const std::int32_t> labels, std::span<const std::int64_t> chosen) {
    has_scores_ = false;
    for (std::size_t k = 0; k < labels.size(); ++k) {
      if (chosen[k] < 0 || static_cast<std::uint64_t>(chosen[k]) >= limits::kLabelsMax ||
          static_cast<std::size_t>(labels[k]) >= limits::kLabelsMax)
        return evaluate_error(
            fmt::format("the model returns {} for a sample of class {}; a class index is expected", chosen[k], labels[k]));
      grow(static_cast<std::size_t>(std::max<std::int64_t>(chosen[k], labels[k])) + 1);
      ++confusion_[static_cast<std::size_t>(labels[k])][static_cast<std::size_t>(chosen[k])];
    }
    return {};
  }
  void grow(std::size_t classes) {
    if (confusion_.size() >= classes) return;
    confusion_.resize(classes);
    for (auto& row : confusion_) row.resize(classes);
  }

  const DataSet& data_;
  std::vector<std::vector<std::uint64_t>> confusion_;
  bool has_scores_ = true;
  bool are_probabilities_ = true;
  // Which of them is the loss is known at the end.
  double of_logits_ = 0;
  double of_probabilities_ = 0;
};

}  // namespace

Result<Evaluation> evaluate(Engine& engine, const Model& model, const DataSet& data, const EvaluateOptions& options,
                            const EvaluateControl& control) {
  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  Judge judge(data);
  const auto add = [&](std::size_t first, std::size_t count, const Answers& answers) { return judge.add(first, count, answers); };
  TIDELINE_TRY(const bool has_logits, Runner(data, rows, options, control).run(engine, scoring_model(model), add));
  return judge.result(has_logits);
}

Result<std::vector<float>> answers(Engine& engine, const Model& model, const DataSet& data, std::span<const std::uint32_t> rows,
                                   const EvaluateOptions& options, const EvaluateControl& control) {
  std::vector<float> all;
  std::size_t classes = 0;
  const auto add = [&](std::size_t, std::size_t, const Answers& answers) -> Status {
    if (answers.classes == 0 || !answers.are_exact)
      return evaluate_error("the model returns classes without scores, so it cannot be trained");
    const std::span<const float> scores = scores_of(answers);
    classes = answers.classes;
    all.insert(all.end(), scores.begin(), scores.end());
    return {};
  };
  TIDELINE_TRY(const bool has_logits, Runner(data, rows, options, control).run(engine, scoring_model(model), add));
  if (!has_logits && classes > 0 && are_probabilities(all, classes))
    std::transform(all.begin(), all.end(), all.begin(),
                   [](float probability) { return static_cast<float>(log_of(probability)); });
  return all;
}

Result<Predictions> predict(Engine& engine, const Model& model, const DataSet& data, const EvaluateOptions& options,
                            const EvaluateControl& control) {
  const Graph& graph = model.graph();
  if (graph.outputs.empty()) return evaluate_error("the model has no output");
  TIDELINE_TRY(const onnx::ModelProto proto, with_outputs(model, {&graph.tensor(graph.outputs.front()).spec.name, 1}));
  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  Predictions all;
  const auto add = [&](std::size_t, std::size_t, const Answers& answers) -> Status {
    const std::span<const float> numbers = scores_of(answers);
    all.values.insert(all.values.end(), numbers.begin(), numbers.end());
    return {};
  };
  Runner runner(data, rows, options, control);
  TIDELINE_TRY([[maybe_unused]] const bool unused,
               runner.run(engine, ScoringModel{.onnx = proto.SerializeAsString(), .is_regression = true}, add));
  all.sample_shape = runner.sample_shape();
  return all;
}

Result<std::vector<float>> features(Engine& engine, const Model& model, const std::string& tensor, const DataSet& data,
                                    const EvaluateOptions& options, const EvaluateControl& control) {
  const std::string flat = "tideline/features";
  const auto flattened = [&]() -> Result<ScoringModel> {
    TIDELINE_TRY(onnx::ModelProto proto, with_outputs(model, {&tensor, 1}));
    proto.mutable_graph()->mutable_output(0)->set_name(flat);
    onnx::NodeProto& node = *proto.mutable_graph()->add_node();
    node.set_op_type("Flatten");
    node.add_input(tensor);
    node.add_output(flat);
    return ScoringModel{.onnx = proto.SerializeAsString(), .has_logits = true};
  };
  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  std::vector<float> all;
  const auto add = [&](std::size_t, std::size_t, const Answers& answers) -> Status {
    const std::span<const float> numbers = scores_of(answers);
    all.insert(all.end(), numbers.begin(), numbers.end());
    return {};
  };
  TIDELINE_TRY([[maybe_unused]] const bool unused, Runner(data, rows, options, control).run(engine, flattened(), add));
  return all;
}

Result<std::vector<Millis>> run_times(Engine& engine, const Model& model, const std::vector<std::vector<std::string>>& outputs,
                                      const DataSet& data, const EvaluateOptions& options, const CancelToken& cancel) {
  constexpr std::size_t kRunsMin = 9;
  std::vector<std::unique_ptr<Session>> sessions;
  for (const std::vector<std::string>& names : outputs) {
    TIDELINE_TRY(const onnx::ModelProto proto, with_outputs(model, names));
    TIDELINE_TRY(auto session, engine.load_onnx(proto.SerializeAsString(), {}));
    sessions.push_back(std::move(session));
  }
  TIDELINE_TRY(Shape shape, shape_of(*sessions.front(), data));
  if (shape.is_batch_open) shape.batch = 1;
  const std::vector<std::uint32_t> rows{0};
  TIDELINE_TRY(const Tensor batch, batch_for(shape, data, rows, options));
  const TensorView input = view(batch);
  std::vector<std::vector<Millis>> times(sessions.size());
  // With one thread a run is all on this one, and its processor's time does not grow while other programs run.
  const auto now = [is_alone = engine.threads() == 1] {
    return is_alone ? thread_cpu_time() : Nanos(std::chrono::steady_clock::now().time_since_epoch());
  };
  const SteadyTime end = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  for (std::size_t run = 0; run <= kRunsMin || std::chrono::steady_clock::now() < end; ++run) {
    for (std::size_t k = 0; k < sessions.size(); ++k) {
      std::vector<RunOutput> made(outputs[k].size());
      const Nanos start = now();
      TIDELINE_CHECK_OK(sessions[k]->run({&input, 1}, made, {.cancel = &cancel}));
      // The first one warms up.
      if (run > 0) times[k].push_back(now() - start);
    }
  }
  std::vector<Millis> medians;
  for (std::vector<Millis>& of_set : times) {
    const auto middle = of_set.begin() + static_cast<std::ptrdiff_t>(of_set.size() / 2);
    std::nth_element(of_set.begin(), middle, of_set.end());
    medians.push_back(*middle);
  }
  return medians;
}

}  // namespace tideline::train
