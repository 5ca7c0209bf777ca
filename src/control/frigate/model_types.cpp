#include "control/frigate/model_types.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/autoconfig/signatures.h"

namespace tideline::frigate {
namespace {

// Frigate's own decoders use both, and it discards lower scores.
constexpr double kScoreMin = 0.4;
constexpr double kNmsIou = 0.4;
constexpr int kBoxesMax = 20;

struct TypeRule {
  ModelType type;
  std::string_view needs;
};

// The most specific first.
constexpr std::array kTypeRules{
    TypeRule{ModelType::kSsd, "[1,1,n,7], or TensorFlow's boxes, classes and scores"},
    TypeRule{ModelType::kYolonas, "one output [n,7], as the flat export has it"},
    TypeRule{ModelType::kDfine, "labels [1,n], boxes [1,n,4] and scores [1,n]"},
    TypeRule{ModelType::kRfdetr, "boxes [1,n,4] and logits [1,n,classes]"},
    TypeRule{ModelType::kYolox, "one output [1,cells,5+classes] for the strides 8, 16 and 32"},
    TypeRule{ModelType::kYoloGeneric, "a layout of docs/guides/models.md other than the three-head exports"}};

TypedOutput with_frigate_settings(ModelType type, OutputSection section) {
  const bool needs_nms =
      section.steps.size() > 1 || type == ModelType::kDfine || section.steps[0].format != BoxFormat::kDetections;
  section.steps.resize(1);
  OutputStep& boxes = section.steps[0];
  boxes.score = kScoreMin;
  // Frigate's label maps and thresholds for this type assume its own decoding.
  if (type == ModelType::kRfdetr) {
    boxes.scores = ScoreRule::kSoftmax;
    boxes.background = Background::kFirst;
    boxes.has_corners = false;
  }
  if (needs_nms) section.steps.push_back({.kind = OutputKind::kNms, .iou = kNmsIou, .boxes = kBoxesMax});
  return {type, std::move(section)};
}

ModelType type_of(const Recognition& found) {
  // Other DETRs share the row of RF-DETR, but write their logits first.
  if (found.model_type == to_string(ModelType::kRfdetr) && !found.detector->section.tensors.empty())
    return ModelType::kYoloGeneric;
  for (const TypeRule& rule : kTypeRules)
    if (to_string(rule.type) == found.model_type) return rule.type;
  return ModelType::kYoloGeneric;
}

}  // namespace

Result<TypedOutput> output_for(std::optional<ModelType> type, const std::vector<Tensor>& outputs, const TrialOutputs& trial) {
  const ModelType stated = type.value_or(ModelType::kYoloGeneric);
  if (stated == ModelType::kYoloGeneric) {
    const Recognition found = recognise_detector(outputs, trial);
    // Anchors are a guess, which nobody would check here.
    if (found.detector && found.detector->section.steps[0].anchors.empty())
      return with_frigate_settings(type.value_or(type_of(found)), found.detector->section);
  }
  // The type settles what an empty trial run leaves open.
  for (const TypeRule& rule : kTypeRules) {
    if (type && rule.type != *type) continue;
    if (const Recognition found = recognise_detector(outputs, trial, to_string(rule.type)); found.detector)
      return with_frigate_settings(rule.type, found.detector->section);
  }
  std::vector<std::string> shapes;
  for (const Tensor& output : outputs) shapes.push_back(describe(output.spec));
  return Error{ErrorCode::kUnsupported,
               fmt::format("{} needs {}, but the model has {}: write a model.yaml with `tideline init MODEL --input PHOTO`",
                           type ? fmt::format("model_type {}", to_string(*type)) : "a model without a model.yaml",
                           std::ranges::find(kTypeRules, stated, &TypeRule::type)->needs,
                           printable(fmt::format("{}", fmt::join(shapes, ", ")), 200))};
}

}  // namespace tideline::frigate
