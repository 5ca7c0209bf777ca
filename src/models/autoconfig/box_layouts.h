// The `boxes` step of each layout in the table of export signatures (signatures.h). A function settles what its exporters leave
// open, such as the unit of the coordinates, and returns nothing if the values contradict the layout. Pure; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "models/autoconfig/trial_outputs.h"
#include "models/output/output_section.h"

namespace tideline::layouts {

struct Decoding {
  OutputStep step;
  bool needs_nms = false;
  std::string description;
  std::string note = {};  // about values that the step does not read
};

// The outputs that have the roles of a signature, in its order.
struct Match {
  const TrialOutputs& trial;
  std::vector<const Numbers*> read;
};

// One tensor with a score and a class for each box.
std::optional<Decoding> corners_score_class(const Match& match);
std::optional<Decoding> corners_score_class_and_masks(const Match& match);
std::optional<Decoding> relative_centre_score_class(const Match& match);
std::optional<Decoding> class_score_corners(const Match& match);
std::optional<Decoding> image_corners_score_class(const Match& match);
std::optional<Decoding> image_corners_class_score(const Match& match);
std::optional<Decoding> image_class_score_corners(const Match& match);

// Coordinates, scores and classes in separate tensors.
std::optional<Decoding> separate_lists(const Match& match);
std::optional<Decoding> pixel_lists(const Match& match);
std::optional<Decoding> torchvision_lists(const Match& match);
std::optional<Decoding> tensorflow_lists(const Match& match);
std::optional<Decoding> tensorflow_lite_lists(const Match& match);

// Coordinates, and a tensor with a score for each class.
std::optional<Decoding> softmax_queries(const Match& match);
std::optional<Decoding> sigmoid_queries(const Match& match);
std::optional<Decoding> candidates_and_scores(const Match& match);
std::optional<Decoding> ssd300_offsets(const Match& match);

// One tensor with a score for each class.
std::optional<Decoding> candidate_columns(const Match& match);
std::optional<Decoding> candidate_rows(const Match& match);
std::optional<Decoding> yolox_cells(const Match& match);

// Raw heads with anchors: one of YOLOv2, or three of YOLOv3 or YOLOv5, the finest first.
std::optional<Decoding> anchor_grids(const Match& match);

// Whether the first four columns of the first output include a negative size or a value too large for a relative coordinate.
bool rules_out_relative_boxes(const Match& match);

// Whether the step takes a column of whole numbers, such as classes, for scores or relative coordinates.
bool misreads_whole_numbers(const Match& match, const OutputStep& step);

}  // namespace tideline::layouts
