#include "train/tune/objective.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/data/distil.h"
#include "models/model/logits.h"
#include "models/model/model.h"
#include "train/tune/squared_error.h"

namespace tideline::train {
namespace {

// Of the teacher's targets. Samples beyond it go through the teacher in every epoch.
constexpr Bytes kTargetBytesMax = Bytes{1} << 30;
constexpr double kTemperature = 2;

struct ModelOutput {
  std::string name, logits;
  bool is_choice = false;  // a Softmax, ArgMax or the like shows that the logits are scores of classes
  bool is_sigmoid = false;
};

Result<std::vector<ModelOutput>> outputs_of(std::string_view onnx, std::string_view name) {
  TIDELINE_TRY(const Model model, Model::parse(onnx, name, ""));
  const Graph& graph = model.graph();
  std::vector<ModelOutput> outputs;
  for (const TensorId id : graph.outputs) {
    const Logits logits = find_logits(graph, id);
    const bool is_choice = logits.made_answer != kNoOp && graph.op(logits.made_answer).type != "QuantizeLinear";
    outputs.push_back({graph.tensor(id).spec.name, graph.tensor(logits.tensor).spec.name, is_choice, logits.is_sigmoid});
  }
  return outputs;
}

// Appends the name if it is new.
std::size_t place_in(std::vector<std::string>& names, const std::string& name) {
  const auto place = static_cast<std::size_t>(std::ranges::find(names, name) - names.begin());
  if (place == names.size()) names.push_back(name);
  return place;
}

// 0 unless the tensor is one row of scores.
std::int64_t classes_in(const TensorSpec& spec) {
  const auto is_long = [](std::int64_t dim) { return dim != 1; };
  const bool is_row = spec.dtype == DType::kFloat32 && spec.shape.size() >= 2 && spec.shape.front() == 1 &&
                      std::ranges::count_if(spec.shape, is_long) == 1;
  return is_row ? *std::ranges::find_if(spec.shape, is_long) : 0;
}

}  // namespace

void Objective::add(Kind kind, double weight, const std::string& tensor, const std::string& target) {
  if (weight > 0) terms_.push_back({kind, weight, place_in(tensors_, tensor), target.empty() ? 0 : place_in(targets_, target)});
}

// One term for each output, so that exits and further heads keep working too.
Status Objective::add_task(Engine& engine, const compression::FitRequest& request, const Control& control) {
  TIDELINE_TRY(const std::vector<ModelOutput> outputs, outputs_of(request.student, "the compressed model"));
  std::vector<ModelOutput> taught;
  if (!request.teacher.empty()) {
    TIDELINE_TRY(taught, outputs_of(request.teacher, "teacher"));
  }
  // Files often leave the shapes of their outputs open: one run tells them.
  std::vector<std::string> probed;
  for (const ModelOutput& output : outputs)
    for (const std::string& name : {output.name, output.logits}) place_in(probed, name);
  TIDELINE_TRY(const onnx::ModelProto student, compression::parse_onnx(request.student));
  TIDELINE_TRY(compression::Observer observer, compression::Observer::load(engine, student, probed));
  TIDELINE_TRY(const std::vector<Tensor> seen, observer.run(samples_.front(), control));

  std::int64_t labelled_classes = 0;
  for (const ModelOutput& output : outputs) {
    const TensorSpec& logits = seen[place_in(probed, output.logits)].spec;
    const std::int64_t classes = output.is_sigmoid ? 0 : classes_in(logits);
    if (labelled_classes == 0 && samples_.front().label != compression::kNoLabel) labelled_classes = classes;
    if (classes > 0 && classes == labelled_classes) {
      add(Kind::kLabels, request.task_weight, output.logits);
      continue;
    }
    const auto teacher = std::ranges::find(taught, output.name, &ModelOutput::name);
    if (teacher == taught.end())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("output '{}' has neither labels nor a teacher's output of its name", printable(output.name))};
    if (classes > 0 && output.is_choice)
      add(Kind::kDistillation, request.task_weight, output.logits, teacher->logits);
    else if (seen[place_in(probed, output.name)].spec.dtype == DType::kFloat32)
      add(Kind::kMatch, request.task_weight, output.name, output.name);
    else if (logits.dtype == DType::kFloat32)
      add(Kind::kMatch, request.task_weight, output.logits, teacher->logits);
  }
  return {};
}

Result<Objective> Objective::make(Engine& engine, const compression::FitRequest& request, const Control& control) {
  Objective objective(request);
  if (request.task_weight > 0) TIDELINE_CHECK_OK(objective.add_task(engine, request, control));
  for (const compression::MatchedTensor& matched : request.matched)
    objective.add(Kind::kMatch, matched.weight, matched.tensor, matched.tensor);
  if (request.rate) objective.add(Kind::kRate, request.rate->weight, request.rate->tensor);
  if (objective.terms_.empty()) return Error{ErrorCode::kInvalidArgument, "the loss has no term with a weight above 0"};
  if (objective.targets_.empty()) return objective;
  if (request.teacher.empty()) return Error{ErrorCode::kInvalidArgument, "matched tensors need a teacher"};
  TIDELINE_TRY(Teacher teacher, Teacher::load(engine, request.teacher, objective.targets_, request.samples,
                                              request.epochs > 1 ? kTargetBytesMax : 0));
  objective.teacher_.emplace(std::move(teacher));
  return objective;
}

Result<Loss> Objective::loss_of(const Term& term, const Tensor& value, std::span<const std::int32_t> labels,
                                const Teacher::Targets& targets) {
  if (term.kind == Kind::kLabels) return cross_entropy(view(value), labels);
  if (term.kind == Kind::kRate) return rate_.bits(value);
  const std::vector<float>& target = targets[term.target];
  if (term.kind == Kind::kMatch) return relative_squared_error(view(value), target);
  if (target.empty() || target.size() * sizeof(float) != value.data.size())
    return Error{ErrorCode::kInvalidArgument, "the teacher has another number of classes than the student"};
  const std::vector<float> probabilities = softmax_rows(target, target.size() / labels.size(), kTemperature);
  return distillation_loss(view(value), std::vector<std::int32_t>(labels.size(), 0),
                           {.probabilities = probabilities, .hard = 0, .soft = 1, .temperature = kTemperature});
}

Result<Objective::Value> Objective::evaluate(const std::vector<Tensor>& values, std::span<const std::uint32_t> rows, double share,
                                             const Control& control) {
  Teacher::Targets targets;
  if (teacher_) {
    TIDELINE_TRY(targets, teacher_->targets(rows, control));
  }
  std::vector<std::int32_t> labels;
  for (const std::uint32_t row : rows) labels.push_back(samples_[row].label);
  Value sum;
  for (const Tensor& value : values) {
    sum.gradients.push_back({value.spec, Buffer(value.data.size())});
    std::ranges::fill(sum.gradients.back().data.span(), std::byte{0});
  }
  for (const Term& term : terms_) {
    TIDELINE_TRY(const Loss loss, loss_of(term, values[term.tensor], labels, targets));
    const auto weight = static_cast<float>(share * term.weight);
    sum.loss += weight * loss.mean;
    auto* gradient = reinterpret_cast<float*>(sum.gradients[term.tensor].data.data());
    for (const float number : compression::floats_of(loss.gradient)) *gradient++ += weight * number;
  }
  return sum;
}

}  // namespace tideline::train
