#include "models/compress/run/judge.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/codec/codec.h"
#include "core/platform/host.h"
#include "models/data/numbers.h"
#include "models/output/output_steps.h"

namespace tideline::compression {
namespace {

constexpr std::size_t kTimedRunsMin = 5;
constexpr std::size_t kTimedRunsMax = 201;
constexpr Millis kTimingBudget{1500};

std::vector<TensorView> views_of(const std::vector<Tensor>& tensors) {
  std::vector<TensorView> views;
  for (const Tensor& tensor : tensors) views.push_back(view(tensor));
  return views;
}

Result<bool> has_label(const Tensor& output, std::int32_t label) {
  TIDELINE_TRY(const Tensor numbers, train::to_float32(view(output)));
  const std::span<const float> scores = floats_of(numbers);
  if (scores.size() < 2 || std::ranges::find(output.spec.shape, std::ssize(scores)) == output.spec.shape.end())
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("labels need a model with a row of class scores, but it returns {}; use --input", describe(output.spec))};
  if (label >= std::ssize(scores))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the data set has the label {}, but the model has {} classes", label, scores.size())};
  // Classes that the model's own label rules out are NaN.
  const auto rank = [](float score) { return std::isnan(score) ? -std::numeric_limits<float>::infinity() : score; };
  return std::ranges::max_element(scores, {}, rank) - scores.begin() == label && std::isfinite(scores[label]);
}

// How far one quantity varies, and how far its approximation is off.
struct Spread {
  double count = 0, mean = 0, squares = 0, errors = 0;

  // Welford's update.
  void add(double value, double approximation) {
    if (!std::isfinite(value) || !std::isfinite(approximation)) return;
    const double step = value - mean;
    mean += step / ++count;
    squares += step * (value - mean);
    errors += (approximation - value) * (approximation - value);
  }
  double loss() const { return squares > 0 ? std::sqrt(errors / squares) : 0; }
  // A quantity that hardly varies at all is a constant.
  bool has_offset() const {
    const double deviation = count > 1 ? std::sqrt(squares / count) : 0;
    return std::abs(mean) > 3 * deviation && deviation > 1e-5 * std::abs(mean);
  }
};

// The RMS error over the standard deviation: of all the part's numbers, or of the worst quantity with an offset of its own, such
// as a pressure beside a temperature. Any short axis may be that of the quantities.
double deviation_loss_of(const ResultPart& part, const std::vector<std::vector<Tensor>>& reference,
                         const std::vector<std::vector<Tensor>>& results) {
  constexpr std::size_t kQuantitiesMax = 128;
  constexpr double kValuesMin = 8;
  Spread all;
  std::vector<std::array<Spread, kQuantitiesMax>> by_axis;
  for (std::size_t i = 0; i < results.size(); ++i) {
    const TensorView wanted = view(reference[i][part.tensor]), found = view(results[i][part.tensor]);
    if (part.value) {
      all.add(value_in(*part.value, {&wanted, 1}), value_in(*part.value, {&found, 1}));
      continue;
    }
    const auto left = train::to_float32(wanted), right = train::to_float32(found);
    const auto& shape = wanted.spec->shape;
    if (!left || !right || shape != found.spec->shape) continue;
    by_axis.resize(std::max(by_axis.size(), shape.size()));
    const std::span<const float> values = floats_of(*left), approximations = floats_of(*right);
    for (std::size_t at = 0; at < values.size(); ++at) {
      all.add(values[at], approximations[at]);
      std::size_t rest = at;
      for (std::size_t axis = shape.size(); axis-- > 0;) {
        const auto length = static_cast<std::size_t>(shape[axis]);
        if (length > 1 && length <= kQuantitiesMax) by_axis[axis][rest % length].add(values[at], approximations[at]);
        rest /= length;
      }
    }
  }
  double worst = all.loss();
  for (const auto& quantities : by_axis)
    for (const Spread& one : quantities)
      if (one.count >= kValuesMin && one.has_offset()) worst = std::max(worst, one.loss());
  return worst;
}

Measure measure_of(ResultType type) {
  switch (type) {
    case ResultType::kClasses: return Measure::kTopClass;
    case ResultType::kBoxes: return Measure::kBoxes;
    case ResultType::kMasks: return Measure::kMasks;
    case ResultType::kEmbeddings: return Measure::kCosine;
    case ResultType::kText: return Measure::kText;
    case ResultType::kValues: break;
  }
  return Measure::kOutputs;
}

}  // namespace

std::string_view to_string(Measure measure) {
  switch (measure) {
    case Measure::kLabels: return "labels";
    case Measure::kTopClass: return "top_class";
    case Measure::kBoxes: return "boxes";
    case Measure::kMasks: return "masks";
    case Measure::kCosine: return "cosine";
    case Measure::kText: return "text";
    case Measure::kOutputs: break;
  }
  return "outputs";
}

Judge::Judge(const LoadedModel& loaded, Samples held_out) : loaded_(&loaded), held_out_(held_out) {
  for (const TensorSpec& spec : loaded.chain.cuts[loaded.chain.output_cut()].tensors) outputs_.push_back(spec.name);
}

Result<Judge> Judge::make(const LoadedModel& loaded, const onnx::ModelProto& original, Samples held_out, const Control& control) {
  Judge judge(loaded, held_out);
  Bytes unused = 0;
  TIDELINE_TRY(judge.reference_, judge.run(original, std::nullopt, unused, control));
  TIDELINE_CHECK_OK(judge.check_reference());
  return judge;
}

Status Judge::check_reference() {
  if (has_labels()) {
    TIDELINE_TRY(const PartVerdict original, judge_by_labels(reference_));
    original_accuracy_ = original.accuracy;
    return {};
  }
  for (const ResultPart& part : loaded_->result_parts) {
    const std::string name = printable(part.name);
    if (part.type == ResultType::kBoxes && agreement_of(part, reference_).is_empty())
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("the model detects nothing in the {} held-out inputs, so agreement cannot be measured: give inputs "
                      "that show its objects",
                      reference_.size())};
    const auto is_like_first = [&](const std::vector<Tensor>& result) {
      return says_the_same({part}, views_of(reference_.front()), views_of(result));
    };
    if (part.type != ResultType::kValues && std::ranges::all_of(reference_, is_like_first))
      warnings_.push_back(
          fmt::format("the model gives all held-out inputs the same {} in '{}', so agreement says little about "
                      "other inputs{}",
                      part.type == ResultType::kClasses ? "class" : to_string(part.type), name,
                      part.type == ResultType::kClasses ? ". If it predicts values, delete `output` from its model.yaml" : ""));
    if (part.is_assumed)
      warnings_.push_back(
          fmt::format("'{0}' is compared as numbers, because nothing tells its type. If it holds classes, masks, embeddings or "
                      "text, say so in model.yaml, as in results: [{{tensor: {0}, type: classes}}]",
                      name));
  }
  return {};
}

Result<Judge::Results> Judge::run(const onnx::ModelProto& model, const std::optional<CodedCut>& cut, Bytes& coded,
                                  const Control& control) const {
  std::vector<std::string> tensors = outputs_;
  Codec codec;
  if (cut) {
    tensors.push_back(cut->tensor);
    TIDELINE_TRY(codec, find_codec(cut->codec));
  }
  TIDELINE_TRY(Observer observer, Observer::load(*loaded_->engine, model, tensors));
  Results results;
  for (const Sample& sample : held_out_) {
    control.report({"Measuring accuracy", results.size(), held_out_.size()});
    TIDELINE_TRY(std::vector<Tensor> result, observer.run(sample, control));
    if (cut) {
      TIDELINE_TRY(const Buffer encoded, encode(codec, view(result.back())));
      coded += encoded.size();
      result.pop_back();
    }
    if (!has_labels())
      for (const OutputStep& step : loaded_->chain.output_steps) {
        TIDELINE_TRY(result, run_output_step(step, views_of(result)));
      }
    results.push_back(std::move(result));
  }
  return results;
}

Result<PartVerdict> Judge::judge_by_labels(const Results& results) const {
  double right = 0, lost = 0, gained = 0;
  for (std::size_t i = 0; i < results.size(); ++i) {
    TIDELINE_TRY(const bool was_right, has_label(reference_[i][0], held_out_[i].label));
    TIDELINE_TRY(const bool is_right, has_label(results[i][0], held_out_[i].label));
    right += is_right ? 1 : 0;
    if (is_right != was_right) ++(is_right ? gained : lost);
  }
  // Both versions see the same samples, so only those that change are uncertain; the two margins add as deviations do.
  const auto count = static_cast<double>(results.size());
  const double loss = (lost - gained) / count;
  const auto interval = [&](double width) {
    const double trials = count / (width * width);
    const EstimatedShare losses = estimate_share(lost / count, trials), gains = estimate_share(gained / count, trials);
    return std::pair(loss - std::hypot(losses.value - losses.low, gains.high - gains.value),
                     loss + std::hypot(losses.high - losses.value, gains.value - gains.low));
  };
  const auto [least, most] = interval(1);
  return PartVerdict{outputs_.front(), Measure::kLabels, right / count, least, most, 0, interval(kOneStandardError).second};
}

Agreement Judge::agreement_of(const ResultPart& part, const Results& results) const {
  Agreement agreement(part);
  for (std::size_t i = 0; i < results.size(); ++i) agreement.add(views_of(reference_[i]), views_of(results[i]));
  return agreement;
}

Result<Verdict> Judge::judge(const onnx::ModelProto& model, const std::optional<CodedCut>& cut, const Control& control) const {
  Bytes coded = 0;
  TIDELINE_TRY(const Results results, run(model, cut, coded, control));
  Verdict verdict;
  if (has_labels()) {
    TIDELINE_TRY(verdict.parts.emplace_back(), judge_by_labels(results));
  } else {
    for (const ResultPart& part : loaded_->result_parts) {
      const Agreement evidence = agreement_of(part, results);
      const EstimatedShare agreement = evidence.estimate();
      verdict.parts.push_back({part.name, measure_of(part.type), agreement.value, 1 - agreement.high, 1 - agreement.low, 0,
                               1 - evidence.confirmed()});
      if (part.type == ResultType::kValues) verdict.parts.back().deviation_loss = deviation_loss_of(part, reference_, results);
    }
  }
  std::ranges::stable_sort(verdict.parts, {}, &PartVerdict::accuracy);
  verdict.accuracy = verdict.parts.front().accuracy;
  verdict.confirmed_loss = std::ranges::max(verdict.parts, {}, &PartVerdict::confirmed_loss).confirmed_loss;
  if (cut) verdict.cut_bytes = static_cast<double>(coded) / static_cast<double>(results.size());
  return verdict;
}

Result<std::vector<Millis>> Judge::times(std::span<const onnx::ModelProto* const> models, const Control& control) const {
  std::vector<Observer> observers;
  for (const onnx::ModelProto* model : models) {
    TIDELINE_TRY(Observer observer, Observer::load(*loaded_->engine, *model, outputs_));
    TIDELINE_CHECK_OK(observer.run(held_out_.front(), control));
    observers.push_back(std::move(observer));
  }
  std::vector<std::vector<Millis>> times(models.size());
  const Nanos start = thread_cpu_time();
  for (std::size_t round = 0; round < kTimedRunsMin || (round < kTimedRunsMax && thread_cpu_time() - start < kTimingBudget);
       ++round)
    for (std::size_t i = 0; i < observers.size(); ++i) {
      const Nanos before = thread_cpu_time();
      TIDELINE_CHECK_OK(observers[i].run(held_out_[round % held_out_.size()], control));
      times[i].emplace_back(thread_cpu_time() - before);
    }
  std::vector<Millis> medians;
  for (std::vector<Millis>& runs : times) {
    std::ranges::sort(runs);
    medians.push_back(runs[runs.size() / 2]);
  }
  return medians;
}

}  // namespace tideline::compression
