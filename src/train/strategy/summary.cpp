#include "train/strategy/summary.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "core/base/limits.h"
#include "train/strategy/state.h"

namespace tideline::train {
namespace {

constexpr std::array kClassCounts{&Summary::Class::train, &Summary::Class::test, &Summary::Class::correct,
                                  &Summary::Class::predicted};

}  // namespace

void Summary::count(std::int32_t label, std::span<const float> scores) {
  Class& truth = classes[static_cast<std::size_t>(label)];
  Class& predicted = classes[static_cast<std::size_t>(std::ranges::max_element(scores) - scores.begin())];
  ++truth.test;
  ++predicted.predicted;
  if (&truth == &predicted) ++truth.correct;
}

void Summary::add(const Summary& other) {
  classes.resize(std::max(classes.size(), other.classes.size()));
  for (std::size_t i = 0; i < other.classes.size(); ++i)
    for (const auto field : kClassCounts) classes[i].*field += other.classes[i].*field;
  left_out += other.left_out;
}

Summary::Class Summary::total() const {
  Class sum;
  for (const Class& each : classes)
    for (const auto field : kClassCounts) sum.*field += each.*field;
  return sum;
}

double Summary::accuracy() const { return static_cast<double>(total().correct) / static_cast<double>(total().test); }

bool Summary::predicts_one_class() const {
  return std::ranges::count_if(classes, [](const Class& each) { return each.predicted > 0; }) == 1 &&
         std::ranges::count_if(classes, [](const Class& each) { return each.test > 0; }) > 1;
}

std::vector<std::byte> write_summary(const Summary& summary) {
  StateWriter to;
  to.number(summary.classes.size());
  for (const Summary::Class& each : summary.classes)
    for (const auto field : kClassCounts) to.number(each.*field);
  to.number(summary.left_out);
  to.floats(summary.moments);
  return to.take();
}

Result<Summary> read_summary(std::span<const std::byte> bytes) {
  const Error impossible{ErrorCode::kCorrupt, "a summary has impossible numbers"};
  StateReader from(bytes);
  Summary summary;
  TIDELINE_TRY(const std::uint64_t classes, from.number());
  if (classes > limits::kLabelsMax) return impossible;
  while (summary.classes.size() < classes) {
    Summary::Class& each = summary.classes.emplace_back();
    for (const auto field : kClassCounts) {
      TIDELINE_TRY(each.*field, from.number());
      if (each.*field > UINT32_MAX) return impossible;
    }
    if (each.correct > std::min(each.test, each.predicted)) return impossible;
  }
  TIDELINE_TRY(summary.left_out, from.number());
  TIDELINE_TRY(summary.moments, from.floats());
  TIDELINE_CHECK_OK(from.finish());
  if (!std::ranges::all_of(summary.moments, [](float number) { return std::isfinite(number); })) return impossible;
  return summary;
}

}  // namespace tideline::train
