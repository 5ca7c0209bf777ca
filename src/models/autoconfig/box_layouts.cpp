#include "models/autoconfig/box_layouts.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>

#include "models/output/floats.h"

namespace tideline::layouts {
namespace {

using enum BoxColumn;

// Larger coordinates are pixels.
constexpr float kRelativeMax = 2;
constexpr double kCandidateScore = 0.25, kFinalScore = 0.5;

// An output with a row for each box.
struct Table {
  explicit Table(const Numbers& output, bool transposed = false)
      : values(&output.values),
        rows(output.values.empty() ? 0 : output.dim(transposed ? 0 : 1)),
        columns(output.dim(transposed ? 1 : 0)),
        is_transposed(transposed) {}
  float operator()(std::int64_t row, std::int64_t column) const {
    return (*values)[static_cast<std::size_t>(is_transposed ? column * rows + row : row * columns + column)];
  }
  std::int64_t count(const auto& is_true_of_row) const {
    std::int64_t found = 0;
    for (std::int64_t row = 0; row < rows; ++row) found += is_true_of_row(row) ? 1 : 0;
    return found;
  }

  const std::vector<float>* values;
  std::int64_t rows;
  std::int64_t columns;
  bool is_transposed;
};

float largest_coordinate(const Table& table, std::int64_t first = 0) {
  float most = 0;
  for (std::int64_t row = 0; row < table.rows; ++row)
    for (std::int64_t i = first; i < first + 4; ++i) most = std::max(most, std::abs(table(row, i)));
  return most;
}

bool is_relative(const Table& table, std::int64_t first = 0) {
  const float most = largest_coordinate(table, first);
  return most > 0 && most <= kRelativeMax;
}

// Whether the first four columns are x1, y1, x2, y2 and not centre and size: the size of a box seldom exceeds its centre.
bool has_corners(const Table& table) {
  return table.count([&](std::int64_t row) { return table(row, 2) > table(row, 0) && table(row, 3) > table(row, 1); }) >
         9 * table.count([&](std::int64_t row) { return table(row, 2) < table(row, 0) || table(row, 3) < table(row, 1); });
}

// Whether the fifth column of a row for each cell is an objectness. Behind one the classes share a probability of about 1 even
// where there is nothing, and an object has both high; without one every score of an empty cell is near 0.
bool has_objectness(const Table& table) {
  constexpr float kHigh = 0.25F, kEmptySum = 0.05F;
  std::int64_t empty = 0;
  for (std::int64_t row = 0; row < table.rows; ++row) {
    float sum = 0, best = 0;
    for (std::int64_t c = 5; c < table.columns; ++c) {
      sum += table(row, c);
      best = std::max(best, table(row, c));
    }
    if (table(row, 4) >= kHigh && best >= kHigh) return true;
    empty += sum < kEmptySum ? 1 : 0;
  }
  return 2 * empty < table.rows;
}

// Offsets, distances and probabilities have the shape of decoded boxes too. Decoded candidates have positive sizes whatever their
// scores are, and they spread over the image.
bool are_decoded(const Table& table, const OutputStep& step, const TrialOutputs& trial) {
  constexpr std::int64_t kBoxesToJudge = 32;
  const auto width = static_cast<float>(trial.width), height = static_cast<float>(trial.height);
  const float across = step.is_relative ? width : 1, down = step.is_relative ? height : 1;
  std::int64_t boxes = 0, negative = 0, top_left = 0, wide = 0;
  std::array<float, 4> previous{};
  for (std::int64_t row = 0; row < table.rows; ++row) {
    std::array box{table(row, 0) * across, table(row, 1) * down, table(row, 2) * across, table(row, 3) * down};
    if (step.has_corners) box = {(box[0] + box[2]) / 2, (box[1] + box[3]) / 2, box[2] - box[0], box[3] - box[1]};
    const bool is_padding = box == previous || (std::abs(box[2]) <= 1 && std::abs(box[3]) <= 1);
    previous = box;
    if (is_padding) continue;
    ++boxes;
    negative += box[2] < 0 || box[3] < 0 ? 1 : 0;
    top_left += box[0] < width / 3 && box[1] < height / 3 ? 1 : 0;
    wide += box[2] > width / 3 ? 1 : 0;
  }
  if (boxes < kBoxesToJudge) return true;
  // Most anchors are small, whereas the sigmoid of a raw size is about a half.
  if (step.is_relative && table.rows == 3 * trial.cells() && 2 * wide > boxes) return false;
  // Queries, unlike cells, may gather around one object.
  return 4 * negative < boxes && (!trial.is_dense(table.rows) || 3 * top_left < 2 * boxes);
}

OutputStep boxes_step(BoxFormat format, double score) { return {.kind = OutputKind::kBoxes, .format = format, .score = score}; }

void make_relative(OutputStep& step, const TrialOutputs& trial) {
  step.is_relative = true;
  step.size = {trial.width, trial.height};
}

// Whether a list has all candidates, as in DeepStream's exports. A round number of rows is a selection.
bool lacks_nms(const Match& match) {
  const Clues& clues = match.trial.clues;
  const std::int64_t rows = match.read[0]->dim(1);
  return !clues.suppresses && !clues.has_open_rows(match.read[0]->spec.name) && match.trial.is_dense(rows) &&
         (rows > kSelectedBoxesMax || rows % 100 != 0);
}

enum class Unit : std::uint8_t { kByValues, kPixels, kRelative };

// No columns stand for x1, y1, x2, y2, score, class.
Decoding box_list(const Match& match, std::vector<BoxColumn> columns, Unit unit = Unit::kByValues) {
  const bool needs_nms = lacks_nms(match);
  OutputStep step =
      boxes_step(BoxFormat::kDetections, needs_nms || match.trial.clues.is_ultralytics() ? kCandidateScore : kFinalScore);
  const auto first = std::ranges::find_if(columns, [](BoxColumn column) { return column < kScore; }) - columns.begin();
  if (unit == Unit::kRelative || (unit == Unit::kByValues && is_relative(Table(*match.read[0]), first)))
    make_relative(step, match.trial);
  step.columns = std::move(columns);
  return {step, needs_nms,
          needs_nms ? "boxes with score and class, before non-maximum suppression" : "final boxes with score and class"};
}

std::optional<Decoding> if_final(Decoding decoding) {
  if (decoding.needs_nms) return std::nullopt;
  return decoding;
}

// For exporters that count classes from 1, unless the trial has found a class 0.
Decoding counted_from_one(Decoding decoding, const Match& match) {
  const std::vector<float>& scores = match.read[1]->values;
  const std::vector<float>& ids = match.read[2]->values;
  for (std::size_t i = 0; i < std::min(ids.size(), scores.size()); ++i)
    if (ids[i] == 0 && scores[i] > 0) return decoding;
  decoding.step.background = Background::kFirst;
  decoding.description += "; classes count from 1";
  return decoding;
}

std::string unread_values_note(bool is_pose) {
  return fmt::format("the {} are not read: only boxes are", is_pose ? "pose key points" : "segmentation masks");
}

// By its name, one of the first DETRs, whose last class is "no object".
bool is_original_detr(const Clues& clues) {
  for (const std::string_view later :
       {"rt_detr", "rt-detr", "rtdetr", "deformable", "conditional", "rf-detr", "rf_detr", "rfdetr"})
    if (clues.says(later)) return false;
  return clues.says("detr") || clues.says("yolos");
}

// Sets `scores` and `background`. Most candidates show nothing, so a background class wins in most rows.
void set_score_rule(const Table& table, const Clues& clues, OutputStep& step) {
  const std::int64_t labels = std::ssize(clues.labels);
  std::int64_t first = 0, last = 0;
  bool are_scores = true;
  double sum = 0;
  for (std::int64_t row = 0; row < table.rows; ++row) {
    std::int64_t best = 0;
    for (std::int64_t c = 0; c < table.columns; ++c) {
      if (table(row, c) > table(row, best)) best = c;
      are_scores = are_scores && table(row, c) >= 0 && table(row, c) <= 1;
      sum += table(row, c);
    }
    first += best == 0 ? 1 : 0;
    // Before a sigmoid the numbers of an empty row are all below 0, whichever is the largest.
    last += best == table.columns - 1 && table(row, best) > 0 ? 1 : 0;
  }
  const bool adds_up = are_scores && std::abs(sum / static_cast<double>(table.rows) - 1) < 0.01;
  const bool looks_so = adds_up || (!are_scores && (is_original_detr(clues) || last * 10 > table.rows * 6));
  const bool has_background = table.columns > 1 && (labels > 0 ? table.columns == labels + 1 : looks_so);
  if (has_background) step.background = first > last && !is_original_detr(clues) ? Background::kFirst : Background::kLast;
  if (!are_scores) step.scores = has_background ? ScoreRule::kSoftmax : ScoreRule::kSigmoid;
}

std::string describe_pair(const Match& match) {
  return fmt::format("{} candidate boxes, with {} values each in a separate tensor", match.read[1]->dim(1),
                     match.read[1]->dim(0));
}

Decoding queries(const Match& match, ScoreRule rule, Background background) {
  OutputStep step = boxes_step(BoxFormat::kRows, kFinalScore);
  step.scores = rule;
  step.background = background;
  make_relative(step, match.trial);
  return {step, false, describe_pair(match)};
}

// Of one tensor with coordinates and class scores.
bool are_candidates(const Table& table, const OutputStep& step, const TrialOutputs& trial) {
  if (table.rows == 0 || trial.clues.suppresses) return false;
  if (trial.clues.is_ultralytics()) return true;
  // Any table of probabilities or key points lies between 0 and 1, so its length must be that of a grid or of DETR's queries.
  const bool has_queries = !table.is_transposed && (table.rows % 50 == 0 || trial.clues.says("detr"));
  return (!step.is_relative || trial.is_dense(table.rows) || has_queries) && are_decoded(table, step, trial);
}

// Nearly all cells are empty, so each anchor's objectness is far below 0. Anchor-free heads have other values in its place.
bool has_objectness_logits(const Numbers& head) {
  constexpr std::int64_t kAnchors = 3, kObjectness = 4;
  const std::vector<std::int64_t>& shape = head.spec.shape;
  const bool is_planar = head.rank() == 4;
  const std::int64_t cells = shape[2] * shape[3], values = is_planar ? shape[1] / kAnchors : shape[4];
  if (values <= kObjectness || shape[1] != (is_planar ? kAnchors * values : kAnchors)) return false;
  for (std::int64_t anchor = 0; anchor < kAnchors; ++anchor) {
    std::int64_t empty = 0;
    for (std::int64_t cell = 0; cell < cells; ++cell) {
      const std::int64_t at = anchor * values * cells + (is_planar ? kObjectness * cells + cell : cell * values + kObjectness);
      empty += head.values[static_cast<std::size_t>(at)] < -2 ? 1 : 0;
    }
    if (2 * empty < cells) return false;
  }
  return true;
}

}  // namespace

std::optional<Decoding> corners_score_class(const Match& match) {
  const Table table(*match.read[0]);
  if (!lacks_nms(match) || has_corners(table)) return box_list(match, {});
  // One class behind an objectness has this shape too, and its score may be 1 throughout.
  if (table.count([&](std::int64_t row) { return table(row, 5) != 1; }) == 0) return std::nullopt;
  // So do the candidates of Ultralytics, which lists no classes beside centres.
  if (match.trial.clues.is_ultralytics() && table.columns - std::ssize(match.trial.clues.labels) >= 4) return std::nullopt;
  return box_list(match, {kCx, kCy, kWidth, kHeight, kScore, kClass});
}

std::optional<Decoding> corners_score_class_and_masks(const Match& match) {
  const Numbers& output = *match.read[0];
  if (output.dim(0) <= 7 || output.dim(1) > kSelectedBoxesMax) return std::nullopt;
  Decoding decoding = box_list(match, {kX1, kY1, kX2, kY2, kScore, kClass});
  decoding.note = unread_values_note(match.trial.clues.metadata("task") == "pose");
  return decoding;
}

std::optional<Decoding> relative_centre_score_class(const Match& match) {
  const Table table(*match.read[0]);
  const Clues& clues = match.trial.clues;
  if (largest_coordinate(table) > kRelativeMax) return std::nullopt;
  const bool has_centres = is_relative(table) && !rules_out_relative_boxes(match) && !has_corners(table) && !lacks_nms(match);
  // No values tell a centre from a corner with the same size, so the exporter must be known.
  const bool is_older_export = clues.is_ultralytics() && clues.metadata("head").empty();
  if (!clues.declares_rtdetr() && !(has_centres && is_older_export)) return std::nullopt;
  return box_list(match, {kCx, kCy, kWidth, kHeight, kScore, kClass}, Unit::kRelative);
}

std::optional<Decoding> class_score_corners(const Match& match) {
  const Unit unit = match.trial.clues.takes("scale_factor") ? Unit::kPixels : Unit::kByValues;
  return if_final(box_list(match, {kClass, kScore, kX1, kY1, kX2, kY2}, unit));
}

std::optional<Decoding> image_corners_score_class(const Match& match) {
  return if_final(box_list(match, {kUnread, kX1, kY1, kX2, kY2, kScore, kClass}));
}

std::optional<Decoding> image_corners_class_score(const Match& match) {
  return if_final(box_list(match, {kUnread, kX1, kY1, kX2, kY2, kClass, kScore}));
}

std::optional<Decoding> image_class_score_corners(const Match& match) {
  const bool is_caffe = match.read[0]->rank() == 4;
  Decoding decoding =
      box_list(match, {kUnread, kClass, kScore, kX1, kY1, kX2, kY2}, is_caffe ? Unit::kRelative : Unit::kByValues);
  return is_caffe ? decoding : if_final(decoding);
}

std::optional<Decoding> separate_lists(const Match& match) {
  const Table table(*match.read[0]);
  // Only a list of candidates is free of filler rows, which may look like either form.
  if (lacks_nms(match) && largest_coordinate(table) > 0 && !has_corners(table))
    return box_list(match, {kCx, kCy, kWidth, kHeight, kScore, kClass});
  return box_list(match, {});
}

std::optional<Decoding> pixel_lists(const Match& match) { return box_list(match, {}, Unit::kPixels); }

std::optional<Decoding> torchvision_lists(const Match& match) {
  if (match.read[0]->rank() != 2 || !is_whole(match.read[2]->spec.dtype) || lacks_nms(match)) return std::nullopt;
  return counted_from_one(box_list(match, {}), match);
}

std::optional<Decoding> tensorflow_lists(const Match& match) {
  if (!match.read[0]->spec.name.starts_with("detection_boxes") || match.read[1]->is_named({"anchor", "multiclass"}))
    return std::nullopt;
  return counted_from_one(box_list(match, {kY1, kX1, kY2, kX2, kScore, kClass}, Unit::kRelative), match);
}

std::optional<Decoding> tensorflow_lite_lists(const Match& match) {
  const std::vector<Numbers>& outputs = match.trial.outputs;
  if (outputs.size() != 4 || match.read[0]->rank() != 3) return std::nullopt;
  // TensorFlow 1 writes boxes, classes, scores and count; TensorFlow 2 writes scores, boxes, count and classes.
  const auto is_order = [&](std::size_t boxes, std::size_t scores, std::size_t classes) {
    return match.read == std::vector{&outputs[boxes], &outputs[scores], &outputs[classes]};
  };
  if (!is_order(0, 2, 1) && !is_order(1, 0, 3)) return std::nullopt;
  return box_list(match, {kY1, kX1, kY2, kX2, kScore, kClass}, Unit::kRelative);
}

std::optional<Decoding> softmax_queries(const Match& match) { return queries(match, ScoreRule::kSoftmax, Background::kLast); }

std::optional<Decoding> sigmoid_queries(const Match& match) { return queries(match, ScoreRule::kSigmoid, Background::kNone); }

std::optional<Decoding> candidates_and_scores(const Match& match) {
  const TrialOutputs& trial = match.trial;
  const Table boxes(*match.read[0]);
  const bool is_dense = trial.is_dense(boxes.rows);
  OutputStep step = boxes_step(BoxFormat::kRows, is_dense ? kCandidateScore : kFinalScore);
  set_score_rule(Table(*match.read[1]), trial.clues, step);
  if (largest_coordinate(boxes) <= kRelativeMax) make_relative(step, trial);
  step.has_corners = !is_original_detr(trial.clues) && has_corners(boxes);
  if (!are_decoded(boxes, step, trial)) return std::nullopt;
  return Decoding{step, is_dense, describe_pair(match)};
}

std::optional<Decoding> ssd300_offsets(const Match& match) {
  constexpr std::int64_t kPriors = 8732;
  const TrialOutputs& trial = match.trial;
  if (match.read[0]->dim(1) != kPriors || trial.width != 300) return std::nullopt;
  const bool are_scores = std::ranges::all_of(match.read[1]->values, [](float value) { return value >= 0 && value <= 1; });
  OutputStep step = boxes_step(BoxFormat::kSsd, 0.4);
  step.size = {trial.width, trial.height};
  step.every_class = true;
  step.scores = are_scores ? ScoreRule::kAsTheyAre : ScoreRule::kSoftmax;
  constexpr std::array<std::array<double, 4>, 6> kMaps{
      {{38, 8, 30, 60}, {19, 16, 60, 111}, {10, 32, 111, 162}, {5, 64, 162, 213}, {3, 100, 213, 264}, {1, 300, 264, 315}}};
  for (const auto& [cells, stride, min, max] : kMaps) {
    PriorMap map{.cells = {static_cast<std::uint32_t>(cells), static_cast<std::uint32_t>(cells)},
                 .min = min,
                 .max = max,
                 .ratios = {2},
                 .step = {stride, stride}};
    if (cells > 3 && cells < 38) map.ratios = {2, 3};
    step.priors.push_back(std::move(map));
  }
  return Decoding{step, true, "offsets from 8732 priors"};
}

std::optional<Decoding> candidate_columns(const Match& match) {
  const Clues& clues = match.trial.clues;
  const Table table(*match.read[0], true);
  Decoding decoding{boxes_step(BoxFormat::kYolov8, kCandidateScore), true,
                    fmt::format("{} candidate boxes, each with 4 + {} values", table.rows, table.columns - 4)};
  decoding.step.has_corners = !clues.is_ultralytics() && has_corners(table);
  if (const std::int64_t unread = table.columns - 4 - std::ssize(clues.labels); clues.has_own_labels && unread > 0) {
    constexpr std::int64_t kMaskCoefficients = 32;
    decoding.step.classes = static_cast<std::uint32_t>(clues.labels.size());
    decoding.note = unread_values_note(clues.metadata("task") == "pose" || unread != kMaskCoefficients);
  }
  if (is_relative(table)) make_relative(decoding.step, match.trial);
  if (!are_candidates(table, decoding.step, match.trial)) return std::nullopt;
  return decoding;
}

std::optional<Decoding> candidate_rows(const Match& match) {
  const TrialOutputs& trial = match.trial;
  const Table table(*match.read[0]);
  const bool is_dense = trial.is_dense(table.rows);
  // A short table without any box may as well be an empty list of final boxes.
  const bool may_be_list = !is_dense && table.columns <= 7 && largest_coordinate(table) == 0;
  if (table.rows <= table.columns / 4 || may_be_list) return std::nullopt;
  OutputStep step = boxes_step(BoxFormat::kRows, is_dense ? kCandidateScore : kFinalScore);
  constexpr std::int64_t kCocoClasses = 80;
  if (!trial.clues.labels.empty())
    step.has_objectness = table.columns != 4 + std::ssize(trial.clues.labels);
  else if (table.columns == 4 + 1 || table.columns == 4 + kCocoClasses)
    step.has_objectness = false;
  else
    step.has_objectness =
        table.columns == 5 + kCocoClasses || table.rows == 3 * trial.cells() || (is_dense && has_objectness(table));
  if (is_relative(table) || (!is_dense && largest_coordinate(table) == 0)) make_relative(step, trial);
  step.has_corners = !trial.clues.is_ultralytics() && (is_dense || !step.is_relative) && has_corners(table);
  if (!are_candidates(table, step, trial)) return std::nullopt;
  return Decoding{step, is_dense, fmt::format("{} candidate boxes, each with {} values", table.rows, table.columns)};
}

std::optional<Decoding> yolox_cells(const Match& match) {
  const TrialOutputs& trial = match.trial;
  const Table table(*match.read[0]);
  const bool has_pixels = largest_coordinate(table) >= static_cast<float>(std::min(trial.width, trial.height)) / 2;
  // The first two values are offsets from the cell. Other heads have four distances to the box's sides here.
  const std::int64_t distant = table.count([&](std::int64_t row) { return table(row, 0) + table(row, 1) > 3; });
  if (table.rows != trial.cells() || has_pixels || 2 * distant > table.rows) return std::nullopt;
  OutputStep step = boxes_step(BoxFormat::kYolox, kCandidateScore);
  step.size = {trial.width, trial.height};
  step.strides = {8, 16, 32};
  return Decoding{step, true, fmt::format("{} candidate boxes, each with {} values before decoding", table.rows, table.columns)};
}

std::optional<Decoding> anchor_grids(const Match& match) {
  using Anchors = std::vector<std::vector<std::array<double, 2>>>;
  static const Anchors kOfV5{
      {{10, 13}, {16, 30}, {33, 23}}, {{30, 61}, {62, 45}, {59, 119}}, {{116, 90}, {156, 198}, {373, 326}}};
  static const Anchors kOfV2{{{18.33, 21.68}, {59.98, 66}, {106.83, 175.18}, {252.25, 112.89}, {312.66, 293.38}}};
  const bool is_v2 = match.read.size() == 1;
  const BoxFormat later = match.trial.clues.says("yolov3") ? BoxFormat::kYolov3 : BoxFormat::kYolov5;
  OutputStep step = boxes_step(is_v2 ? BoxFormat::kYolov2 : later, kCandidateScore);
  step.anchors = is_v2 ? kOfV2 : kOfV5;
  for (const Numbers* head : match.read) {
    const std::int64_t cells = head->spec.shape[3];
    const double stride = match.trial.width / static_cast<double>(cells);
    if (match.trial.width % cells != 0 || (!step.strides.empty() && stride <= step.strides.back())) return std::nullopt;
    if (!is_v2 && !has_objectness_logits(*head)) return std::nullopt;
    step.strides.push_back(stride);
  }
  return Decoding{step, true, "one tensor of raw numbers for each scale; the anchors are those of COCO"};
}

bool rules_out_relative_boxes(const Match& match) {
  const Table table(*match.read[0]);
  return largest_coordinate(table) > kRelativeMax ||
         table.count([&](std::int64_t row) { return table(row, 2) < 0 || table(row, 3) < 0; }) > 0;
}

bool misreads_whole_numbers(const Match& match, const OutputStep& step) {
  constexpr std::int64_t kListColumnsMax = 7;
  const bool is_list = step.format == BoxFormat::kDetections;
  if (match.read.size() > 1 || !(is_list || step.format == BoxFormat::kRows || step.format == BoxFormat::kYolov8)) return false;
  const Table table(*match.read[0], step.format == BoxFormat::kYolov8);
  // In a grid or a wide table, a class may have the score 0 or 1 throughout.
  const bool may_be_list = table.columns <= kListColumnsMax && !match.trial.is_dense(table.rows);
  const std::vector<BoxColumn> columns =
      step.columns.empty() ? std::vector<BoxColumn>{kX1, kY1, kX2, kY2, kScore, kClass} : step.columns;
  const auto has_fractions = [&](std::int64_t column) {
    return table.count([&](std::int64_t row) { return table(row, column) != std::floor(table(row, column)); }) > 0;
  };
  // No exporter rounds only some coordinates of its candidates.
  const bool is_unrounded = !is_list && may_be_list && std::ranges::any_of(std::array{0, 1, 2, 3}, has_fractions);
  for (std::int64_t c = 0; c < (is_list ? std::min(table.columns, std::ssize(columns)) : table.columns); ++c) {
    const BoxColumn role = is_list ? columns[static_cast<std::size_t>(c)] : c < 4 ? kCx : kScore;
    const bool needs_fractions = role < kScore ? step.is_relative || is_unrounded : role == kScore && may_be_list;
    if (needs_fractions && !has_fractions(c)) return true;
  }
  return false;
}

}  // namespace tideline::layouts
