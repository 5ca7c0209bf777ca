#include "runtime/multiview/group_answers.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/tensor/lists.h"
#include "models/load/configured.h"
#include "models/output/output_steps.h"
#include "runtime/multiview/copy_model.h"

namespace tideline {

Result<LoadedModel> load_group_output(const GroupModel& model, const std::string& config, const Control& control) {
  Configured told;
  if (!config.empty()) {
    TIDELINE_TRY(Configured given, configure({.config = config}));
    told.output = std::move(given.output);
    told.lists_labels = given.lists_labels;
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
  // It has none of the group's weights.
  loaded.version = {};
  return loaded;
}

Result<std::vector<Tensor>> group_outputs(const std::vector<OutputStep>& steps, const std::vector<double>& probabilities) {
  const std::vector<float> row(probabilities.begin(), probabilities.end());
  Buffer numbers = Buffer::copy_of(std::as_bytes(std::span(row)));
  std::vector<Tensor> tensors;
  tensors.push_back({{"probabilities", DType::kFloat32, {1, std::ssize(row)}}, std::move(numbers)});
  for (const OutputStep& step : steps) {
    TIDELINE_TRY(tensors, run_output_step(step, views_of(tensors)));
    for (std::size_t i = 0; i < tensors.size(); ++i) tensors[i].spec.name = output_name(step.kind, i);
  }
  return tensors;
}

}  // namespace tideline
