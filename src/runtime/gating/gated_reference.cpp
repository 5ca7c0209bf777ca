#include "runtime/gating/gated_reference.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <functional>
#include <numbers>

#include "core/tensor/half.h"
#include "core/tensor/lists.h"
#include "models/load/inputs.h"
#include "models/output/agreement.h"
#include "runtime/gating/filter_model.h"

namespace tideline {
namespace {

std::vector<double> numbers_of(const Tensor& tensor) {
  std::vector<double> numbers(tensor.data.size() / std::max<std::size_t>(1, element_bytes(tensor.spec.dtype)));
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    if (tensor.spec.dtype == DType::kFloat16) {
      std::uint16_t bits = 0;
      std::memcpy(&bits, tensor.data.data() + i * sizeof bits, sizeof bits);
      numbers[i] = float_from_float16(bits);
    } else {
      float value = 0;
      std::memcpy(&value, tensor.data.data() + i * sizeof value, sizeof value);
      numbers[i] = value;
    }
  }
  return numbers;
}

// Rows of classes.
std::vector<std::vector<double>> rows_of(const Tensor& tensor) {
  const std::vector<double> numbers = numbers_of(tensor);
  const std::vector<std::int64_t>& shape = tensor.spec.shape;
  const std::size_t count = shape.size() < 2 ? 1 : static_cast<std::size_t>(shape[0]);
  std::vector<std::vector<double>> rows;
  if (count == 0) return rows;
  const auto width = static_cast<std::ptrdiff_t>(numbers.size() / count);
  for (auto from = numbers.begin(); from != numbers.end(); from += width) rows.emplace_back(from, from + width);
  return rows;
}

// How far inside its threshold an answer is; below 0: it stays. In bits, from sorted probabilities: not as
// models/model/exit_rule.cpp.
double room_of(const GatedExit& exit, const std::vector<double>& row) {
  const auto best = static_cast<std::uint32_t>(std::max_element(row.begin(), row.end()) - row.begin());
  double threshold = exit.rule.threshold;
  for (const ExitRule::OfClass& one : exit.rule.classes)
    if (one.index == best) threshold = one.threshold;
  std::vector<double> sorted = row;
  std::sort(sorted.begin(), sorted.end(), std::greater<>());
  if (!exit.is_probability) {
    double sum = 0;
    for (const double logit : sorted) sum += std::exp2((logit - sorted[0]) / std::numbers::ln2);
    for (double& value : sorted) value = std::exp2((value - row[best]) / std::numbers::ln2) / sum;
  }
  const double second = sorted.size() > 1 ? sorted[1] : 0;
  switch (exit.rule.measure) {
    case ExitMeasure::kMargin: return sorted[0] - second - threshold;
    case ExitMeasure::kProbability: return sorted[0] - threshold;
    case ExitMeasure::kEntropy: break;
  }
  double bits = 0;
  for (const double p : sorted) bits += p > 0 ? p * std::log2(1 / p) : 0;
  return threshold - (sorted.size() > 1 ? bits / std::log2(static_cast<double>(sorted.size())) : 0);
}

}  // namespace

Result<GatedReference> GatedReference::load(const LoadedModel& loaded, const std::vector<GatedExit>& exits, double slack,
                                            bool in_pieces) {
  TIDELINE_TRY(Unsplit whole, in_pieces ? Result<Unsplit>(Unsplit::in_pieces(loaded)) : Unsplit::load(loaded));
  GatedReference reference(loaded, std::move(whole), slack);
  for (std::size_t i = 0; i < loaded.gates.size(); ++i)
    if (const auto* gate = std::get_if<ModelGate>(&loaded.gates[i])) {
      TIDELINE_TRY(FilterModel filter, FilterModel::load(loaded, *gate));
      reference.filters_.emplace_back(i, std::move(filter));
    }
  for (std::size_t i = 0; i < exits.size(); ++i) {
    TIDELINE_TRY(Unsplit model, Unsplit::load(loaded, *exits[i].chain));
    reference.exits_.push_back({static_cast<std::uint8_t>(i + 1), &exits[i], std::move(model)});
  }
  std::stable_sort(reference.exits_.begin(), reference.exits_.end(),
                   [](const Exit& a, const Exit& b) { return a.gate->after() < b.gate->after(); });
  return reference;
}

Result<GatedReference> GatedReference::of_any(const LoadedModel& loaded, const std::vector<GatedExit>& exits) {
  TIDELINE_TRY(GatedReference reference, load(loaded, exits, 0));
  reference.takes_any_ = true;
  return reference;
}

Result<GatedAnswer> GatedReference::run(const std::vector<Tensor>& inputs, const CancelToken& cancel) {
  GatedAnswer answer;
  TIDELINE_CHECK_OK(ask_filters(inputs, cancel, answer));
  bool has_left = false;
  for (Exit& exit : exits_) {
    TIDELINE_TRY(std::vector<Tensor> scores, exit.model.run_ops(inputs, cancel));
    if (takes_any_) {
      TIDELINE_TRY(std::vector<Tensor> outputs, exit.model.finish(std::move(scores), cancel));
      answer.endings.push_back({exit.number, std::move(outputs)});
      continue;
    }
    double room = 1;
    for (const std::vector<double>& row : rows_of(scores.at(0))) room = std::min(room, room_of(*exit.gate, row));
    // What is no number leaves by no exit.
    if (std::isnan(room) || room < -slack_) continue;
    TIDELINE_TRY(std::vector<Tensor> outputs, exit.model.finish(std::move(scores), cancel));
    answer.endings.push_back({exit.number, std::move(outputs)});
    has_left = room > slack_;
    if (has_left) break;
  }
  TIDELINE_TRY(std::vector<Tensor> whole, whole_.run(inputs, cancel));
  if (has_left)
    answer.whole = std::move(whole);
  else
    answer.endings.push_back({0, std::move(whole)});
  return answer;
}

// The probability from the scores by another way than probability_of().
Status GatedReference::ask_filters(const std::vector<Tensor>& inputs, const CancelToken& cancel, GatedAnswer& answer) {
  for (auto& [at, filter] : filters_) {
    const auto& gate = std::get<ModelGate>(loaded_->gates[at]);
    const auto scores = filter.scores_of(inputs[*picture_tensor(loaded_->chain)].data.span(), cancel);
    if (!scores) {
      answer.filters.push_back({.gate = at, .may_ask = true});
      continue;
    }
    const std::vector<float>& numbers = scores->numbers;
    const double own = numbers.size() == 1 ? numbers[0] : numbers[gate.looked_for];
    double others = 0;
    for (const float number : numbers) others += std::exp2((number - own) / std::numbers::ln2);
    const double p = scores->is_probability ? own : scores->is_single ? (1 + std::tanh(own / 2)) / 2 : 1 / others;
    // How far inside a threshold it is.
    const double room = std::max(gate.no ? *gate.no - p : -1, gate.yes ? p - *gate.yes : -1);
    answer.filters.push_back({.gate = at, .may_answer = room >= -slack_, .may_ask = !(room > slack_)});
  }
  return {};
}

bool fits_filters(const LoadedModel& loaded, const GatedAnswer& reference, std::optional<std::size_t> at_source) {
  // A hit that is computed all the same asks nobody behind its gate.
  const bool is_checked = std::any_of(loaded.gates.begin(), loaded.gates.end(), [](const GateSection& gate) {
    const auto* cache = std::get_if<CacheGate>(&gate);
    const auto* model = std::get_if<ModelGate>(&gate);
    return (cache != nullptr && cache->check > 0) || (model != nullptr && model->check > 0);
  });
  return std::all_of(reference.filters.begin(), reference.filters.end(), [&](const GatedAnswer::Filtered& filter) {
    if (at_source == filter.gate) return filter.may_answer;
    const bool was_asked = !at_source || filter.gate < *at_source;
    return !was_asked || is_checked || filter.may_ask;
  });
}

EarlyVerdict judge_early(const LoadedModel& loaded, const GateSection& gate, const std::vector<Tensor>& early,
                         const std::vector<Tensor>& whole) {
  // No two windows of noise give the same numbers, so what counts is whether they raise the same alerts.
  if (std::holds_alternative<SilenceGate>(gate) && std::ranges::any_of(loaded.named_values, &ValueSection::has_threshold))
    return {.is_wrong = std::ranges::any_of(loaded.named_values, [&](const ValueSection& value) {
              return value.is_alert(value_in(value, views_of(early))) != value.is_alert(value_in(value, views_of(whole)));
            })};
  const auto* model = std::get_if<ModelGate>(&gate);
  if (model == nullptr) return {.is_wrong = !says_the_same(loaded.result_parts, views_of(early), views_of(whole))};
  const bool is_found = finds(loaded, *model, whole);
  return {.is_wrong = is_found != finds(loaded, *model, early), .is_missed = is_found && !finds(loaded, *model, early)};
}

}  // namespace tideline
