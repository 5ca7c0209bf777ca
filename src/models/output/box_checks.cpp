#include "models/output/box_checks.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include <fmt/format.h>

namespace tideline {
namespace {

// Fewer places may all be odd by chance.
constexpr std::size_t kPlacesMin = 100;
// e^20 cells are wider than any picture.
constexpr float kCellsLogMax = 20;

Error refused(const OutputStep& step, const TensorSpec& in, std::string_view why) {
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} is not an output of the format '{}': {}", describe(in), to_string(step.format), why)};
}

constexpr std::string_view kFinished =
    "six numbers for each box usually are x1, y1, x2, y2, score and class: set `format: detections`, without `nms`";

// Numbers that are not between the two; what is not a number is not. Along the side that lies together.
std::size_t count_outside(const Grid& grid, float least, float most) {
  const bool by_row = grid.column_step == 1;
  const std::size_t lines = by_row ? grid.rows : grid.columns;
  const std::size_t length = by_row ? grid.columns : grid.rows;
  const std::size_t from_line = by_row ? grid.row_step : grid.column_step;
  const std::size_t step = by_row ? 1 : grid.row_step;
  std::size_t outside = 0;
  for (std::size_t line = 0; line < lines; ++line) {
    const float* const numbers = grid.first + line * from_line;
    std::uint32_t found = 0;
    for (std::size_t i = 0; i < length; ++i) {
      const float value = numbers[i * step];
      found += value >= least && value <= most ? 0 : 1;
    }
    outside += found;
  }
  return outside;
}

// The first column with a number that cannot be a score, and the one that is furthest from it.
struct Worst {
  std::size_t column = 0;
  float value = 0;
};
Worst find_worst(const Grid& scores) {
  for (std::size_t column = 0; column < scores.columns; ++column) {
    Worst worst{column, 0.5F};
    for (std::size_t row = 0; row < scores.rows; ++row) {
      const float value = scores(row, column);
      if (std::isnan(value)) return {column, value};
      if (std::abs(value - 0.5F) > std::abs(worst.value - 0.5F)) worst.value = value;
    }
    if (!is_score(worst.value)) return worst;
  }
  return {};
}

// Why numbers that should be scores are none.
std::string reason(const OutputStep& step, const TensorSpec& in, const Grid& scores, std::size_t objectness, const Worst& worst) {
  if (in.shape.size() == 3 && in.shape.back() == 6) return std::string(kFinished);
  if (worst.column > objectness && (step.format == BoxFormat::kYolov8 || step.format == BoxFormat::kRows)) {
    const std::size_t classes = worst.column - objectness;
    if (std::string extra = likely_extra(static_cast<std::int64_t>(scores.columns - worst.column), std::int64_t(classes));
        !extra.empty())
      return extra;
  }
  if (step.format == BoxFormat::kYolox) return "the format 'yolox' reads scores after a sigmoid: export the model with it";
  return fmt::format("logits need `scores: sigmoid` or `scores: softmax`{}",
                     step.format == BoxFormat::kSsd ? "" : "; a transposed tensor needs another format");
}

}  // namespace

std::string likely_extra(std::int64_t numbers, std::int64_t classes) {
  const auto boxes_alone = [&](std::string_view what) {
    return fmt::format("the {} numbers after {} class{} look like {}: set `classes: {}` to read only the boxes", numbers, classes,
                       classes == 1 ? "" : "es", what, classes);
  };
  if (numbers == 1)
    return fmt::format("the number after {} class{} looks like the angle of oriented boxes, which no format reads", classes,
                       classes == 1 ? "" : "es");
  if (numbers == 32) return boxes_alone("the mask coefficients of a segmentation");
  if (numbers >= 6 && (numbers % 3 == 0 || numbers % 2 == 0)) return boxes_alone("the key points of a pose");
  return "";
}

Status check_scores(const OutputStep& step, const TensorSpec& in, const Grid& scores, std::size_t objectness) {
  if (scores.rows == 0 || scores.columns == 0) return {};
  constexpr float kAny = std::numeric_limits<float>::infinity();
  const bool as_they_are = step.scores == ScoreRule::kAsTheyAre && step.anchors.empty();
  const float least = as_they_are ? -kScoreRoom : -kAny;
  const float most = as_they_are ? 1 + kScoreRoom : kAny;
  if (count_outside(scores, least, most) > 0) {
    const Worst worst = find_worst(scores);
    if (std::isnan(worst.value) || !as_they_are)
      return refused(step, in,
                     "a score is not a number (nan) in the model's own output: check the input's `mean` and `std`, and float16 "
                     "in the model");
    const std::string what =
        worst.column < objectness ? std::string("an objectness") : fmt::format("a score of class {}", worst.column - objectness);
    return refused(step, in,
                   fmt::format("{} is {:.3g}, but scores are from 0 to 1; {}", what, worst.value,
                               reason(step, in, scores, objectness, worst)));
  }
  if (as_they_are || scores.rows < kPlacesMin || count_outside(scores, 0, 1) > 0) return {};
  // All of them are between 0 and 1, as nothing is before a sigmoid.
  const float first = scores(0, 0);
  const bool is_constant = count_outside(scores, first, first) == 0;
  if (is_constant) return {};
  return refused(step, in,
                 step.anchors.empty() ? "its scores are between 0 and 1 already: set `scores: none`"
                                      : "its scores went through a sigmoid already, but the format reads logits: export the "
                                        "model without its last activation, or with its decoding (format: rows)");
}

Status check_unfinished(const OutputStep& step, const TensorSpec& in, const Grid& rows) {
  if (rows.rows < kPlacesMin) return {};
  for (std::size_t row = 0; row < rows.rows; ++row)
    if (rows(row, 5) != std::floor(rows(row, 5)) || (row > 0 && rows(row, 4) > rows(row - 1, 4))) return {};
  return rows(0, 4) > 0 ? refused(step, in, kFinished) : Status();
}

Status check_places(const OutputStep& step, const TensorSpec& in, const Grid& places) {
  for (std::size_t row = 0; step.is_relative && row < places.rows; ++row)
    for (std::size_t i = 0; i < 4; ++i)
      if (std::abs(places(row, i)) > kPartMax)
        return refused(step, in, "its coordinates are in pixels and not from 0 to 1: remove `relative`");
  if (places.rows < kPlacesMin) return {};
  std::size_t turned = 0;    // a right side left of the left one
  std::size_t negative = 0;  // a width or height below 0
  std::size_t beyond = 0;    // third and fourth above first and second
  std::size_t endless = 0;
  for (std::size_t row = 0; row < places.rows; ++row) {
    const float a = places(row, 0);
    const float b = places(row, 1);
    const float c = places(row, 2);
    const float d = places(row, 3);
    turned += c < a || d < b ? 1 : 0;
    negative += c < 0 || d < 0 ? 1 : 0;
    beyond += c > a && d > b ? 1 : 0;
    endless += c > kCellsLogMax || d > kCellsLogMax ? 1 : 0;
  }
  const std::size_t many = places.rows / 4;
  if (step.format == BoxFormat::kYolox) {
    if (endless <= many) return {};
    return refused(step, in, "its coordinates are in pixels already: set `format: rows`, without `size` and `strides`");
  }
  if (step.has_corners && turned > many)
    return refused(step, in, "the third and fourth numbers look like width and height, not x2 and y2: remove `corners`");
  if (!step.has_corners && negative > many)
    return refused(step, in,
                   "many widths and heights are below 0, as before the decoding of YOLOX (format: yolox) or of an SSD "
                   "(format: ssd)");
  if (!step.has_corners && beyond == places.rows)
    return refused(step, in, "its coordinates are x1, y1, x2, y2 and not centre and size: set `corners: true`");
  return {};
}

}  // namespace tideline
