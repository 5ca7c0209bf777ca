#include "control/frigate/model_types.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"

namespace tideline::frigate {
namespace {

using nlohmann::json;
using Outputs = std::span<const TensorSpec>;

// Frigate's own decoders use both, and it discards lower scores.
constexpr double kScoreMin = 0.4;
constexpr double kNmsIou = 0.4;
constexpr int kBoxesMax = 20;
constexpr std::array kYoloxStrides{8U, 16U, 32U};

struct Decoding {
  std::vector<std::size_t> tensors;
  json boxes;
  bool needs_nms = true;
};

bool has_shape(const TensorSpec& spec, std::size_t rank, std::int64_t last) {
  return spec.shape.size() == rank && spec.shape.back() == last;
}

std::optional<Decoding> ssd_decoding(Outputs outputs, FrameSize size) {
  json boxes{{"format", "detections"}, {"relative", true}, {"size", {size.width, size.height}}};
  if (outputs.size() == 1 && has_shape(outputs[0], 4, 7)) {
    boxes["columns"] = {"-", "class", "score", "x1", "y1", "x2", "y2"};
    return Decoding{{0}, boxes, false};
  }
  boxes["columns"] = {"y1", "x1", "y2", "x2", "score", "class"};
  std::vector<std::size_t> named;
  for (const std::string_view prefix : {"detection_boxes", "detection_scores", "detection_classes"}) {
    const auto found = std::ranges::find_if(outputs, [&](const TensorSpec& spec) { return spec.name.starts_with(prefix); });
    if (found != outputs.end()) named.push_back(static_cast<std::size_t>(found - outputs.begin()));
  }
  if (named.size() == 3) {
    // TensorFlow counts classes from 1, and Frigate's label map from 0.
    boxes["background"] = "first";
    return Decoding{named, boxes, false};
  }
  // TensorFlow Lite's order: boxes, classes, scores, count.
  if (outputs.size() == 4 && has_shape(outputs[0], 3, 4)) return Decoding{{0, 2, 1}, boxes, false};
  return std::nullopt;
}

std::optional<Decoding> yolox_decoding(Outputs outputs, FrameSize size) {
  std::int64_t cells = 0;
  for (const std::uint32_t stride : kYoloxStrides) cells += std::int64_t{size.width / stride} * (size.height / stride);
  if (outputs.size() != 1 || outputs[0].shape.size() != 3 || outputs[0].shape[1] != cells) return std::nullopt;
  return Decoding{{0}, {{"format", "yolox"}, {"strides", kYoloxStrides}, {"size", {size.width, size.height}}}};
}

std::optional<Decoding> yolonas_decoding(Outputs outputs, FrameSize /*size*/) {
  if (outputs.size() != 1 || !has_shape(outputs[0], 2, 7)) return std::nullopt;
  return Decoding{{0}, {{"format", "detections"}, {"columns", {"-", "x1", "y1", "x2", "y2", "score", "class"}}}, false};
}

std::optional<Decoding> dfine_decoding(Outputs outputs, FrameSize /*size*/) {
  if (outputs.size() != 3 || !has_shape(outputs[1], 3, 4) || outputs[0].shape.size() != 2) return std::nullopt;
  return Decoding{{1, 2, 0}, {{"format", "detections"}, {"columns", {"x1", "y1", "x2", "y2", "score", "class"}}}};
}

std::optional<Decoding> rfdetr_decoding(Outputs outputs, FrameSize size) {
  if (outputs.size() != 2 || !has_shape(outputs[0], 3, 4) || outputs[1].shape.size() != 3) return std::nullopt;
  return Decoding{{0, 1},
                  {{"format", "rows"},
                   {"scores", "softmax"},
                   {"background", "first"},
                   {"relative", true},
                   {"size", {size.width, size.height}}}};
}

std::optional<Decoding> yolo_decoding(Outputs outputs, FrameSize /*size*/) {
  if (outputs.size() != 1 || outputs[0].shape.size() != 3) return std::nullopt;
  if (outputs[0].shape[1] < outputs[0].shape[2]) return Decoding{{0}, {{"format", "yolov8"}}};
  return Decoding{{0}, {{"format", "rows"}, {"objectness", false}}};
}

struct TypeRule {
  ModelType type;
  std::optional<Decoding> (*decoding)(Outputs, FrameSize);
  std::string_view needs;
};

// The most specific first.
constexpr std::array kTypeRules{
    TypeRule{ModelType::kSsd, ssd_decoding, "[1,1,n,7], or TensorFlow's boxes, classes and scores"},
    TypeRule{ModelType::kYolonas, yolonas_decoding, "one output [n,7], as the flat export has it"},
    TypeRule{ModelType::kDfine, dfine_decoding, "labels [1,n], boxes [1,n,4] and scores [1,n]"},
    TypeRule{ModelType::kRfdetr, rfdetr_decoding, "boxes [1,n,4] and logits [1,n,classes]"},
    TypeRule{ModelType::kYolox, yolox_decoding, "one output [1,cells,5+classes] for the strides 8, 16 and 32"},
    TypeRule{ModelType::kYoloGeneric, yolo_decoding,
             "one output [1,4+classes,n] or its transpose (three-head exports of YOLOv3, v4 and v7 are not supported)"}};

std::string config_text(Decoding decoding, Outputs outputs) {
  json output{{"tensors", json::array()}, {"steps", json::array()}};
  for (const std::size_t tensor : decoding.tensors) output["tensors"].push_back(outputs[tensor].name);
  decoding.boxes["score"] = kScoreMin;
  output["steps"].push_back(json{{"boxes", decoding.boxes}});
  if (decoding.needs_nms) output["steps"].push_back(json{{"nms", {{"iou", kNmsIou}, {"boxes", kBoxesMax}}}});
  return json{{"version", 1}, {"output", output}}.dump(-1, ' ', false, json::error_handler_t::replace);
}

}  // namespace

Result<TypedConfig> config_for(std::optional<ModelType> type, Outputs outputs, FrameSize size) {
  for (const TypeRule& rule : kTypeRules) {
    if (type && rule.type != *type) continue;
    if (auto decoding = rule.decoding(outputs, size)) return TypedConfig{rule.type, config_text(std::move(*decoding), outputs)};
  }
  std::vector<std::string> found;
  for (const TensorSpec& spec : outputs) found.push_back(describe(spec));
  const std::string list = printable(fmt::format("{}", fmt::join(found, ", ")), 400);
  // Several maps are what Frigate decodes as yolo-generic too.
  const bool has_maps = outputs.size() > 1 && outputs[0].shape.size() == 4;
  if (!type && !has_maps)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("[frigate] the outputs {} fit none of Frigate's model types: describe them in a model.yaml", list)};
  const TypeRule& rule = *std::ranges::find(kTypeRules, type.value_or(ModelType::kYoloGeneric), &TypeRule::type);
  return Error{ErrorCode::kUnsupported,
               fmt::format("[frigate] model_type {} needs {}, but the model has {}", to_string(rule.type), rule.needs, list)};
}

}  // namespace tideline::frigate
