#include "models/autoconfig/signatures.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/autoconfig/box_layouts.h"
#include "models/autoconfig/output_roles.h"
#include "models/output/floats.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

using layouts::Match;

// No known export has more. It bounds the number of ways to assign the roles.
constexpr std::size_t kDetectorOutputsMax = 32;

// What ties a model to a row, beside the roles of its outputs.
enum class Evidence : std::uint8_t {
  kNone,      // the row does not apply
  kValues,    // other layouts have these shapes, so the trial run must show boxes
  kLayout,    // only this exporter writes these shapes and types
  kDeclared,  // metadata, config.json, or the exporter's names of inputs and outputs
};

struct ExportSignature {
  std::string_view exporter;
  std::vector<OutputRole> read;    // one output each, in the order of the step
  std::vector<OutputRole> unread;  // any number of outputs each
  Evidence (*evidence)(const Match&);
  std::optional<layouts::Decoding> (*decoding)(const Match&);
  Family family = Family::kOther;
  std::string_view model_type = {};
};

namespace by {

using enum Evidence;

Evidence declared_if(bool condition, Evidence otherwise = kNone) { return condition ? kDeclared : otherwise; }
Evidence values_if(bool condition) { return condition ? kValues : kNone; }
Evidence hub_type(const Match& match, std::initializer_list<std::string_view> types) {
  return declared_if(std::ranges::count(types, std::string_view(match.trial.clues.hub.type)) > 0);
}

Evidence values(const Match& /*match*/) { return kValues; }
Evidence layout(const Match& /*match*/) { return kLayout; }
Evidence output_names(const Match& /*match*/) { return kDeclared; }
Evidence ultralytics(const Match& match) { return declared_if(match.trial.clues.is_ultralytics(), kValues); }
Evidence mask_task(const Match& match) {
  const std::string_view task = match.trial.clues.metadata("task");
  return declared_if(match.trial.clues.is_ultralytics() && (task == "segment" || task == "pose"));
}
Evidence target_sizes(const Match& match) { return declared_if(match.trial.clues.takes("orig_target_sizes")); }
Evidence scale_factor(const Match& match) { return declared_if(match.trial.clues.takes("scale_factor"), kValues); }
Evidence torchvision(const Match& match) { return declared_if(match.trial.clues.says("torchvision"), kLayout); }
Evidence flat_name(const Match& match) { return declared_if(match.read[0]->is_named({"flat_predictions"}), kValues); }
Evidence float_count(const Match& match) {
  // Its converter gives the outputs no telling names. Other exporters put x before y.
  if (match.read[0]->is_named({"box"}) && match.trial.clues.layout == ImageLayout::kNchw) return kNone;
  return values_if(std::ranges::none_of(match.trial.outputs, [](const Numbers& output) { return is_whole(output.spec.dtype); }));
}
Evidence softmax_type(const Match& match) { return hub_type(match, {"detr", "yolos", "table-transformer"}); }
Evidence sigmoid_type(const Match& match) {
  return hub_type(match, {"conditional_detr", "deformable_detr", "dab-detr", "rt_detr", "rt_detr_v2", "d_fine"});
}
Evidence rfdetr_metadata(const Match& match) { return hub_type(match, {"rf_detr"}); }
Evidence few_rows(const Match& match) { return match.trial.is_dense(match.read[0]->dim(1)) ? kNone : ultralytics(match); }
// Those of its two published sizes.
Evidence face_priors(const Match& match) {
  const std::int64_t priors = match.read[0]->dim(1);
  return values_if(priors == 4420 || priors == 17640);
}
Evidence yolox_name(const Match& match) { return match.trial.clues.says("yolox") ? ultralytics(match) : kNone; }
Evidence yolox_offsets(const Match& match) {
  return match.trial.clues.says("yolox") ? kLayout : values_if(layouts::rules_out_relative_boxes(match));
}
Evidence yolo_name(const Match& match) { return values_if(match.trial.clues.says("yolo")); }
// YOLOv4 and the larger YOLOv7 have the same shapes with other anchors.
Evidence usual_anchors(const Match& match) {
  const Clues& clues = match.trial.clues;
  return values_if(!clues.says("yolov4") && (!clues.says("yolov7") || clues.says("tiny")));
}

}  // namespace by

// Among rows with the same evidence, the first one wins.
const std::vector<ExportSignature>& export_signatures() {
  using enum OutputRole;
  using enum Family;
  using namespace layouts;
  using Roles = std::vector<OutputRole>;
  static const Roles kLists{kCoordinates, kScores, kClassIds}, kPair{kCoordinates, kClassScores};
  static const Roles kBesideLists{kCount, kPerBox, kGrid, kFeatures, kImageValues};
  static const Roles kBesideRows{kCount, kMasks, kGrid, kFeatures, kImageValues};
  static const Roles kBesidePair{kDetrState, kMasks, kGrid, kFeatures, kImageValues};
  static const Roles kBesideHead{kAuxiliaryHead, kGrid, kFeatures, kImageValues};
  static const Roles kBesideQueries{kDetrState, kPerBox, kGrid, kFeatures};
  static const std::vector<ExportSignature> kTable{
      {"RT-DETR, D-FINE, DEIM", kLists, kBesideLists, by::target_sizes, pixel_lists, kRtDetr, "dfine"},
      {"TensorFlow Object Detection API",
       kLists,
       {kTensorflowExtra, kCount, kPerBox},
       by::output_names,
       tensorflow_lists,
       kTensorflow,
       "ssd"},
      {"TensorFlow Lite", kLists, {kCount}, by::float_count, tensorflow_lite_lists, kTensorflow, "ssd"},
      {"torchvision", kLists, kBesideLists, by::torchvision, torchvision_lists, kTorchvision},
      {"YOLO-NAS in batch format, DeepStream", kLists, kBesideLists, by::values, separate_lists},
      {"MMDeploy", {kRowsOf5, kClassIds}, kBesideRows, by::layout, separate_lists},

      {"DETR and YOLOS of transformers", kPair, kBesideQueries, by::softmax_type, softmax_queries, kDetr},
      {"later DETRs of transformers", kPair, kBesideQueries, by::sigmoid_type, sigmoid_queries, kDetr},
      {"RF-DETR", kPair, kBesidePair, by::rfdetr_metadata, sigmoid_queries, kDetr},
      {"SSD300", kPair, {}, by::values, ssd300_offsets, kSsd},
      {"DETRs without metadata", kPair, kBesidePair, by::few_rows, candidates_and_scores, kDetr, "rfdetr"},
      {"UltraFace", kPair, {}, by::face_priors, candidates_and_scores, kUltraFace},
      {"YOLO-NAS, DAMO-YOLO", kPair, kBesidePair, by::values, candidates_and_scores},

      {"Ultralytics RT-DETR", {kRowsOf6}, {kFeatures, kImageValues}, by::ultralytics, relative_centre_score_class, kRtDetr},
      {"YOLOv10, YOLO26, YOLO with NMS, DeepStream", {kRowsOf6}, kBesideRows, by::ultralytics, corners_score_class},
      {"Ultralytics end-to-end segmentation and pose", {kRows}, kBesideRows, by::mask_task, corners_score_class_and_masks},
      {"PaddleDetection", {kRowsOf6}, kBesideRows, by::scale_factor, class_score_corners, kPaddleDetection},
      {"YOLO-NAS in flat format", {kRowsOf7}, kBesideRows, by::flat_name, image_corners_score_class, kOther, "yolonas"},
      {"YOLOv7 with NMS", {kRowsOf7}, kBesideRows, by::values, image_corners_class_score},
      {"Caffe SSD", {kRowsOf7}, {kCount}, by::values, image_class_score_corners, kSsd},
      {"Caffe SSD", {kCaffeRows}, {kCount}, by::values, image_class_score_corners, kSsd, "ssd"},

      {"YOLOv8 to YOLO12", {kColumns}, kBesideHead, by::ultralytics, candidate_columns, kUltralytics, "yolo-generic"},
      {"YOLOX", {kRows}, {kGrid, kFeatures, kImageValues}, by::yolox_offsets, yolox_cells, kYolox, "yolox"},
      {"YOLOX with decoding", {kRows}, kBesideHead, by::yolox_name, candidate_rows, kYolox},
      {"earlier Ultralytics RT-DETR", {kRows}, {kFeatures, kImageValues}, by::few_rows, candidate_rows, kRtDetr},
      {"YOLOv5 to YOLOv7, transposed YOLOv8",
       {kRows},
       kBesideHead,
       by::ultralytics,
       candidate_rows,
       kUltralytics,
       "yolo-generic"},
      // Of no family, so that they give no results before the user has seen their anchors.
      {"YOLOv3 and YOLOv5 without decoding", {kGrid, kGrid, kGrid}, {}, by::usual_anchors, anchor_grids},
      {"YOLOv2", {kGrid}, {}, by::yolo_name, anchor_grids},
  };
  return kTable;
}

bool is_read(const Match& match, const Numbers& output) { return std::ranges::count(match.read, &output) > 0; }

// The assignments of the row's roles that account for every output, in the order of the file.
std::vector<Match> matches_of(const ExportSignature& row, const TrialOutputs& trial) {
  std::vector<Match> matches{{trial, {}}};
  for (const OutputRole role : row.read) {
    std::vector<Match> longer;
    for (const Match& match : matches)
      for (const Numbers& output : trial.outputs)
        if (!is_read(match, output) && has_role(output, role, match.read.empty() ? output : *match.read[0], trial))
          longer.emplace_back(match).read.push_back(&output);
    matches.swap(longer);
  }
  std::vector<Match> complete;
  for (const Match& match : matches) {
    const auto is_accounted_for = [&](const Numbers& output) {
      return is_read(match, output) ||
             std::ranges::any_of(row.unread, [&](OutputRole role) { return has_role(output, role, *match.read[0], trial); });
    };
    if (std::ranges::all_of(trial.outputs, is_accounted_for)) complete.push_back(match);
  }
  return complete;
}

struct CheckedDecoding {
  BoxFit fit = BoxFit::kRefused;
  std::int64_t classes = 0;  // 0: the shapes do not say
};

// Of the outputs that the match reads. `outputs` are those of any run of the model.
std::vector<TensorView> views_of(const Match& match, const std::vector<Tensor>& outputs) {
  std::vector<TensorView> views;
  views.reserve(match.read.size());
  for (const Numbers* output : match.read)
    views.push_back(view(outputs[static_cast<std::size_t>(output - match.trial.outputs.data())]));
  return views;
}

// Runs the step that will later read these outputs.
CheckedDecoding check_decoding(const OutputStep& step, const Match& match, const std::vector<Tensor>& outputs) {
  const TrialOutputs& trial = match.trial;
  std::vector<TensorSpec> specs;
  specs.reserve(match.read.size());
  for (const Numbers* output : match.read) specs.push_back(output->spec);
  if (!output_step_specs(step, specs, OpenSizes::kLargest)) return {};
  const auto count = class_count(step, specs);
  const std::int64_t classes = count && *count != kUnknownDim ? *count : 0;
  if (!trial.clues.labels.empty() && classes > 0 && std::cmp_not_equal(classes, trial.clues.labels.size()))
    return {.classes = classes};
  return {fit_of_boxes(step, views_of(match, outputs), trial.width, trial.height), classes};
}

BoxMotion motion_under_shift(const OutputStep& step, const Match& match, const std::vector<Tensor>& outputs) {
  // A whole cell of the coarsest grid, so that a convolutional network finds the same boxes again.
  constexpr std::uint32_t kShiftPixels = 32;
  const TrialOutputs& trial = match.trial;
  const std::uint32_t pixels = std::clamp(trial.width / 8, 1U, kShiftPixels);
  const auto motion = [&](const std::vector<Tensor>& left, const std::vector<Tensor>& right) {
    return left.size() == right.size() ? motion_of_boxes(step, views_of(match, left), views_of(match, right), pixels)
                                       : BoxMotion::kUnknown;
  };
  const BoxMotion to_the_right = motion(outputs, trial.shifted(pixels));
  // An object at the right border leaves the image.
  return to_the_right != BoxMotion::kUnknown ? to_the_right : motion(trial.shifted(trial.width - pixels), outputs);
}

// Plausible boxes do not prove a layout: other orders of the columns give them too. Empty if nothing speaks against this one.
std::string_view objection_to(const ExportSignature& row, const Match& match, const layouts::Decoding& decoding,
                              BoxMotion motion) {
  const TrialOutputs& trial = match.trial;
  if (layouts::misreads_whole_numbers(match, decoding.step))
    return "a column of scores or coordinates has only whole numbers, so it may hold classes";
  if (!trial.shifted) return {};
  if (motion == BoxMotion::kVertical)
    return "x and y are in another order: the boxes move down when the image moves to the right";
  const bool is_from_tensorflow = trial.clues.layout == ImageLayout::kNhwc || trial.clues.facts.producer == "tf2onnx";
  const bool is_plain_list =
      row.family == Family::kOther && decoding.step.format == BoxFormat::kDetections && !decoding.needs_nms;
  if (motion == BoxMotion::kUnknown && is_from_tensorflow && is_plain_list)
    return "models from TensorFlow often put y before x, and the trial run did not show the order";
  return {};
}

// 0 rejects the row. A declaration outlasts implausible boxes, which untrained weights give.
int strength_of(Evidence evidence, BoxFit fit) {
  if (fit == BoxFit::kRefused) return 0;
  if (evidence == Evidence::kDeclared) return fit == BoxFit::kExplains ? 5 : fit == BoxFit::kNoEvidence ? 4 : 1;
  if (fit == BoxFit::kExplains) return 3;
  return evidence == Evidence::kLayout && fit == BoxFit::kNoEvidence ? 2 : 0;
}

OutputGuess detector_of(const ExportSignature& row, const Match& match, const layouts::Decoding& decoding, Evidence evidence,
                        const CheckedDecoding& checked) {
  const Clues& clues = match.trial.clues;
  const std::int64_t classes = checked.classes > 0 ? checked.classes : std::ssize(clues.labels);
  const bool is_declared = evidence == Evidence::kDeclared;
  OutputGuess made{
      .what = classes > 0 ? fmt::format("a detector of {} class{}", classes, classes == 1 ? "" : "es") : "a detector",
      .classes = checked.classes,
      .family = row.family,
      .is_sure = is_declared && checked.fit != BoxFit::kImplausible && clues.unknown_inputs.empty(),
      .why = fmt::format("{} ({})", decoding.description, row.exporter),
      .finds_boxes = true};
  // Decoded YOLOX takes bytes and YOLOv6 values from 0 to 1, and both have one row with an objectness for each cell.
  if (row.family == Family::kUltralytics && !is_declared && decoding.step.format == BoxFormat::kRows &&
      decoding.step.has_objectness && match.read[0]->dim(1) == match.trial.cells())
    made.family = Family::kOther;
  if (checked.fit == BoxFit::kImplausible) made.why += "; but the boxes of the trial run lie outside the image or in its corner";
  if (checked.fit == BoxFit::kNoEvidence && !is_declared) made.why += "; by the shapes alone, since the trial run found nothing";
  made.section.steps.push_back(decoding.step);
  if (decoding.needs_nms) made.section.steps.push_back({.kind = OutputKind::kNms, .iou = 0.45});
  if (match.read.size() < clues.outputs.size() || !std::ranges::is_sorted(match.read))
    for (const Numbers* output : match.read) made.section.tensors.push_back(output->spec.name);
  std::vector<std::string> unread;
  for (const Numbers& output : match.trial.outputs)
    if (!is_read(match, output) && !has_role(output, OutputRole::kCount, output, match.trial)) unread.push_back(output.spec.name);
  if (!decoding.note.empty())
    made.notes.push_back(decoding.note);
  else if (!unread.empty())
    made.notes.push_back(fmt::format("the masks, key points or other values in '{}' are not read: only boxes are",
                                     printable(fmt::format("{}", fmt::join(unread, "', '")), 200)));
  return made;
}

}  // namespace

Recognition recognise_detector(const std::vector<Tensor>& outputs, const TrialOutputs& trial, std::string_view model_type) {
  Recognition found;
  if (outputs.size() > kDetectorOutputsMax) return found;
  int strongest = 0;
  for (const ExportSignature& row : export_signatures()) {
    if (!model_type.empty() && row.model_type != model_type) continue;
    for (const Match& match : matches_of(row, trial)) {
      const Evidence evidence = model_type.empty() ? row.evidence(match) : Evidence::kLayout;
      if (evidence == Evidence::kNone || strength_of(evidence, BoxFit::kExplains) <= strongest) continue;
      // Only TensorFlow's rows have y first.
      if (row.family != Family::kTensorflow && match.read[0]->is_named({"y1x1", "yxyx"})) continue;
      const std::optional<layouts::Decoding> decoding = row.decoding(match);
      if (!decoding) continue;
      // An unknown input may be a size that scales the boxes. Its synthetic value, at most 1, would make them look relative.
      if (!trial.clues.unknown_inputs.empty() && decoding->step.is_relative && evidence != Evidence::kDeclared) continue;
      const CheckedDecoding checked = check_decoding(decoding->step, match, outputs);
      if (checked.fit == BoxFit::kRefused && evidence == Evidence::kDeclared && found.classes_despite_labels == 0)
        found.classes_despite_labels = checked.classes;
      const bool needs_checks = evidence != Evidence::kDeclared && checked.fit == BoxFit::kExplains;
      const BoxMotion motion =
          needs_checks && trial.shifted ? motion_under_shift(decoding->step, match, outputs) : BoxMotion::kUnknown;
      if (needs_checks)
        if (const std::string_view objection = objection_to(row, match, *decoding, motion); !objection.empty()) {
          if (found.objection.empty()) found.objection = objection;
          continue;
        }
      found.best_fit = std::max(found.best_fit, checked.fit);
      if (strength_of(evidence, checked.fit) <= strongest) continue;
      strongest = strength_of(evidence, checked.fit);
      found.detector = detector_of(row, match, *decoding, evidence, checked);
      if (needs_checks && motion == BoxMotion::kUnknown)
        found.detector->why += "; x is taken to come before y, which the trial run could not check";
      found.model_type = row.model_type;
    }
  }
  return found;
}

std::vector<std::string_view> known_exporters() {
  std::vector<std::string_view> names;
  for (const ExportSignature& row : export_signatures()) names.push_back(row.exporter);
  return names;
}

}  // namespace tideline
