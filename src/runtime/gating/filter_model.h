// FilterModel: a small model in front of the large one, which says of easy pictures by itself whether there is what the large one
// is asked for. Not thread-safe.
//
//   TIDELINE_TRY(FilterModel filter, FilterModel::load(loaded, gate));
//   TIDELINE_TRY(const auto answer, filter.answer(jpeg, cancel));
//   if (!answer) return ask_the_large_one(jpeg);
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "models/gates/filter_rule.h"
#include "models/load/class_scores.h"
#include "models/load/load.h"
#include "models/load/unsplit.h"

namespace tideline {

class FilterModel {
 public:
  // `large` must outlive this. What load_model() says of the small one; kInvalidArgument when its answer cannot stand for that of
  // the large one.
  static Result<FilterModel> load(const LoadedModel& large, const ModelGate& gate);

  // The large model's answer, where the small one is sure; nothing: ask the large one.
  Result<std::optional<std::vector<Tensor>>> answer(std::span<const std::byte> picture, const CancelToken& cancel);
  // What the answer rests on.
  Result<ClassScores> scores_of(std::span<const std::byte> picture, const CancelToken& cancel);

  const LoadedModel& model() const { return *small_; }
  FilterRule rule() const;

 private:
  FilterModel(const LoadedModel& large, const ModelGate& gate, std::unique_ptr<LoadedModel> small, Unsplit run)
      : large_(large), gate_(gate), small_(std::move(small)), run_(std::move(run)) {}

  const LoadedModel& large_;
  const ModelGate gate_;
  std::unique_ptr<LoadedModel> small_;
  Unsplit run_;
};

// The probability that the scores give to that class. REQUIRES: it is one of theirs; of a single number it is 1.
double probability_of(const ClassScores& scores, std::uint32_t index);

// The main model's result, without names, for these scores of a filter model; nothing: it is not confident. Safe for an untrusted
// rule.
Result<std::optional<std::vector<Tensor>>> filter_result(const FilterRule& rule, std::span<const float> values);

// Whether an answer of the model says that there is what the gate's small model looks for: any box, or that class before others.
bool finds(const LoadedModel& loaded, const ModelGate& gate, const std::vector<Tensor>& answer);
bool finds(const FilterRule& rule, const std::vector<Tensor>& answer);

}  // namespace tideline
