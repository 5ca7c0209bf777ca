#include "models/output/detections.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "models/output/box_checks.h"
#include "models/output/grid.h"

namespace tideline {
namespace {

using Columns = std::vector<BoxColumn>;

Error misread(const OutputStep& step, std::span<const TensorSpec> in, std::string_view why) {
  std::vector<std::string> found;
  for (const TensorSpec& spec : in) found.push_back(describe(spec));
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("boxes of the format '{}' {}, found {}", to_string(step.format), why, fmt::join(found, " and "))};
}

// What the numbers of a box are, the tensors beside each other. Torchvision's models give the classes before the scores.
Columns columns_of(const OutputStep& step, std::span<const TensorSpec> in) {
  using enum BoxColumn;
  if (!step.columns.empty()) return step.columns;
  if (in.size() == 3 && is_whole(in[1].dtype) && !is_whole(in[2].dtype)) return {kX1, kY1, kX2, kY2, kClass, kScore};
  return {kX1, kY1, kX2, kY2, kScore, kClass};
}

// [n, k] or [n]; of a batch [pictures, n, k] or [pictures, n]. The first tensor with two numbers for each box tells which.
struct Layout {
  std::int64_t pictures = 1;
  std::int64_t rows = kUnknownDim;
  std::vector<std::int64_t> numbers;  // of a box, for each tensor
};

std::optional<Layout> layout_of(std::span<const TensorSpec> in) {
  std::size_t rank = 0;
  for (const TensorSpec& spec : in) rank = std::max(rank, spec.shape.size());
  // [1, 1, n, 7], as Caffe's SSD has it.
  const bool has_one_more = in.size() == 1 && rank == 4 && in[0].shape[1] == 1;
  if (rank < 2 || (rank > 3 && !has_one_more)) return std::nullopt;
  const std::size_t at = rank - 2;  // of the boxes' dimension
  Layout layout{.pictures = rank == 2 ? 1 : in[0].shape[0]};
  for (const TensorSpec& spec : in) {
    if (spec.shape.size() != rank && spec.shape.size() + 1 != rank) return std::nullopt;
    if (rank > 2 && spec.shape[0] != kUnknownDim && layout.pictures != kUnknownDim && spec.shape[0] != layout.pictures)
      return std::nullopt;
    const std::int64_t rows = spec.shape[at];
    if (rows != kUnknownDim && layout.rows != kUnknownDim && rows != layout.rows) return std::nullopt;
    if (rows != kUnknownDim) layout.rows = rows;
    layout.numbers.push_back(spec.shape.size() == rank ? spec.shape.back() : 1);
  }
  return layout;
}

// One number of every box.
struct Column {
  const float* first = nullptr;
  std::size_t step = 0;
  float operator()(std::size_t row) const { return first == nullptr ? 0 : first[row * step]; }
};

// By BoxColumn.
using Found = std::array<Column, static_cast<std::size_t>(BoxColumn::kUnread) + 1>;

Found find_columns(const Columns& columns, const Layout& layout, const std::vector<Floats>& heads) {
  Found found;
  std::size_t at = 0;
  for (std::size_t t = 0; t < heads.size(); ++t)
    for (std::int64_t k = 0; k < layout.numbers[t] && at < columns.size(); ++k, ++at)
      found[static_cast<std::size_t>(columns[at])] = {heads[t].values().data() + k, static_cast<std::size_t>(layout.numbers[t])};
  return found;
}

}  // namespace

Result<HeadShape> detections_shape(const OutputStep& step, std::span<const TensorSpec> in) {
  HeadShape heads{.rows = kUnknownDim, .classes = kUnknownDim, .pictures = kUnknownDim};
  for (const TensorSpec& spec : in)
    if (!has_rank(spec.shape)) return heads;
  const Columns columns = columns_of(step, in);
  const std::string expected = fmt::format(
      "are read from one tensor [images, n, {0}], or from several that have {0} numbers for each box together", columns.size());
  const auto layout = in.empty() ? std::nullopt : layout_of(in);
  if (!layout) return misread(step, in, expected);
  std::int64_t numbers = 0;
  for (const std::int64_t each : layout->numbers) {
    if (each == kUnknownDim) return HeadShape{.rows = layout->rows, .classes = kUnknownDim, .pictures = layout->pictures};
    if (__builtin_add_overflow(numbers, each, &numbers)) return misread(step, in, expected);
  }
  // Mask numbers and key points may follow; which ones the first are has to be said then.
  const auto wanted = static_cast<std::int64_t>(columns.size());
  if (numbers < wanted || (numbers > wanted && step.columns.empty()))
    return misread(step, in, expected + " (`columns` names them in their order, '-' for one that is not read)");
  return HeadShape{.rows = layout->rows, .classes = kUnknownDim, .pictures = layout->pictures};
}

Status read_detections(const OutputStep& step, std::span<const TensorSpec> in, const std::vector<Floats>& heads,
                       Candidates& best) {
  using enum BoxColumn;
  const Layout layout = *layout_of(in);
  const Columns columns = columns_of(step, in);
  const Found found = find_columns(columns, layout, heads);
  const auto of = [&](BoxColumn column) { return found[static_cast<std::size_t>(column)]; };
  const bool has_corners = std::find(columns.begin(), columns.end(), kX1) != columns.end();
  const bool has_class = std::find(columns.begin(), columns.end(), kClass) != columns.end();
  const std::array<Column, 4> places =
      has_corners ? std::array{of(kX1), of(kY1), of(kX2), of(kY2)} : std::array{of(kCx), of(kCy), of(kWidth), of(kHeight)};
  const double x_scale = step.is_relative ? step.size[0] : 1;
  const double y_scale = step.is_relative ? step.size[1] : 1;
  // A box may be turned round by rounding: a pixel, of relative places a hundredth.
  const double room = step.is_relative ? 0.01 : 1;
  const float first_class = step.background == Background::kFirst ? 1 : 0;
  for (std::size_t row = 0; row < static_cast<std::size_t>(layout.rows); ++row) {
    const float score = of(kScore)(row);
    const float label = of(kClass)(row);
    // Exports fill what is left of a fixed number of boxes with zeros, or with -1.
    if (has_class && label == -1) continue;
    const std::array<double, 4> box{places[0](row), places[1](row), places[2](row), places[3](row)};
    if (score <= 0 && std::all_of(box.begin(), box.end(), [&](double value) { return value == box[0]; })) continue;
    const auto wrong = [&](std::string_view what, float value, std::string_view expected) {
      return misread(step, in,
                     fmt::format("have {} of {:.3g} in row {}, where {} is expected: check `columns` ({})", what, value, row,
                                 expected, has_class ? "are score and class swapped?" : "another order?"));
    };
    if (!is_score(score)) return wrong("a score", score, "0 to 1");
    if (label != std::floor(label) || label < 0 || label > static_cast<float>(limits::kBoxClassesMax))
      return wrong("a class", label, "a whole number");
    if (!best.wants(score)) continue;
    if (label < first_class) return misread(step, in, "count their classes from 1 (`background: first`); there is a class 0");
    if (step.is_relative && std::any_of(box.begin(), box.end(), [](double value) { return std::abs(value) > kPartMax; }))
      return misread(step, in, "have coordinates from 0 to 1 (`relative`); these are in pixels");
    if (has_corners && (box[2] < box[0] - room || box[3] < box[1] - room))
      return misread(step, in, fmt::format("have x2 below x1, or y2 below y1, in row {}: check `columns` (cx, cy, w, h?)", row));
    const auto number = static_cast<std::size_t>(label - first_class);
    if (has_corners)
      best.add_corners(box[0] * x_scale, box[1] * y_scale, box[2] * x_scale, box[3] * y_scale, score, number);
    else
      best.add_centre(box[0] * x_scale, box[1] * y_scale, box[2] * x_scale, box[3] * y_scale, score, number);
  }
  return {};
}

}  // namespace tideline
