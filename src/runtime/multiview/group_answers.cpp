#include "runtime/multiview/group_answers.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/configured.h"
#include "runtime/multiview/copy_model.h"

namespace tideline {

Result<GroupAnswers> GroupAnswers::load(const GroupModel& model, const std::string& config, const Control& control) {
  Configured told;
  if (!config.empty()) {
    TIDELINE_TRY(Configured given, configure({.config = config}));
    told.output = std::move(given.output);
  }
  if (!told.output) told.output.emplace();
  told.output->tensors.clear();
  // A group's answers are probabilities already.
  std::vector<OutputStep>& steps = told.output->steps;
  std::erase_if(steps, [](const OutputStep& step) { return step.kind == OutputKind::kSoftmax; });
  if (steps.empty()) steps.push_back({.kind = OutputKind::kTopk, .k = 1});
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-together"));
  const std::string file = folder.path() + "/answer.onnx";
  const std::int64_t classes = model.parts.devices.front().scores.shape.back();
  TIDELINE_CHECK_OK(write_file_atomic(file, copy_model({"probabilities", DType::kFloat32, {1, classes}}, "answer")));
  TIDELINE_TRY(LoadedModel loaded, load_configured(std::move(told), {.model = file}, control));
  auto kept = std::make_unique<LoadedModel>(std::move(loaded));
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(*kept));
  return GroupAnswers(std::move(kept), std::move(unsplit));
}

Status GroupAnswers::apply(InferResponse& response, const CancelToken& cancel) {
  TIDELINE_TRY(response.outputs, steps_.run(response.outputs, cancel));
  return {};
}

}  // namespace tideline
