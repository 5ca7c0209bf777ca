// The output section of model.yaml: what becomes of the model's output tensors before the answer travels back.
//
// Its steps are ordinary blocks behind the model's own, so that any node may run them, and what goes back may be ten boxes
// instead of the 1.2 MB that they are read from. docs/formats/model.md has the file format.
//
//   output:
//     tensor: dets          # the model's output that the first step reads; `tensors: [a, b]` for several
//     steps:
//       - boxes: {format: yolov8, score: 0.25}
//       - nms: {iou: 0.45}
//     labels: coco.txt      # or a list; beside the configuration file
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline {

// In the order of the words of the file format.
enum class OutputKind : std::uint8_t { kSigmoid, kSoftmax, kArgmax, kTopk, kThreshold, kBoxes, kNms, kTextBoxes, kCtc };
std::string_view to_string(OutputKind kind);

// How a detector writes its boxes; models/output/boxes.h has the formulas.
enum class BoxFormat : std::uint8_t { kYolov2, kYolov3, kYolov5, kYolox, kYolov8, kRows, kSsd, kDetections };
std::string_view to_string(BoxFormat format);
// What class scores are made from.
enum class ScoreRule : std::uint8_t { kSoftmax, kSigmoid, kAsTheyAre };
// Where "nothing" stands among a detector's classes.
enum class Background : std::uint8_t { kNone, kFirst, kLast };
// One number of a finished box.
enum class BoxColumn : std::uint8_t { kX1, kY1, kX2, kY2, kCx, kCy, kWidth, kHeight, kScore, kClass, kUnread };

// Priors of one cell: the small square, the large one, and the boxes of all ratios.
enum class PriorKind : std::uint8_t { kMin, kMax, kRatios };
// What `clip` keeps inside the picture: the box's sides, its centre and size each by itself, or its size alone.
enum class PriorClip : std::uint8_t { kNone, kCorners, kCentre, kSize };

// The prior boxes of one feature map of an SSD, lengths in pixels of the model's input.
struct PriorMap {
  std::array<std::uint32_t, 2> cells{1, 1};  // width, height
  double min = 0;                            // side of the small square
  double max = 0;                            // 0: no second square of side sqrt(min * max)
  std::vector<double> ratios;                // each makes two boxes: wide and upright
  std::array<double, 2> step{0, 0};          // from cell to cell; 0: the input's size / cells
  PriorClip clip = PriorClip::kNone;
  std::vector<PriorKind> order;              // of a cell's priors; empty: min, max, ratios
  std::vector<std::array<double, 2>> sizes;  // width and height of each of a cell's priors, in place of min, max and ratios
  bool operator==(const PriorMap&) const = default;
  std::size_t priors_of_a_cell() const { return sizes.empty() ? 1 + (max > 0 ? 1 : 0) + 2 * ratios.size() : sizes.size(); }
};

// Boxes of different classes that overlap by more than this are one object.
inline constexpr double kSameObjectIou = 0.7;

// One step; fields that its kind does not have keep their defaults.
struct OutputStep {
  OutputKind kind = OutputKind::kSigmoid;
  std::int64_t axis = -1;  // softmax, argmax; negative: from the end
  std::uint32_t k = 0;     // topk
  double value = 0;        // threshold; of text_boxes: the least probability of a text's pixel
  BoxFormat format = BoxFormat::kRows;
  double score = 0;              // boxes, text_boxes: the least score; topk: of the classes behind the first, if above 0
  double score_margin = 0;       // boxes: for accuracy budgets only (score_margin.h); no node is sent it
  std::uint32_t candidates = 0;  // boxes: the most, those of the highest scores; 0: all
  bool every_class = false;      // boxes: a candidate for each class above the score, not for the best class alone
  // Of yolov2, yolov3 and yolov5: for each tensor the sides of its anchors; of those and yolox the strides.
  std::vector<std::vector<std::array<double, 2>>> anchors;
  std::vector<double> strides;
  // Width and height of the model's input: of yolox and ssd, and where places are relative.
  std::array<std::uint32_t, 2> size{0, 0};
  std::vector<PriorMap> priors;  // ssd
  std::array<double, 2> variances{0.1, 0.2};
  ScoreRule scores = ScoreRule::kAsTheyAre;
  // Of yolov8, rows and detections:
  bool is_relative = false;                   // places are from 0 to 1
  Background background = Background::kNone;  // ... and of ssd, which has it first; of ctc: the blank
  bool has_corners = false;                   // not detections: places are x1, y1, x2, y2
  bool has_objectness = true;                 // rows of one tensor
  std::uint32_t classes = 0;                  // not detections: the numbers behind so many are not read; 0: all are classes
  std::vector<BoxColumn> columns;             // detections; empty: x1, y1, x2, y2, score, class
  bool is_nhwc = false;                       // yolov2, yolov3, yolov5: the numbers of a cell lie beside each other
  double iou = 0;                             // nms: more overlap than this with a better box of the same class removes a box
  double label_iou = kSameObjectIou;          // nms: the same for a better box of another class
  std::uint32_t boxes = 0;                    // nms, text_boxes: the most in a result; 0: limits::kBoxesMax
  double unclip = 1.5;                        // text_boxes
  double side = 3;                            // text_boxes: the shorter side of the smallest one
  bool operator==(const OutputStep&) const = default;
};

struct OutputSection {
  std::vector<std::string> tensors;                 // empty: the model's only output
  std::vector<OutputStep> steps;                    // none: the outputs stay raw
  std::vector<std::string> labels;                  // of classes, from 0; for reports, no part of what is computed
  std::string labels_file;                          // ... or the file that has one on each line
  std::map<std::string, std::string> renamed = {};  // without those two: other names for some that the model's files state
  bool operator==(const OutputSection&) const = default;
};

// The most boxes of one image in a result that this step ends.
std::size_t boxes_max_of(const OutputStep& step);

// With 1,000 candidates and 100 boxes where a step sets no limit: the sizes that a chain assumes until a sample is measured.
// Stored plans and profiles know a chain by these steps.
OutputStep with_nominal_counts(OutputStep step);
std::vector<OutputStep> with_nominal_counts(std::vector<OutputStep> steps);

// kInvalidArgument names file, line and column.
Result<OutputSection> read_output_section(const YamlNode& node);

// Steps as the list of `steps` in JSON, for segment packages and identities, and back (hostile-safe).
// Both leave out `score_margin`, which changes no result and is not part of stored identities.
std::string write_output_steps(const std::vector<OutputStep>& steps);
Result<std::vector<OutputStep>> parse_output_steps(std::string_view json);

}  // namespace tideline
