#include "runtime/multiview/group_reference.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include "models/model/segment.h"

namespace tideline {
namespace {

// What rounding makes of a probability where the engine fuses the whole's ops differently, and of a measure of many of them.
constexpr double kRounding = 1e-4;

// Whether the exit may answer, and whether it may stay silent: both where rounding decides.
struct Choice {
  bool may_leave = false;
  bool may_stay = true;
};
Choice choice_of(const std::optional<ExitRule>& rule, const std::vector<double>& probabilities) {
  if (!rule) return {};
  double threshold = rule->threshold;
  for (const ExitRule::OfClass& one : rule->classes)
    if (one.index == best_class(probabilities)) threshold = one.threshold;
  const double measured = measure_of(rule->measure, probabilities);
  const double room = rule->measure == ExitMeasure::kEntropy ? threshold - measured : measured - threshold;
  return {.may_leave = room >= -kRounding, .may_stay = room <= kRounding};
}

}  // namespace

Result<GroupReference> GroupReference::load(const GroupModel& model) {
  GroupReference reference(model);
  for (const LoadedModel& device : model.devices) {
    std::unique_ptr<Session> steps;
    if (picture_tensor(device.chain)) {
      TIDELINE_TRY(const Segment segment, extract_segment(device.model, device.chain, 0, kInputSteps - 1));
      TIDELINE_TRY(steps, device.engine->load(segment.bytes, {}));
    }
    reference.prepare_.push_back(std::move(steps));
  }
  TIDELINE_TRY(reference.whole_, model.engine->load_onnx(model.parts.whole, {}));
  return reference;
}

Result<std::vector<std::vector<double>>> GroupReference::run(const Moment& pictures, const std::vector<float>& present,
                                                             const CancelToken& cancel) {
  std::vector<RunOutput> prepared(pictures.size());
  std::vector<TensorView> inputs{{&model_->parts.present, std::as_bytes(std::span(present))}};
  // What a missing device has seen counts for nothing.
  std::vector<std::vector<std::byte>> blank;
  blank.reserve(pictures.size());
  for (std::size_t i = 0; i < pictures.size(); ++i) {
    const TensorSpec& picture = model_->parts.devices[i].picture;
    if (present[i] == 0) {
      blank.emplace_back(byte_size(picture.dtype, picture.shape).value());
      inputs.push_back({&picture, blank.back()});
    } else if (prepare_[i]) {
      const std::vector<TensorView> file{view(pictures[i])};
      TIDELINE_CHECK_OK(prepare_[i]->run(file, std::span(&prepared[i], 1), {.deadline = {}, .cancel = &cancel}));
      inputs.push_back({&picture, prepared[i].bytes});
    } else {
      inputs.push_back(view(pictures[i]));
    }
  }
  std::vector<RunOutput> outputs(model_->exits.size());
  TIDELINE_CHECK_OK(whole_->run(inputs, outputs, {.deadline = {}, .cancel = &cancel}));
  std::vector<std::vector<double>> exits;
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    TIDELINE_TRY(std::vector<double> one, class_probabilities(model_->exits[i], {&outputs[i].spec, outputs[i].bytes}));
    exits.push_back(std::move(one));
  }
  return exits;
}

Result<GroupReference::Verdict> GroupReference::judge(const Moment& pictures, const GroupResult& answer,
                                                      const CancelToken& cancel) {
  TIDELINE_TRY(std::vector<std::vector<double>> expected, run(pictures, answer.present, cancel));
  // Between the scores and the features a device may have died.
  if (answer.heard != answer.present) {
    TIDELINE_TRY(const std::vector<std::vector<double>> first, run(pictures, answer.heard, cancel));
    expected.front() = first.front();
  }
  Verdict verdict{.is_right = expected[answer.exit].size() == answer.probabilities.size()};
  for (std::size_t exit = 0; exit < answer.exit; ++exit)
    verdict.is_right = verdict.is_right && choice_of(model_->exits[exit].rule, expected[exit]).may_stay;
  const bool must_answer = answer.exit + 1 == model_->exits.size() || !answer.behind_failure.empty();
  verdict.is_right =
      verdict.is_right && (must_answer || choice_of(model_->exits[answer.exit].rule, expected[answer.exit]).may_leave);
  for (std::size_t k = 0; verdict.is_right && k < answer.probabilities.size(); ++k) {
    const double difference = std::abs(expected[answer.exit][k] - answer.probabilities[k]);
    // std::max would drop a NaN.
    verdict.difference = std::isnan(difference) ? HUGE_VAL : std::max(verdict.difference, difference);
  }
  verdict.is_right = verdict.is_right && verdict.difference <= kRounding;
  return verdict;
}

}  // namespace tideline
