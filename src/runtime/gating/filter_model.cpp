#include "runtime/gating/filter_model.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/hub/resolve.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/model/exit_rule.h"
#include "models/output/floats.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

bool makes_boxes(const std::vector<OutputStep>& steps) {
  if (steps.empty()) return false;
  const OutputKind last = steps.back().kind;
  return last == OutputKind::kBoxes || last == OutputKind::kNms || last == OutputKind::kTextBoxes;
}

// The small model's input has sizes of its own; the rest is as the large one has it.
Result<InputSection> section_for(const std::string& file, InputSection section) {
  TIDELINE_TRY(const Model model, read_model(file, {}));
  const Graph& graph = model.graph();
  section.tensor.clear();
  section.follow.reset();
  const std::vector<std::int64_t>& shape = graph.tensor(graph.inputs.at(0)).spec.shape;
  if (graph.inputs.size() != 1 || shape.size() != 4)
    return Error{ErrorCode::kInvalidArgument, "a filter model must have one input, an image with four dimensions"};
  const std::size_t height = section.layout == ImageLayout::kNchw ? 2 : 1;
  if (shape[height] > 0 && shape[height + 1] > 0) {
    section.height = static_cast<std::uint32_t>(std::min<std::int64_t>(shape[height], UINT32_MAX));
    section.width = static_cast<std::uint32_t>(std::min<std::int64_t>(shape[height + 1], UINT32_MAX));
  }
  return section;
}

Result<LoadedModel> load_small(const LoadedModel& large, const ModelGate& gate) {
  // Not in configure(), which nodes also call on the files that their clients send.
  TIDELINE_TRY(const hub::ResolvedModel filter, hub::resolve_model(gate.file, {}));
  const ModelArguments arguments{.model = filter.file,
                                 .config = gate.config.empty() ? input_config_beside(filter.file) : gate.config,
                                 .needs_sample = false,
                                 .needs_labels = false};
  TIDELINE_TRY(Configured configured, configure(arguments));
  if (!configured.section) {
    TIDELINE_TRY(configured.section, section_for(filter.file, *large.chain.input));
  }
  // Its scores are read, whatever an answer of its own would be.
  if (configured.output) configured.output->steps.clear();
  configured.gates.clear();
  return load_configured(std::move(configured), arguments, {});
}

// All but the form of the filter's own scores.
FilterRule rule_for(const LoadedModel& large, const ModelGate& gate) {
  const Chain& chain = large.chain;
  FilterRule rule{
      .no = gate.no, .yes = gate.yes, .looked_for = gate.looked_for, .check = gate.check, .steps = chain.output_steps};
  if (makes_boxes(rule.steps)) {
    rule.replaced = chain.cuts.back().tensors.at(0);
    rule.replaced.shape = {0, rule.replaced.shape.back()};
  } else if (const auto form = class_scores_of(large)) {
    rule.main = {form->is_probability, form->is_single};
    rule.replaced = chain.cuts[chain.output_cut()].tensors[0];
  }
  return rule;
}

}  // namespace

Result<FilterModel> FilterModel::load(const LoadedModel& large, const ModelGate& gate) {
  const auto refused = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("the gate `filter {}`: {}", printable(gate.name), why)};
  };
  auto loaded = load_small(large, gate);
  if (!loaded) return with_context(loaded.error(), fmt::format("the gate `filter {}`", printable(gate.name)));
  auto small = std::make_unique<LoadedModel>(std::move(*loaded));
  if (!picture_tensor(small->chain) || small->chain.input->batch != 1) return refused("its input must be a single image");
  const auto scores = class_scores_of(*small);
  if (!scores) return refused("its model must output class scores");
  const std::size_t classes = scores->numbers.size();
  if (classes == 1 ? gate.looked_for != 1 : gate.looked_for >= classes)
    return refused(fmt::format("class {} is out of range for a model with {} class scores", gate.looked_for, classes));
  if (makes_boxes(large.chain.output_steps)) {
    if (gate.yes) return refused("a filter cannot produce boxes, so a detector's filter takes `no` but not `yes`");
  } else {
    const auto wanted = class_scores_of(large);
    if (!wanted)
      return refused("a filter needs a classifier or a detector, but the main model outputs neither classes nor boxes");
    if (wanted->numbers.size() != classes)
      return refused(fmt::format("its result replaces that of the main model, which has {} classes, but it has {}",
                                 wanted->numbers.size(), classes));
  }
  TIDELINE_TRY(Unsplit run, Unsplit::load(*small));
  return FilterModel(large, gate, std::move(small), std::move(run));
}

Result<ClassScores> FilterModel::scores_of(std::span<const std::byte> picture, const CancelToken& cancel) {
  const std::size_t at = *picture_tensor(small_->chain);
  std::vector<Tensor> inputs(1);
  inputs[0].spec = {small_->chain.cuts[0].tensors[at].name, DType::kUint8, {static_cast<std::int64_t>(picture.size())}};
  inputs[0].data = Buffer::copy_of(picture);
  TIDELINE_TRY(const std::vector<Tensor> made, run_.run_ops(inputs, cancel));
  TIDELINE_TRY(const Floats floats, Floats::of(view(made.at(0))));
  ClassScores scores = *class_scores_of(*small_);
  if (floats.values().size() != scores.numbers.size())
    return Error{ErrorCode::kInvalidArgument, "the filter model's number of classes changed"};
  scores.numbers.assign(floats.values().begin(), floats.values().end());
  return scores;
}

double probability_of(const ClassScores& scores, std::uint32_t index) {
  const double number = scores.numbers[scores.numbers.size() == 1 ? 0 : index];
  if (scores.is_probability) return number;
  return scores.is_single ? 1 / (1 + std::exp(-number)) : probabilities_of(scores.numbers)[index];
}

Result<std::optional<std::vector<Tensor>>> FilterModel::answer(std::span<const std::byte> picture, const CancelToken& cancel) {
  TIDELINE_TRY(const ClassScores scores, scores_of(picture, cancel));
  TIDELINE_TRY(auto result, filter_result(rule(), scores.numbers));
  for (std::size_t i = 0; result && i < result->size(); ++i) (*result)[i].spec.name = large_.chain.cuts.back().tensors[i].name;
  return result;
}

FilterRule FilterModel::rule() const {
  FilterRule rule = rule_for(large_, gate_);
  if (const auto form = class_scores_of(*small_)) rule.filter = {form->is_probability, form->is_single};
  return rule;
}

Result<std::optional<std::vector<Tensor>>> filter_result(const FilterRule& rule, std::span<const float> values) {
  const TensorSpec& spec = rule.replaced;
  TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
  if ((spec.dtype != DType::kFloat32 && spec.dtype != DType::kFloat16) ||
      (values.size() != 1 && rule.looked_for >= values.size()) ||
      bytes != (makes_boxes(rule.steps) ? 0 : values.size() * element_bytes(spec.dtype)))
    return Error{ErrorCode::kInvalidArgument, "the scores of a filter model do not match the main model"};
  const ClassScores scores{{values.begin(), values.end()}, rule.filter.is_probability, rule.filter.is_single};
  const double found = probability_of(scores, rule.looked_for);
  // NaN is never confident.
  if (!(rule.no && found <= *rule.no) && !(rule.yes && found >= *rule.yes)) return std::optional<std::vector<Tensor>>();
  std::vector<Tensor> answer;
  Tensor& made = answer.emplace_back(Tensor{spec, Buffer(bytes)});
  if (makes_boxes(rule.steps)) return std::optional(std::move(answer));
  const FilterRule::Form& wanted = rule.main;
  std::vector<double> numbers(scores.numbers.begin(), scores.numbers.end());
  if (wanted.is_probability != scores.is_probability) {
    for (std::uint32_t i = 0; i < numbers.size(); ++i) {
      const double probability = std::max(1e-30, probability_of(scores, numbers.size() == 1 ? 1 : i));
      numbers[i] = wanted.is_probability ? probability
                   : wanted.is_single    ? std::log(probability / std::max(1e-30, 1 - probability))
                                         : std::log(probability);
    }
  }
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    const auto number = static_cast<float>(numbers[i]);
    const std::uint16_t half = float16_from_float(number);
    if (spec.dtype == DType::kFloat16)
      std::memcpy(made.data.data() + i * sizeof(half), &half, sizeof(half));
    else
      std::memcpy(made.data.data() + i * sizeof(number), &number, sizeof(number));
  }
  for (const OutputStep& step : rule.steps) {
    std::vector<TensorView> views;
    for (const Tensor& tensor : answer) views.push_back(view(tensor));
    TIDELINE_TRY(std::vector<Tensor> next, run_output_step(step, views));
    answer = std::move(next);
  }
  return std::optional(std::move(answer));
}

bool finds(const LoadedModel& loaded, const ModelGate& gate, const std::vector<Tensor>& answer) {
  return finds(rule_for(loaded, gate), answer);
}

bool finds(const FilterRule& rule, const std::vector<Tensor>& answer) {
  if (answer.empty()) return false;
  const std::vector<OutputStep>& steps = rule.steps;
  if (makes_boxes(steps)) return !answer[0].data.empty();
  const auto numbers = Floats::of_numbers(view(answer.back()));
  if (!numbers || numbers->values().empty()) return false;
  const std::span<const float> values = numbers->values();
  // Classes in words: the first of the best ones.
  if (is_whole(answer.back().spec.dtype)) return values[0] == static_cast<float>(rule.looked_for);
  if (values.size() > 1) return std::max_element(values.begin(), values.end()) - values.begin() == rule.looked_for;
  const bool is_probability = rule.main.is_probability || (!steps.empty() && steps.back().kind == OutputKind::kSigmoid);
  return values[0] >= (is_probability ? 0.5F : 0.0F);
}

}  // namespace tideline
