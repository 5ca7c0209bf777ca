#include "models/output/boxes.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "models/output/box_checks.h"
#include "models/output/candidates.h"
#include "models/output/detections.h"
#include "models/output/floats.h"
#include "models/output/grid.h"
#include "models/output/priors.h"

namespace tideline {
namespace {

// x, y, width, height and objectness in front of the classes.
constexpr std::int64_t kRowHead = 5;
constexpr std::int64_t kCorners = 4;

Error refused(const OutputStep& step, std::span<const TensorSpec> in, std::string_view expected, std::string_view hint = "") {
  std::vector<std::string> found;
  for (const TensorSpec& spec : in) found.push_back(describe(spec));
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("boxes of the format '{}' are read from {}, found {}{}{}", to_string(step.format), expected,
                           fmt::join(found, " and "), hint.empty() ? "" : ", ", hint)};
}

bool has_maps(BoxFormat format) {
  return format == BoxFormat::kYolov2 || format == BoxFormat::kYolov3 || format == BoxFormat::kYolov5;
}

std::int64_t prior_count(const OutputStep& step) {
  std::int64_t count = 0;
  for (const PriorMap& map : step.priors)
    count += std::int64_t{map.cells[0]} * map.cells[1] * static_cast<std::int64_t>(map.priors_of_a_cell());
  return count;
}

// Cells of a grid of this stride, to the right and down.
std::array<std::int64_t, 2> grid_of(const OutputStep& step, double stride) {
  return {static_cast<std::int64_t>(step.size[0] / stride), static_cast<std::int64_t>(step.size[1] / stride)};
}

std::int64_t grid_cells(const OutputStep& step) {
  std::int64_t count = 0;
  for (const double stride : step.strides) {
    const auto [width, height] = grid_of(step, stride);
    count += width * height;
  }
  return count;
}

// A dimension is as expected, or not known yet.
bool fits(std::int64_t dim, std::int64_t expected) { return dim == kUnknownDim || dim == expected; }

Status check_classes(const OutputStep& step, std::span<const TensorSpec> in, std::int64_t classes) {
  if (classes == kUnknownDim || (classes >= 1 && classes <= static_cast<std::int64_t>(limits::kBoxClassesMax))) return {};
  return refused(step, in, fmt::format("heads of 1 to {} classes", limits::kBoxClassesMax));
}

// ---- maps of cells with anchors ----

// How a map's numbers lie: [pictures, A (5 + C), h, w] or [pictures, A, h, w, 5 + C]; with the channels last
// [pictures, h, w, A (5 + C)] or [pictures, h, w, A, 5 + C].
struct MapShape {
  std::int64_t height = kUnknownDim;
  std::int64_t width = kUnknownDim;
  std::int64_t fields = kUnknownDim;  // 5 + C
};

// Nothing where the shape is none of these.
std::optional<MapShape> map_shape(const OutputStep& step, const TensorSpec& in, std::int64_t anchors) {
  const std::vector<std::int64_t>& shape = in.shape;
  if (shape.size() != 4 && shape.size() != 5) return std::nullopt;
  const bool has_anchors = shape.size() == 5;
  const std::size_t first = step.is_nhwc ? 1 : 2;  // of height and width
  if (has_anchors && !fits(shape[step.is_nhwc ? 3 : 1], anchors)) return std::nullopt;
  MapShape map{.height = shape[first], .width = shape[first + 1]};
  const std::int64_t depth = has_anchors ? shape[4] : shape[step.is_nhwc ? 3 : 1];
  if (depth == kUnknownDim) return map;
  if (!has_anchors && depth % anchors != 0) return std::nullopt;
  map.fields = has_anchors ? depth : depth / anchors;
  return map.fields > kRowHead ? std::optional(map) : std::nullopt;
}

Result<HeadShape> maps_shape(const OutputStep& step, std::span<const TensorSpec> in) {
  if (in.size() != step.anchors.size())
    return refused(step, in, fmt::format("{} tensors, one for each list of anchors", step.anchors.size()));
  HeadShape heads{.rows = 0, .classes = kUnknownDim};
  for (std::size_t t = 0; t < in.size(); ++t) {
    if (!has_rank(in[t].shape)) return HeadShape{kUnknownDim, kUnknownDim};
    const auto anchors = static_cast<std::int64_t>(step.anchors[t].size());
    const auto map = map_shape(step, in[t], anchors);
    if (!map || (map->fields != kUnknownDim && heads.classes != kUnknownDim && heads.classes != map->fields - kRowHead))
      return refused(step, in,
                     step.is_nhwc ? fmt::format("maps [images, height, width, {} x (5 + classes)]", anchors)
                                  : fmt::format("maps [images, {0} x (5 + classes), height, width] or [images, {0}, height, "
                                                "width, 5 + classes] (`layout: nhwc` where height and width come first)",
                                                anchors));
    if (map->fields != kUnknownDim) heads.classes = map->fields - kRowHead;
    const bool known = map->height != kUnknownDim && map->width != kUnknownDim && heads.rows != kUnknownDim;
    if (known) TIDELINE_CHECK_OK(byte_size(in[t].dtype, std::array{anchors, map->height, map->width}));
    heads.rows = known ? heads.rows + anchors * map->height * map->width : kUnknownDim;
  }
  return heads;
}

// The numbers of one anchor: a row for each cell.
Grid grid_of_anchor(const OutputStep& step, const TensorSpec& spec, std::span<const float> values, const MapShape& map,
                    std::size_t anchor, std::size_t anchors) {
  const auto fields = static_cast<std::size_t>(map.fields);
  const auto cells = static_cast<std::size_t>(map.height * map.width);
  Grid grid{.first = values.data(), .rows = cells, .columns = fields};
  if (step.is_nhwc) {
    grid.first += anchor * fields;
    grid.row_step = anchors * fields;
  } else if (spec.shape.size() == 5) {
    grid.first += anchor * cells * fields;
    grid.row_step = fields;
  } else {
    grid.first += anchor * fields * cells;
    grid.row_step = 1;
    grid.column_step = cells;
  }
  return grid;
}

Status decode_map(const OutputStep& step, std::size_t t, const TensorSpec& spec, std::span<const float> values,
                  Candidates& best) {
  // One of several maps may be empty, and a grid must not point into it.
  if (values.empty()) return {};
  const std::size_t anchors = step.anchors[t].size();
  const MapShape map = *map_shape(step, spec, static_cast<std::int64_t>(anchors));
  const auto width = static_cast<std::size_t>(map.width);
  const auto classes = static_cast<std::size_t>(map.fields - kRowHead);
  const double stride = step.strides[t];
  for (std::size_t a = 0; a < anchors; ++a) {
    const double anchor_width = step.anchors[t][a][0];
    const double anchor_height = step.anchors[t][a][1];
    const Grid grid = grid_of_anchor(step, spec, values, map, a, anchors);
    // Of the classes only those of sure cells are read.
    TIDELINE_CHECK_OK(check_scores(step, spec, grid.part(kCorners, 1), 1));
    for (std::size_t cell = 0; cell < grid.rows; ++cell) {
      const auto field = [&](std::size_t f) { return grid(cell, f); };
      const float objectness = sigmoid(field(4));
      // No class makes more of it.
      if (!best.wants(objectness)) continue;
      const auto emit = [&](float score, std::size_t label) {
        const auto i = static_cast<double>(cell % width);
        const auto j = static_cast<double>(cell / width);
        const double sx = sigmoid(field(0));
        const double sy = sigmoid(field(1));
        if (step.format == BoxFormat::kYolov5) {
          const double sw = 2 * sigmoid(field(2));
          const double sh = 2 * sigmoid(field(3));
          best.add_centre((i + 2 * sx - 0.5) * stride, (j + 2 * sy - 0.5) * stride, anchor_width * sw * sw,
                          anchor_height * sh * sh, score, label);
        } else {
          best.add_centre((i + sx) * stride, (j + sy) * stride, anchor_width * std::exp(field(2)),
                          anchor_height * std::exp(field(3)), score, label);
        }
      };
      const auto of = [&](std::size_t c) { return field(static_cast<std::size_t>(kRowHead) + c); };
      if (step.format == BoxFormat::kYolov2) {
        const Softmax softmax(classes, of);
        for_classes(
            step, classes, best, of, [&](float raw) { return objectness * softmax(raw); }, emit);
      } else {
        for_classes(
            step, classes, best, of, [&](float raw) { return objectness * sigmoid(raw); }, emit);
      }
    }
  }
  return {};
}

// ---- a row or column of numbers for each place ----

// The one tensor of all numbers, or places and scores in two: which is which, in whatever order they come.
std::size_t places_of(std::span<const TensorSpec> in) {
  const auto has_four = [](const TensorSpec& spec) { return has_rank(spec.shape) && spec.shape.back() == kCorners; };
  return in.size() == 2 && !has_four(in[0]) && has_four(in[1]) ? 1 : 0;
}

// Numbers in front of the scores, in their tensor.
std::int64_t row_head(const OutputStep& step, std::size_t tensors) {
  if (tensors == 2) return 0;
  const bool has_objectness = step.format != BoxFormat::kYolov8 && step.has_objectness;
  return has_objectness ? kRowHead : kCorners;
}

std::string expected_rows(const OutputStep& step) {
  const std::string classes = step.background == Background::kNone ? "classes" : "1 + classes";
  if (step.format == BoxFormat::kYolov8) return fmt::format("one tensor [images, 4 + {}, n]", classes);
  if (step.format == BoxFormat::kYolox)
    return fmt::format("one tensor [images, {}, 5 + classes] (the cells of size / strides)", grid_cells(step));
  return fmt::format("one tensor [images, n, {0} + {1}], or two, [images, n, 4] and [images, n, {1}]", row_head(step, 1),
                     classes);
}

// Why one tensor of `depth` numbers for each of `rows` places is rather another format's, or nothing.
std::string likely_format(const OutputStep& step, std::int64_t rows, std::int64_t depth) {
  // No detector has fewer places than this, but those for the smallest pictures.
  constexpr std::int64_t kUprightMin = 64;
  constexpr std::int64_t kFinishedMin = 50;
  const bool columns = step.format == BoxFormat::kYolov8;
  if (columns && rows == 6 && depth >= kFinishedMin)
    return "which usually is x1, y1, x2, y2, score and class of each box: set `format: detections`, without `nms`";
  if (rows < kUprightMin || depth <= 3 * rows) return "";
  return columns ? "which is transposed: set `format: rows`, with `objectness: false` where there is none"
                 : "which is transposed: set `format: yolov8`";
}

Result<HeadShape> rows_shape(const OutputStep& step, std::span<const TensorSpec> in) {
  const std::string expected = expected_rows(step);
  if (in.size() != 1 && (in.size() != 2 || step.format != BoxFormat::kRows)) return refused(step, in, expected);
  for (const TensorSpec& spec : in)
    if (!has_rank(spec.shape)) return HeadShape{kUnknownDim, kUnknownDim};
  const TensorSpec& places = in[places_of(in)];
  const TensorSpec& scores = in[in.size() - 1 - places_of(in)];
  if (places.shape.size() != 3 || scores.shape.size() != 3) return refused(step, in, expected);
  const bool columns = step.format == BoxFormat::kYolov8;
  HeadShape heads{scores.shape[columns ? 2 : 1], kUnknownDim};
  if (in.size() == 2 && (!fits(places.shape[2], kCorners) || (heads.rows != kUnknownDim && !fits(places.shape[1], heads.rows))))
    return refused(step, in, expected);
  if (step.format == BoxFormat::kYolox && !fits(heads.rows, grid_cells(step))) return refused(step, in, expected);
  const std::int64_t depth = scores.shape[columns ? 1 : 2];
  if (depth == kUnknownDim) return heads;
  if (const std::string other = in.size() == 1 ? likely_format(step, heads.rows, depth) : ""; !other.empty())
    return refused(step, in, expected, other);
  heads.classes = depth - row_head(step, in.size()) - (step.background == Background::kNone ? 0 : 1);
  if (heads.classes < 1) return refused(step, in, expected);
  if (step.classes == 0) return heads;
  const std::int64_t unread = heads.classes - step.classes;
  if (unread < 0) return refused(step, in, fmt::format("{} classes, as `classes` says", step.classes));
  if (unread == 1) return refused(step, in, fmt::format("upright boxes; {}", likely_extra(1, step.classes)));
  heads.classes = step.classes;
  return heads;
}

Grid grid_of_tensor(const TensorSpec& spec, std::span<const float> values, bool columns) {
  const auto rows = static_cast<std::size_t>(spec.shape[columns ? 2 : 1]);
  const auto numbers = static_cast<std::size_t>(spec.shape[columns ? 1 : 2]);
  if (columns) return {values.data(), rows, numbers, 1, rows};
  return {values.data(), rows, numbers, numbers, 1};
}

// The place of a row, with YOLOX's grids behind each other.
class Cells {
 public:
  explicit Cells(const OutputStep& step) : step_(step) {}
  // Centre and size in pixels; `row` rises from call to call.
  std::array<double, 4> place(std::size_t row, const std::array<double, 4>& raw) {
    auto grid = grid_of(step_, step_.strides[scale_]);
    while (row - begin_ >= static_cast<std::size_t>(grid[0] * grid[1])) {
      begin_ += static_cast<std::size_t>(grid[0] * grid[1]);
      grid = grid_of(step_, step_.strides[++scale_]);
    }
    const double stride = step_.strides[scale_];
    const auto width = static_cast<std::size_t>(grid[0]);
    return {(static_cast<double>((row - begin_) % width) + raw[0]) * stride,
            (static_cast<double>((row - begin_) / width) + raw[1]) * stride, std::exp(raw[2]) * stride,
            std::exp(raw[3]) * stride};
  }

 private:
  const OutputStep& step_;
  std::size_t scale_ = 0;
  std::size_t begin_ = 0;  // of that scale's grid
};

Status decode_rows(const OutputStep& step, std::span<const TensorSpec> specs, const std::vector<Floats>& heads,
                   std::size_t classes, Candidates& best) {
  const bool columns = step.format == BoxFormat::kYolov8;
  const std::size_t of_places = places_of(specs);
  const std::size_t of_scores = specs.size() - 1 - of_places;
  const Grid places = grid_of_tensor(specs[of_places], heads[of_places].values(), columns).part(0, kCorners);
  const auto head = static_cast<std::size_t>(row_head(step, specs.size()));
  const std::size_t objectness = head == kRowHead ? 1 : 0;
  const Grid all = grid_of_tensor(specs[of_scores], heads[of_scores].values(), columns);
  const std::size_t background = step.background == Background::kNone ? 0 : 1;
  // Objectness, background, classes; what lies behind them is not read.
  const std::size_t read = objectness + (step.classes > 0 ? background + classes : all.columns - head);
  const Grid scores = all.part(head - objectness, read);
  if (specs.size() == 1 && step.format == BoxFormat::kRows && all.columns == 6)
    TIDELINE_CHECK_OK(check_unfinished(step, specs[0], all));
  TIDELINE_CHECK_OK(check_scores(step, specs[of_scores], scores, objectness));
  TIDELINE_CHECK_OK(check_places(step, specs[of_places], places));
  const std::size_t first = objectness + (step.background == Background::kFirst ? 1 : 0);
  const double x_scale = step.is_relative ? step.size[0] : 1;
  const double y_scale = step.is_relative ? step.size[1] : 1;
  Cells cells(step);
  for (std::size_t row = 0; row < places.rows; ++row) {
    std::array<double, 4> box{places(row, 0), places(row, 1), places(row, 2), places(row, 3)};
    if (step.format == BoxFormat::kYolox) box = cells.place(row, box);
    const auto emit = [&](float score, std::size_t label) {
      const std::array<double, 4> at{box[0] * x_scale, box[1] * y_scale, box[2] * x_scale, box[3] * y_scale};
      if (step.has_corners)
        best.add_corners(at[0], at[1], at[2], at[3], score, label);
      else
        best.add_centre(at[0], at[1], at[2], at[3], score, label);
    };
    const auto of = [&](std::size_t c) { return scores(row, first + c); };
    const float sure = objectness == 0 ? 1.0F : step.scores == ScoreRule::kAsTheyAre ? scores(row, 0) : sigmoid(scores(row, 0));
    // No class makes more of it than rounding does.
    if (!best.wants(sure * (1 + kScoreRoom))) continue;
    switch (step.scores) {
      case ScoreRule::kSoftmax: {
        const Softmax softmax(read - objectness, [&](std::size_t c) { return scores(row, objectness + c); });
        for_classes(
            step, classes, best, of, [&](float raw) { return sure * softmax(raw); }, emit);
        break;
      }
      case ScoreRule::kSigmoid:
        for_classes(
            step, classes, best, of, [&](float raw) { return sure * sigmoid(raw); }, emit);
        break;
      case ScoreRule::kAsTheyAre:
        for_classes(
            step, classes, best, of, [&](float raw) { return sure * raw; }, emit);
        break;
    }
  }
  return {};
}

// ---- places beside priors ----

Result<HeadShape> ssd_shape(const OutputStep& step, std::span<const TensorSpec> in) {
  const std::int64_t priors = prior_count(step);
  const std::string expected = fmt::format("two tensors, [images, {0}, 4] and [images, {0}, 1 + classes], of {0} priors", priors);
  if (in.size() != 2) return refused(step, in, expected);
  for (const TensorSpec& spec : in)
    if (!has_rank(spec.shape)) return HeadShape{priors, kUnknownDim};
  const auto& places = in[0].shape;
  const auto& scores = in[1].shape;
  if (places.size() != 3 || scores.size() != 3 || !fits(places[1], priors) || !fits(scores[1], priors) ||
      !fits(places[2], kCorners))
    return refused(step, in, expected);
  if (scores[2] != kUnknownDim && scores[2] < 2) return refused(step, in, expected);
  return HeadShape{priors, scores[2] == kUnknownDim ? kUnknownDim : scores[2] - 1};
}

Status decode_ssd(const OutputStep& step, std::span<const TensorSpec> specs, const std::vector<Floats>& heads,
                  std::size_t classes, Candidates& best) {
  const std::span<const float> places = heads[0].values();
  const Grid scores = grid_of_tensor(specs[1], heads[1].values(), false);
  TIDELINE_CHECK_OK(check_scores(step, specs[1], scores, 0));
  std::size_t row = 0;
  for (const Prior& prior : priors_of(step)) {
    const float* const place = places.data() + row * static_cast<std::size_t>(kCorners);
    const auto emit = [&](float score, std::size_t label) {
      best.add_centre(prior.cx + step.variances[0] * place[0] * prior.width,
                      prior.cy + step.variances[0] * place[1] * prior.height,
                      prior.width * std::exp(step.variances[1] * place[2]), prior.height * std::exp(step.variances[1] * place[3]),
                      score, label);
    };
    const auto of = [&](std::size_t c) { return scores(row, 1 + c); };
    switch (step.scores) {
      case ScoreRule::kSoftmax: {
        const Softmax softmax(classes + 1, [&](std::size_t c) { return scores(row, c); });
        for_classes(step, classes, best, of, softmax, emit);
        break;
      }
      case ScoreRule::kSigmoid: for_classes(step, classes, best, of, sigmoid, emit); break;
      case ScoreRule::kAsTheyAre:
        for_classes(
            step, classes, best, of, [](float value) { return value; }, emit);
        break;
    }
    ++row;
  }
  return {};
}

float area(const Box& box) { return (box.x2 - box.x1) * (box.y2 - box.y1); }

bool overlaps(const Box& a, const Box& b, double iou) {
  const float width = std::min(a.x2, b.x2) - std::max(a.x1, b.x1);
  const float height = std::min(a.y2, b.y2) - std::max(a.y1, b.y1);
  if (width <= 0 || height <= 0) return false;
  const double common = double{width} * height;
  // With rounding, equal boxes could seem to overlap by more than 1.
  return iou < 1 && common > iou * (double{area(a)} + area(b) - common);
}

bool is_box(const Box& box) {
  return std::isfinite(box.x1) && std::isfinite(box.y1) && std::isfinite(box.x2) && std::isfinite(box.y2) &&
         std::isfinite(box.score) && std::isfinite(box.label);
}

}  // namespace

Result<HeadShape> head_shape(const OutputStep& step, std::span<const TensorSpec> in) {
  if (std::ranges::any_of(in, [](const TensorSpec& spec) { return spec.shape.empty(); }))
    return refused(step, in, "tensors with at least one dimension");
  if (step.format == BoxFormat::kDetections) return detections_shape(step, in);
  HeadShape heads;
  if (has_maps(step.format)) {
    TIDELINE_TRY(heads, maps_shape(step, in));
  } else if (step.format == BoxFormat::kSsd) {
    TIDELINE_TRY(heads, ssd_shape(step, in));
  } else {
    TIDELINE_TRY(heads, rows_shape(step, in));
  }
  TIDELINE_CHECK_OK(check_classes(step, in, heads.classes));
  heads.pictures = kUnknownDim;
  for (const TensorSpec& spec : in) {
    const std::int64_t pictures = has_rank(spec.shape) ? spec.shape[0] : kUnknownDim;
    if (pictures != kUnknownDim && !fits(heads.pictures, pictures)) return refused(step, in, "heads of the same images");
    if (pictures != kUnknownDim) heads.pictures = pictures;
  }
  return heads;
}

Result<std::vector<Box>> decode_boxes(const OutputStep& step, std::span<const TensorView> in) {
  std::vector<TensorSpec> specs;
  std::vector<Floats> heads;
  for (const TensorView& tensor : in) {
    specs.push_back(*tensor.spec);
    TIDELINE_TRY(Floats values, step.format == BoxFormat::kDetections ? Floats::of_numbers(tensor) : Floats::of(tensor));
    heads.push_back(std::move(values));
  }
  TIDELINE_TRY(const HeadShape shape, head_shape(step, specs));
  if (shape.pictures != 1) return refused(step, specs, "the heads of one image");
  if (shape.rows == 0) return std::vector<Box>();
  const auto classes = static_cast<std::size_t>(shape.classes);
  Candidates best(step);
  if (has_maps(step.format)) {
    for (std::size_t t = 0; t < heads.size(); ++t) TIDELINE_CHECK_OK(decode_map(step, t, specs[t], heads[t].values(), best));
  } else if (step.format == BoxFormat::kSsd) {
    TIDELINE_CHECK_OK(decode_ssd(step, specs, heads, classes, best));
  } else if (step.format == BoxFormat::kDetections) {
    TIDELINE_CHECK_OK(read_detections(step, specs, heads, best));
  } else {
    TIDELINE_CHECK_OK(decode_rows(step, specs, heads, classes, best));
  }
  return best.take();
}

Result<std::vector<Box>> suppress(std::span<const Box> candidates, const OutputStep& step, std::uint64_t& comparisons) {
  constexpr std::uint64_t kComparisonsMax = limits::kBoxCandidatesMax * limits::kBoxesMax;
  std::vector<Box> sorted;
  std::copy_if(candidates.begin(), candidates.end(), std::back_inserter(sorted), is_box);
  std::stable_sort(sorted.begin(), sorted.end(), [](const Box& a, const Box& b) { return a.score > b.score; });
  std::vector<Box> kept;
  for (const Box& box : sorted) {
    if (kept.size() == boxes_max_of(step)) break;
    const auto same = std::ranges::find_if(
        kept, [&](const Box& better) { return overlaps(better, box, better.label == box.label ? step.iou : step.label_iou); });
    comparisons += static_cast<std::uint64_t>(same - kept.begin());
    if (comparisons > kComparisonsMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the step 'nms' cannot compare {} candidates with each other: raise `score` of the step before, "
                               "or set its `candidates`",
                               sorted.size())};
    if (same == kept.end()) kept.push_back(box);
  }
  return kept;
}

std::vector<Box> without_second_labels(std::span<const Box> boxes) {
  std::vector<Box> kept;
  for (const Box& box : boxes) {
    const auto is_same_object = [&](const Box& better) {
      return better.label != box.label && overlaps(better, box, kSameObjectIou);
    };
    if (std::ranges::none_of(kept, is_same_object)) kept.push_back(box);
  }
  return kept;
}

}  // namespace tideline
