#include "models/autoconfig/box_guess.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "models/output/floats.h"

namespace tideline {
namespace {

// Detectors that finish their boxes answer with at most so many.
constexpr std::int64_t kFinishedMax = 1000;
// Places above it are no parts of a picture.
constexpr float kPartsMax = 2;
// Of places in SSD's own networks of 300 pixels.
constexpr std::int64_t kSsd300Priors = 8732;

bool has_pictures(const Numbers& output, std::size_t rank) {
  return output.rank() == rank || (output.rank() == rank + 1 && output.spec.shape[0] == 1);
}

bool are_whole(const Numbers& output) {
  return std::all_of(output.values.begin(), output.values.end(), [](float value) { return value == std::floor(value); });
}

float largest(const Numbers& output) {
  float most = 0;
  for (const float value : output.values) most = std::max(most, std::abs(value));
  return most;
}

// Row by row or column by column.
struct Table {
  const std::vector<float>* values = nullptr;
  std::int64_t rows = 0;
  std::int64_t columns = 0;
  bool is_turned = false;
  float operator()(std::int64_t row, std::int64_t column) const {
    return (*values)[static_cast<std::size_t>(is_turned ? column * rows + row : row * columns + column)];
  }
};

float largest_place(const Table& table) {
  float most = 0;
  for (std::int64_t row = 0; row < table.rows; ++row)
    for (std::int64_t i = 0; i < std::min<std::int64_t>(4, table.columns); ++i) most = std::max(most, std::abs(table(row, i)));
  return most;
}

// Whether the first four columns are rather x1, y1, x2, y2 than centre and size: the size of a box is seldom above its centre.
bool has_corners(const Table& table) {
  std::int64_t beyond = 0, turned = 0;
  for (std::int64_t row = 0; row < table.rows; ++row) {
    beyond += table(row, 2) > table(row, 0) && table(row, 3) > table(row, 1) ? 1 : 0;
    turned += table(row, 2) < table(row, 0) || table(row, 3) < table(row, 1) ? 1 : 0;
  }
  return beyond > 9 * turned;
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

bool is_named(const Numbers& output, std::initializer_list<std::string_view> words) {
  return std::any_of(words.begin(), words.end(),
                     [&](std::string_view word) { return output.spec.name.find(word) != std::string::npos; });
}

// Of the detectors of transformers: whether a softmax with "no object" last makes their scores, or a sigmoid.
std::optional<ScoreRule> score_rule_of(std::string_view model_type) {
  for (const std::string_view type : {"detr", "yolos", "table-transformer"})
    if (model_type == type) return ScoreRule::kSoftmax;
  for (const std::string_view type : {"conditional_detr", "deformable_detr", "dab-detr", "rt_detr", "rt_detr_v2", "d_fine"})
    if (model_type == type) return ScoreRule::kSigmoid;
  return std::nullopt;
}

class Guessing {
  using enum BoxGuess::Basis;

 public:
  Guessing(const std::vector<Numbers>& outputs, const Clues& clues, std::uint32_t width, std::uint32_t height)
      : outputs_(outputs),
        clues_(clues),
        width_(width),
        height_(height),
        labels_(static_cast<std::int64_t>(clues.labels.size())) {}

  std::vector<BoxGuess> all() {
    for (std::size_t i = 0; i < outputs_.size(); ++i) finished_beside(i);
    for (std::size_t i = 0; i < outputs_.size(); ++i)
      for (std::size_t k = 0; k < outputs_.size(); ++k)
        if (i != k) places_and_scores(i, k);
    for (std::size_t i = 0; i < outputs_.size(); ++i) one_tensor(i);
    scales();
    std::stable_partition(guesses_.begin(), guesses_.end(), [](const BoxGuess& guess) { return guess.basis == kDeclared; });
    return std::move(guesses_);
  }

 private:
  OutputStep boxes(BoxFormat format, double score) const {
    OutputStep step;
    step.kind = OutputKind::kBoxes;
    step.format = format;
    step.score = score;
    return step;
  }
  void make_relative(OutputStep& step) const {
    step.is_relative = true;
    step.size = {width_, height_};
  }
  // Cells of the three usual scales, times the anchors of a cell.
  std::int64_t cells(std::int64_t anchors) const {
    std::int64_t count = 0;
    for (const std::uint32_t stride : {8U, 16U, 32U}) count += std::int64_t{width_ / stride} * (height_ / stride);
    return count * anchors;
  }

  bool is_row_per_cell(std::int64_t rows) const { return rows == cells(1) || rows == cells(3); }
  BoxGuess::Basis basis_of_yolo() const { return clues_.is_ultralytics() ? kDeclared : kNumbers; }

  // [n], [1, n] or [1, n, 1].
  static bool has_one_per_box(const Numbers& output, std::int64_t boxes) {
    if (output.rank() == 0) return false;
    return output.dim(0) == boxes ? has_pictures(output, 1) : output.rank() > 1 && output.dim(0) == 1 && output.dim(1) == boxes;
  }

  // Of an output with one number for each box.
  bool is_class(const Numbers& output) const {
    if (is_whole(output.spec.dtype)) return true;
    if (is_named(output, {"score", "conf"})) return false;
    if (is_named(output, {"class", "label"})) return true;
    if (output.values.empty() || !are_whole(output)) return false;
    // Classes 0 and 1 could be scores, unless another output has those.
    return largest(output) > 1 || std::ranges::any_of(outputs_, [&](const Numbers& other) {
             return other.spec.shape == output.spec.shape && !are_whole(other);
           });
  }

  // Then a reading with one score for each box and no class would report everything as class 0.
  bool has_class_output(std::int64_t boxes) const {
    return std::ranges::any_of(
        outputs_, [&](const Numbers& output) { return has_one_per_box(output, boxes) && is_class(output) && are_whole(output); });
  }

  // Whether the model leaves non-maximum suppression to its caller.
  bool has_all_candidates(const Numbers& output, std::int64_t rows) const {
    return !clues_.suppresses && !clues_.has_open_rows(output.spec.name) &&
           (rows > kFinishedMax || (is_row_per_cell(rows) && rows % 100 != 0));
  }

  // [n, 4] with [n] or [n, 1] scores and classes.
  void finished_beside(std::size_t at) {
    using enum BoxColumn;
    const Numbers& places = outputs_[at];
    if (places.rank() < 2 || !has_pictures(places, 2) || (places.dim(0) != 4 && places.dim(0) != 5)) return;
    std::vector<std::size_t> beside;
    std::vector<std::string> notes;
    for (std::size_t i = 0; i < outputs_.size(); ++i) {
      if (i == at || outputs_[i].rank() == 0) continue;
      const Numbers& output = outputs_[i];
      if ((output.rank() + 1 == places.rank() && output.dim(0) == places.dim(1)) ||
          (output.rank() == places.rank() && output.dim(0) == 1 && output.dim(1) == places.dim(1) && places.dim(1) != 1))
        beside.push_back(i);
      else if (outputs_[i].rank() >= 3)
        notes.push_back(fmt::format("the masks or key points in '{}' are not read: only boxes are", outputs_[i].spec.name));
    }
    const bool overlap = has_all_candidates(places, places.dim(1));
    OutputStep step = boxes(BoxFormat::kDetections, overlap ? 0.25 : 0.5);
    const std::string_view kind = overlap ? "boxes before non-maximum suppression" : "final boxes";
    // Only a list of candidates is free of filler rows, which may look like either.
    const bool has_centres =
        overlap && !places.values.empty() && largest(places) > 0 && !has_corners({&places.values, places.dim(1), places.dim(0)});
    if (has_centres) step.columns = {kCx, kCy, kWidth, kHeight, kScore, kClass};
    const auto has_classes = [&](std::size_t i) { return is_class(outputs_[i]); };
    if (places.dim(0) == 5) {
      const std::string why = fmt::format("{} with scores, and a separate tensor of classes", kind);
      if (beside.size() == 1 && has_classes(beside[0]))
        guesses_.push_back({{at, beside[0]}, step, overlap, Family::kOther, why, notes, kLayout});
      return;
    }
    if (beside.size() < 2) return;
    const auto classes = std::find_if(beside.begin(), beside.end(), has_classes);
    const auto scores = std::find_if_not(beside.begin(), beside.end(), has_classes);
    if (classes == beside.end() || scores == beside.end()) return;
    const bool is_tensorflow = places.spec.name.starts_with("detection_boxes");
    const bool is_torchvision = places.rank() == 2 && is_whole(outputs_[*classes].spec.dtype);
    const std::vector<float>& ids = outputs_[*classes].values;
    const std::vector<float>& confidences = outputs_[*scores].values;
    bool has_zero = false;
    for (std::size_t i = 0; i < std::min(ids.size(), confidences.size()); ++i) has_zero |= ids[i] == 0 && confidences[i] > 0;
    // These two count from 1. That a picture shows nothing of class 0 says nothing about the others.
    if ((is_tensorflow || is_torchvision) && !has_zero) step.background = Background::kFirst;
    if (is_tensorflow) step.columns = {kY1, kX1, kY2, kX2, kScore, kClass};
    if (is_tensorflow || (largest(places) > 0 && largest(places) <= kPartsMax)) make_relative(step);
    const Family family = is_tensorflow ? Family::kTensorflow : is_torchvision ? Family::kTorchvision : Family::kOther;
    const bool is_declared = !has_zero && (is_tensorflow || (is_torchvision && clues_.says("torchvision")));
    const std::string why = fmt::format("{}, with separate tensors of scores and classes; classes count from {}", kind,
                                        step.background == Background::kFirst ? 1 : 0);
    const BoxGuess::Basis basis = is_declared ? kDeclared : family != Family::kOther ? kLayout : kNumbers;
    guesses_.push_back({{at, *scores, *classes}, step, overlap, family, why, notes, basis});
  }

  // [1, n, 4] and [1, n, classes].
  void places_and_scores(std::size_t at, std::size_t beside) {
    const Numbers& places = outputs_[at];
    const Numbers& scores = outputs_[beside];
    if (places.rank() != 3 || scores.rank() != 3 || places.dim(0) != 4 || places.dim(1) != scores.dim(1) || scores.dim(0) < 1)
      return;
    if (scores.dim(0) == 1 && has_class_output(scores.dim(1))) return;
    // With four scores the shapes are the same.
    if (scores.dim(0) == 4 && (is_named(scores, {"box", "loc"}) || is_named(places, {"logit", "score", "conf"}))) return;
    const Table table{&scores.values, scores.dim(1), scores.dim(0)};
    const std::int64_t rows = table.rows;
    if (rows == 0 || scores.values.empty() || places.values.empty()) return;
    const bool is_dense = rows > kFinishedMax || is_row_per_cell(rows);
    OutputStep step = boxes(BoxFormat::kRows, is_dense ? 0.25 : 0.5);
    const std::vector<std::size_t> both{at, beside};
    const std::string why = fmt::format("{} candidate boxes, with {} values each in a separate tensor", rows, table.columns);
    if (const auto rule = score_rule_of(clues_.hub.type)) {
      OutputStep declared = boxes(BoxFormat::kRows, 0.5);
      declared.scores = *rule;
      if (*rule == ScoreRule::kSoftmax) declared.background = Background::kLast;
      make_relative(declared);
      guesses_.push_back(
          {both, declared, false, Family::kDetr, fmt::format("config.json says {}: {}", clues_.hub.type, why), {}, kDeclared});
    }
    guess_scores(table, step);
    if (rows == kSsd300Priors && width_ == 300) ssd300(both, step.scores == ScoreRule::kAsTheyAre);
    if (largest(places) <= kPartsMax) make_relative(step);
    const bool corners_first = !is_detr() && has_corners({&places.values, rows, 4});
    for (const bool corners : {corners_first, !corners_first}) {
      step.has_corners = corners;
      if (!corners || !is_detr()) guesses_.push_back({both, step, is_dense, is_dense ? Family::kOther : Family::kDetr, why});
    }
  }

  // By its name, one of the first DETRs, whose last class is "no object".
  bool is_detr() const {
    for (const std::string_view later :
         {"rt_detr", "rt-detr", "rtdetr", "deformable", "conditional", "rf-detr", "rf_detr", "rfdetr"})
      if (clues_.says(later)) return false;
    return clues_.says("detr") || clues_.says("yolos");
  }

  // Sets `scores` and `background`. Most places show nothing, and what stands for it wins there.
  void guess_scores(const Table& table, OutputStep& step) const {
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
      // Before a sigmoid the numbers of an empty place are all below 0, whichever is the largest.
      last += best == table.columns - 1 && table(row, best) > 0 ? 1 : 0;
    }
    const bool adds_up = are_scores && std::abs(sum / static_cast<double>(table.rows) - 1) < 0.01;
    const bool looks_so = adds_up || (!are_scores && (is_detr() || last * 10 > table.rows * 6));
    const bool has_background = table.columns > 1 && (labels_ > 0 ? table.columns == labels_ + 1 : looks_so);
    if (has_background) step.background = first > last && !is_detr() ? Background::kFirst : Background::kLast;
    if (!are_scores) step.scores = has_background ? ScoreRule::kSoftmax : ScoreRule::kSigmoid;
  }

  // SSD300 as published: docs/formats/model.md has the table.
  void ssd300(const std::vector<std::size_t>& both, bool are_scores) {
    OutputStep step = boxes(BoxFormat::kSsd, 0.4);
    step.size = {width_, height_};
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
    guesses_.push_back({both, step, true, Family::kSsd, "the 8732 priors of SSD300"});
  }

  void one_tensor(std::size_t at) {
    using enum BoxColumn;
    const Numbers& output = outputs_[at];
    if (output.rank() < 2 || !has_pictures(output, 2)) return;
    const std::int64_t rows = output.dim(1), columns = output.dim(0);
    if (columns >= 6 && (rows <= kFinishedMax || columns <= 7)) finished(at, rows, columns);
    if (output.values.empty() || clues_.suppresses) return;
    if (std::min(rows, columns) == 5 && has_class_output(std::max(rows, columns))) return;
    if (rows >= 5 && rows < columns) turned(at, {&output.values, columns, rows, true});
    if (columns >= 5 && rows > columns / 4) upright(at, {&output.values, rows, columns, false});
  }

  // [n, 6] and wider: a class and its score for each box.
  void finished(std::size_t at, std::int64_t rows, std::int64_t columns) {
    using enum BoxColumn;
    const Numbers& output = outputs_[at];
    const Table table{&output.values, output.values.empty() ? 0 : rows, columns, false};
    // DeepStream's exports choose the class of each cell, and leave the suppression to their caller.
    const bool is_dense = has_all_candidates(output, rows);
    const std::string why = is_dense ? fmt::format("{} boxes with score and class, before non-maximum suppression", rows)
                                     : std::string("final boxes with score and class");
    const auto add = [&](std::vector<BoxColumn> order, Family family, BoxGuess::Basis basis) {
      OutputStep step = boxes(BoxFormat::kDetections, family == Family::kUltralytics || is_dense ? 0.25 : 0.5);
      step.columns = std::move(order);
      const auto first =
          std::find_if(step.columns.begin(), step.columns.end(), [](BoxColumn c) { return c == kX1 || c == kCx; }) -
          step.columns.begin();
      float most = 0;
      for (std::int64_t row = 0; row < table.rows; ++row)
        for (std::int64_t i = 0; i < 4; ++i) most = std::max(most, std::abs(table(row, first + i)));
      if (most > 0 && most <= kPartsMax) make_relative(step);
      guesses_.push_back({{at}, step, is_dense, family, why, {}, basis});
    };
    const std::string_view task = clues_.metadata("task");
    const Family family = clues_.is_ultralytics() ? Family::kUltralytics : Family::kOther;
    if (columns == 6) {
      // One class behind an objectness has this shape too, and its score may be 1 throughout.
      bool has_other_class = false;
      for (std::int64_t row = 0; row < table.rows; ++row) has_other_class |= table(row, 5) != 1;
      if (!is_dense || has_corners(table))
        add({}, family, basis_of_yolo());
      else if (has_other_class)
        add({kCx, kCy, kWidth, kHeight, kScore, kClass}, family, kNumbers);
      if (!is_dense) add({kClass, kScore, kX1, kY1, kX2, kY2}, Family::kPaddle, kNumbers);
    } else if (columns == 7 && !is_dense) {
      // YOLO-NAS (super-gradients names its output so), YOLOv7 with its suppression, and Caffe's SSD.
      add({kUnread, kX1, kY1, kX2, kY2, kScore, kClass}, Family::kOther,
          is_named(output, {"flat_predictions"}) ? kDeclared : kNumbers);
      add({kUnread, kX1, kY1, kX2, kY2, kClass, kScore}, Family::kOther, kNumbers);
      add({kUnread, kClass, kScore, kX1, kY1, kX2, kY2}, Family::kSsd, kNumbers);
    } else if (family == Family::kUltralytics && (task == "segment" || task == "pose")) {
      add({kX1, kY1, kX2, kY2, kScore, kClass}, family, kDeclared);
      guesses_.back().notes.push_back(not_read(task));
    }
  }

  static std::string not_read(std::string_view task) {
    return task == "pose" ? "the pose key points are not read: only boxes are"
                          : "the segmentation masks are not read: only boxes are";
  }

  // [1, 4 + classes, n].
  void turned(std::size_t at, const Table& table) {
    OutputStep step = boxes(BoxFormat::kYolov8, 0.25);
    BoxGuess guess{{at},
                   step,
                   true,
                   Family::kUltralytics,
                   fmt::format("{} candidate boxes, each with 4 + {} values", table.rows, table.columns - 4)};
    guess.basis = basis_of_yolo();
    guess.step.has_corners = !clues_.is_ultralytics() && has_corners(table);
    if (clues_.has_own_labels && table.columns > 4 + labels_) {
      guess.step.classes = static_cast<std::uint32_t>(labels_);
      guess.notes.push_back(
          not_read(clues_.metadata("task") == "pose" || table.columns - 4 - labels_ != 32 ? "pose" : "segment"));
    }
    if (largest_place(table) <= kPartsMax) make_relative(guess.step);
    guesses_.push_back(std::move(guess));
  }

  // [1, n, 5 + classes] and [1, n, 4 + classes].
  void upright(std::size_t at, const Table& table) {
    // A grid of cells has a fixed number of places. A network that chooses its boxes has another one, and few.
    const bool few = table.rows <= kFinishedMax && !is_row_per_cell(table.rows);
    const bool is_relative = largest_place(table) <= kPartsMax;
    std::int64_t negative = 0;
    for (std::int64_t row = 0; row < table.rows; ++row) negative += table(row, 2) < 0 || table(row, 3) < 0 ? 1 : 0;
    const std::string why = fmt::format("{} candidate boxes, each with {} values", table.rows, table.columns);
    // Its step refuses places in pixels. Places from 0 to 1 fit it too, but no width of theirs is below 0.
    if (table.rows == cells(1) && (!is_relative || negative > 0 || clues_.says("yolox"))) {
      OutputStep step = boxes(BoxFormat::kYolox, 0.25);
      step.size = {width_, height_};
      step.strides = {8, 16, 32};
      if (largest_place(table) < static_cast<float>(std::min(width_, height_)) / 2)
        guesses_.push_back({{at}, step, true, Family::kYolox, why + " before decoding"});
    }
    const auto add = [&](bool objectness) {
      OutputStep step = boxes(BoxFormat::kRows, few ? 0.5 : 0.25);
      step.has_objectness = objectness;
      step.has_corners = !clues_.is_ultralytics() && !few && has_corners(table);
      if (is_relative) make_relative(step);
      const Family family = clues_.says("yolox")              ? Family::kYolox
                            : few && !clues_.is_ultralytics() ? Family::kDetr
                                                              : Family::kUltralytics;
      guesses_.push_back({{at}, step, !few, family, why, {}, basis_of_yolo()});
    };
    const bool is_known_with = table.columns == 85 || table.rows == cells(3);
    const bool says_without =
        labels_ > 0 ? table.columns == 4 + labels_ : table.columns == 84 || (!is_known_with && (few || !has_objectness(table)));
    add(!says_without);
    if (labels_ == 0) add(says_without);
  }

  // One [1, A (5 + classes), h, w] for each scale, with the anchors of COCO.
  void scales() {
    std::vector<std::size_t> heads;
    for (std::size_t i = 0; i < outputs_.size(); ++i)
      if ((outputs_[i].rank() == 4 || outputs_[i].rank() == 5) && outputs_[i].dim(0) > 0) heads.push_back(i);
    if (heads.size() != 3 && heads.size() != 1) return;
    const auto cells_of = [&](std::size_t i) { return outputs_[i].spec.shape[3]; };
    std::sort(heads.begin(), heads.end(), [&](std::size_t a, std::size_t b) { return cells_of(a) > cells_of(b); });
    using Anchors = std::vector<std::vector<std::array<double, 2>>>;
    static const Anchors kOfV5{
        {{10, 13}, {16, 30}, {33, 23}}, {{30, 61}, {62, 45}, {59, 119}}, {{116, 90}, {156, 198}, {373, 326}}};
    static const Anchors kOfV2{{{18.33, 21.68}, {59.98, 66}, {106.83, 175.18}, {252.25, 112.89}, {312.66, 293.38}}};
    const bool is_v2 = heads.size() == 1;
    if (is_v2 && !clues_.says("yolo")) return;
    const BoxFormat format = is_v2 ? BoxFormat::kYolov2 : clues_.says("yolov3") ? BoxFormat::kYolov3 : BoxFormat::kYolov5;
    OutputStep step = boxes(format, 0.25);
    step.anchors = is_v2 ? kOfV2 : kOfV5;
    for (const std::size_t head : heads) {
      const std::int64_t cells = cells_of(head);
      if (cells <= 0 || width_ % static_cast<std::uint32_t>(cells) != 0) return;
      step.strides.push_back(width_ / static_cast<double>(cells));
    }
    guesses_.push_back(
        {heads, step, true, Family::kUltralytics, "one tensor of raw numbers for each scale; the anchors are those of COCO"});
  }

  const std::vector<Numbers>& outputs_;
  const Clues& clues_;
  const std::uint32_t width_, height_;
  const std::int64_t labels_;
  std::vector<BoxGuess> guesses_;
};

}  // namespace

std::vector<Numbers> numbers_of(const std::vector<Tensor>& outputs) {
  std::vector<Numbers> all;
  for (const Tensor& output : outputs) {
    all.push_back({output.spec, {}});
    if (const auto floats = Floats::of_numbers(view(output)))
      all.back().values.assign(floats->values().begin(), floats->values().end());
  }
  return all;
}

std::vector<BoxGuess> likely_boxes(const std::vector<Numbers>& outputs, const Clues& clues, std::uint32_t width,
                                   std::uint32_t height) {
  return Guessing(outputs, clues, width, height).all();
}

}  // namespace tideline
