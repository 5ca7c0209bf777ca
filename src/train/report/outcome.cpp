#include "train/report/outcome.h"

#include <algorithm>

#include <fmt/format.h>

namespace tideline::train {
namespace {

std::string score_text(const Evaluated& result) {
  return result.mae ? fmt::format("{:.5g}", *result.mae) : fmt::format("{:.2f} %", 100 * result.accuracy);
}

}  // namespace

std::string Outcome::text() const {
  return fmt::format("{} {} before training and {} after, on {} {}", after.mae ? "MAE" : "accuracy", score_text(before),
                     score_text(after), samples,
                     is_on_test_data ? "test samples" : "training samples; data.test measures it on others");
}

std::vector<std::string> Outcome::warnings() const {
  std::vector<std::string> found;
  if (after.mae ? !(after.mae <= before.mae) : after.accuracy < before.accuracy)
    found.push_back(fmt::format("training made the model worse: its {} from {} to {}. Try a lower `rate`",
                                after.mae ? "MAE rose" : "accuracy fell", score_text(before), score_text(after)));
  if (after.predicts_one_class) found.push_back(fmt::format("the trained model predicts one class for all {} samples", samples));
  return found;
}

std::optional<Outcome> outcome_on_workers(const std::vector<Summary>& before, const std::vector<Summary>& after) {
  Summary first, last;
  for (std::size_t worker = 0; worker < std::min(before.size(), after.size()); ++worker) {
    if (before[worker].total().test == 0 || after[worker].total().test == 0) continue;
    first.add(before[worker]);
    last.add(after[worker]);
  }
  if (last.classes.empty()) return std::nullopt;
  return Outcome{.before = {.accuracy = first.accuracy()},
                 .after = {.accuracy = last.accuracy(), .predicts_one_class = last.predicts_one_class()},
                 .samples = last.total().test,
                 .is_on_test_data = false};
}

}  // namespace tideline::train
