#include "control/api/detector_accuracy.h"

#include <algorithm>
#include <filesystem>

#include "control/api/task.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "models/load/config_lookup.h"
#include "models/load/unsplit.h"
#include "runtime/events/decode_result.h"

namespace tideline {
namespace {

// NAME.txt beside the image, or where the last folder `images` of its path is `labels`. Without one the image shows nothing.
Result<std::vector<train::ClassBox>> labelled_boxes(const std::string& image) {
  std::error_code ignored;
  std::string file = std::filesystem::absolute(image, ignored).replace_extension(".txt").string();
  constexpr std::string_view kImages = "/images/";
  if (const std::size_t at = file.rfind(kImages); at != std::string::npos && !std::filesystem::exists(file, ignored))
    file.replace(at, kImages.size(), "/labels/");
  if (!std::filesystem::exists(file, ignored)) return std::vector<train::ClassBox>();
  TIDELINE_TRY(const std::string text, read_file(file, limits::kYamlFileBytesMax));
  return train::parse_box_labels(text, file);
}

Result<std::vector<train::ClassBox>> found_boxes(const ModelResult& result) {
  const auto* detections = std::get_if<Detections>(&result);
  if (boxes_of(result) == nullptr || !detections->is_in_image || !detections->frames[0].size)
    return Error{ErrorCode::kInvalidArgument, "boxes: needs a model.yaml that turns one image into boxes"};
  const auto [width, height] = *detections->frames[0].size;
  std::vector<train::ClassBox> boxes;
  for (const Detection& box : *boxes_of(result))
    boxes.push_back({box.prediction.class_id.value_or(0), box.x1 / width, box.y1 / height, box.x2 / width, box.y2 / height,
                     box.prediction.score.value_or(1)});
  return boxes;
}

}  // namespace

Result<DetectorAccuracy> measure_detector(const ModelArguments& model, const TaskCaller& caller) {
  if (first_image(model.input).empty())
    return Error{ErrorCode::kInvalidArgument, "boxes: expected the folder that has the images, such as boxes:set/images/val"};
  TIDELINE_TRY(const auto task, load_task({.inputs = {.model = model}}, caller));
  TIDELINE_TRY(const std::vector<std::string> images, input_files(task->loaded, model.input));
  TIDELINE_TRY(Unsplit whole, Unsplit::load(task->loaded));
  const ModelSignature signature = signature_of(task->loaded);
  DetectorAccuracy measured{.labels = signature.labels};
  train::BoxAccuracy accuracy;
  for (const std::string& image : images) {
    TIDELINE_CHECK_OK(caller.control.check());
    caller.control.report({"evaluating", measured.images++, images.size(), ""});
    TIDELINE_TRY(const auto labelled, labelled_boxes(image));
    TIDELINE_TRY(const std::vector<Tensor> inputs, read_input(task->loaded, image));
    const auto outputs = whole.run(inputs, caller.control.cancel);
    if (!outputs) return with_context(outputs.error(), image);
    TIDELINE_TRY(const auto found, found_boxes(decode_result(signature, *outputs, seen_pictures(signature, inputs))));
    accuracy.add(labelled, found);
  }
  measured.classes = accuracy.classes();
  const auto judged =
      static_cast<double>(std::ranges::count_if(measured.classes, [](const auto& one) { return one.labelled > 0; }));
  if (judged == 0)
    return Error{ErrorCode::kInvalidArgument,
                 "boxes: no image has a NAME.txt with boxes, beside it or in `labels` (docs/formats/job.md)"};
  for (const auto& one : measured.classes) {
    measured.map50 += one.ap50 / judged;
    measured.map += one.ap / judged;
  }
  return measured;
}

}  // namespace tideline
