// FilterRule: how the scores of a filter model become a result of the main model. It has no weights. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/output/output_section.h"

namespace tideline {

struct FilterRule {
  // As in ModelGate.
  std::optional<double> no = {};
  std::optional<double> yes = {};
  std::uint32_t looked_for = 1;
  double check = 0;
  // As in ClassScores.
  struct Form {
    bool is_probability = false;
    bool is_single = false;
    bool operator==(const Form&) const = default;
  };
  Form filter = {};
  Form main = {};
  TensorSpec replaced = {};            // a classifier's scores, or a detector's empty list of boxes
  std::vector<OutputStep> steps = {};  // of the main model
  bool operator==(const FilterRule&) const = default;
};

// A filter model in a task that a node hosts.
struct HostedFilter {
  // Stored results number filter models from here on, behind the motion filter and the image cache.
  static constexpr std::size_t kFirstNumber = 2;

  FilterRule rule = {};
  std::uint32_t position = 0;        // among the gates at the source
  std::vector<std::byte> plan = {};  // a START_STREAM whose plan computes the scores on that node
  bool operator==(const HostedFilter&) const = default;
};

}  // namespace tideline
