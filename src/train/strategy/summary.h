// Summary: what a worker reports about a classifier on its own samples, which stay with it. A value.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/base/result.h"

namespace tideline::train {

struct Summary {
  struct Class {
    std::uint64_t train = 0;  // samples
    std::uint64_t test = 0;
    std::uint64_t correct = 0;    // of its test samples
    std::uint64_t predicted = 0;  // of all test samples
    bool operator==(const Class&) const = default;
  };
  std::vector<Class> classes = {};  // empty: the worker gave no summary
  std::uint64_t left_out = 0;       // images that could not be read
  // Only for a new head: the mean of each feature in the training samples, then the mean of the features' variances.
  std::vector<float> moments = {};
  bool operator==(const Summary&) const = default;

  // Counts a test sample. REQUIRES: a score for each class, and a label among them.
  void count(std::int32_t label, std::span<const float> scores);
  // Adds the counts, but not the moments.
  void add(const Summary& other);
  Class total() const;
  // REQUIRES: test samples.
  double accuracy() const;
  // Although the test samples have several.
  bool predicts_one_class() const;
};

std::vector<std::byte> write_summary(const Summary& summary);
// From bytes that a stranger sent: kCorrupt for impossible counts and for numbers that are not finite.
Result<Summary> read_summary(std::span<const std::byte> bytes);

}  // namespace tideline::train
