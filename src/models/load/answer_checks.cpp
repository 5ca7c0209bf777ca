#include "models/load/answer_checks.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "models/output/box_checks.h"
#include "models/output/boxes.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

std::string why_other_classes(const OutputStep& step, std::int64_t classes, std::int64_t labels) {
  const bool has_rows = step.kind == OutputKind::kBoxes && (step.format == BoxFormat::kYolov8 || step.format == BoxFormat::kRows);
  if (has_rows && classes > labels) {
    if (std::string extra = likely_extra(classes - labels, labels); !extra.empty()) return extra;
  }
  if (has_rows && step.format == BoxFormat::kRows && classes + 1 == labels)
    return "a model without objectness needs `objectness: false`";
  if (classes == labels + 1) return "the extra class is often the background: add a label for it, first or last";
  return "`labels` needs a name for each class, in the model's order";
}

// Where the size of what the model sees is known. A box may begin before the picture and end behind it, and not be twice as
// large.
std::size_t count_outside_picture(const std::optional<InputSection>& input, const std::vector<Box>& boxes) {
  if (!input || input->width == 0) return 0;
  const auto width = static_cast<float>(input->width), height = static_cast<float>(input->height);
  return static_cast<std::size_t>(std::count_if(boxes.begin(), boxes.end(), [&](const Box& box) {
    return box.x1 >= width || box.y1 >= height || box.x2 <= 0 || box.y2 <= 0 || box.x2 - box.x1 > 2 * width ||
           box.y2 - box.y1 > 2 * height;
  }));
}

// Of a classifier whose numbers are called scores and are none.
std::vector<std::string> class_notes(const Tensor& scores) {
  if (scores.spec.dtype != DType::kFloat32) return {};
  std::vector<float> values(scores.data.size() / sizeof(float));
  if (!values.empty()) std::memcpy(values.data(), scores.data.data(), values.size() * sizeof(float));
  const auto most = std::max_element(values.begin(), values.end());
  if (most == values.end() || !(*most > 1 + kScoreRoom)) return {};
  return {fmt::format("a class has a score of {:.3g}, but scores are from 0 to 1: logits need the step `softmax` before `topk`",
                      *most)};
}

bool makes_boxes(const OutputStep& step) { return step.kind == OutputKind::kBoxes || step.kind == OutputKind::kNms; }

}  // namespace

std::int64_t class_count_of(const Chain& chain) {
  for (std::size_t k = 0; k < chain.output_steps.size(); ++k) {
    const std::span in(chain.cuts[chain.output_cut() + k].tensors);
    const auto classes = class_count(chain.output_steps[k], in.first(in.size() - chain.state.size()));
    if (classes && *classes != kUnknownDim) return *classes;
  }
  return kUnknownDim;
}

Result<std::string> check_labels(const Chain& chain, const std::vector<std::string>& labels) {
  if (labels.empty()) return std::string();
  for (std::size_t k = 0; k < chain.output_steps.size(); ++k) {
    const OutputStep& step = chain.output_steps[k];
    std::vector<TensorSpec> in = chain.cuts[chain.output_cut() + k].tensors;
    in.resize(in.size() - chain.state.size());
    TIDELINE_TRY(const std::int64_t classes, class_count(step, in));
    const auto count = static_cast<std::int64_t>(labels.size());
    if (classes == kUnknownDim || classes == count) continue;
    std::vector<std::string> shapes;
    for (const TensorSpec& spec : in) shapes.push_back(describe(spec));
    std::string message =
        fmt::format("there are {} labels, but the step '{}' finds {} classes in {}: {}", count, to_string(step.kind), classes,
                    fmt::join(shapes, " and "), why_other_classes(step, classes, count));
    if (step.kind != OutputKind::kBoxes && classes > count + 1) return message;
    return Error{ErrorCode::kInvalidArgument, std::move(message)};
  }
  return std::string();
}

std::vector<std::string> answer_notes(const LoadedModel& loaded, const std::vector<Tensor>& outputs) {
  const std::vector<OutputStep>& steps = loaded.chain.output_steps;
  if (!steps.empty() && steps.back().kind == OutputKind::kTopk && outputs.size() == 2) return class_notes(outputs[0]);
  if (steps.empty() || !makes_boxes(steps.back()) || outputs.size() != 1) return {};
  std::vector<Box> boxes(outputs[0].data.size() / sizeof(Box));
  if (!boxes.empty()) std::memcpy(static_cast<void*>(boxes.data()), outputs[0].data.data(), boxes.size() * sizeof(Box));
  std::erase_if(boxes, [](const Box& box) { return box.label == kMissing; });
  if (boxes.empty()) return {};
  std::vector<std::string> notes;
  const auto is_part = [](float place) { return place >= -0.5F && place <= 1.5F; };
  if (std::all_of(boxes.begin(), boxes.end(),
                  [&](const Box& box) { return is_part(box.x1) && is_part(box.y1) && is_part(box.x2) && is_part(box.y2); }))
    notes.emplace_back(
        "every box lies within one pixel: the model seems to output coordinates from 0 to 1; set `relative: true` in the step "
        "'boxes'");
  if (const std::size_t outside = count_outside_picture(loaded.chain.input, boxes); outside * 4 > boxes.size())
    notes.push_back(
        fmt::format("{} of {} boxes lie outside the image: the model seems to use another coordinate format; check `format`, "
                    "`columns` and `size` of the step 'boxes' (`tideline init` finds most of them)",
                    outside, boxes.size()));
  const auto most = std::max_element(boxes.begin(), boxes.end(), [](const Box& a, const Box& b) { return a.label < b.label; });
  if (!loaded.labels.empty() && most->label >= static_cast<float>(loaded.labels.size()))
    notes.push_back(
        fmt::format("class {} has no label, {} are given; if the model counts its classes from 1, set `background: first` in the "
                    "step 'boxes'",
                    most->label, loaded.labels.size()));
  return notes;
}

}  // namespace tideline
