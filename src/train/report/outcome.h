// Outcome: whether training has helped. A value.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "train/run/coordinator.h"

namespace tideline::train {

struct Outcome {
  Evaluated before, after;
  std::uint64_t samples = 0;
  bool is_on_test_data = true;  // else on the workers' training samples

  // "accuracy 73.33 % before training and 80.00 % after, on 150 test samples".
  std::string text() const;
  std::vector<std::string> warnings() const;
};

// From the workers that gave a summary both times; nothing if none did.
std::optional<Outcome> outcome_on_workers(const std::vector<Summary>& before, const std::vector<Summary>& after);

}  // namespace tideline::train
