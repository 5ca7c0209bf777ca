// tideline privacy: what each cut reveals of the input. Resolves the model and its configuration to files; tideline-train
// measures.
#include <memory>

#include "cli/trainer_child.h"
#include "commands.h"
#include "control/api/found_config.h"
#include "models/load/inputs.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/train_options.h"
#include "privacy_command.h"

namespace tideline::app {
namespace {

Status prepare_privacy(Context& context, PrivacyArguments arguments) {
  ModelArguments& model = arguments.request.model;
  if (model.model == "-" || model.config == "-")
    return Error{ErrorCode::kInvalidArgument, "privacy reads the model and its configuration more than once: name files, not -"};
  if (arguments.request.data.empty()) CLI::refuse("--data", "expected a folder of images, idx:PREFIX or npy:FOLDER");
  TIDELINE_TRY(const std::string trainer, training_program());
  TIDELINE_CHECK_OK(fetch_model(context, model.model));
  FoundConfig found;
  if (const auto folder = train::leakage::image_folder(arguments.request.data); folder && is_folder(*folder)) {
    // By one of the images where there is one at the top, so that `plan --input` finds the same.
    model.input = *folder;
    TIDELINE_TRY(found, FoundConfig::find(caller_of(context), model));
    model.input.clear();
    if (model.config.empty()) {
      TIDELINE_TRY(found, FoundConfig::for_pictures(caller_of(context), model, ""));
    }
  }
  return run_in_trainer(context, trainer, "privacy", privacy_words(arguments), "--memory");
}

}  // namespace

void add_privacy_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("privacy", "Measure how well the input can be reconstructed from each cut of a model");
  const auto arguments = std::make_shared<PrivacyArguments>();
  add_privacy_options(command, *arguments, context);
  command.footer(
      "Trains small decoders for each cut, and scores them on held-out images. Leakage is 1 for an exact reconstruction, and 0\n"
      "for one no better than the mean image. A failed reconstruction is no guarantee (docs/guides/privacy.md).\n"
      "JSON: the file that --out gets (docs/internals/formats/other-output.md).\n"
      "Examples:\n"
      "  tideline privacy resnet18.onnx --config resnet18.yaml --data photos --report privacy.html\n"
      "  tideline plan resnet18.onnx --config resnet18.yaml --input photo.jpg --cluster cluster.yaml --limit leakage=0.5");
  on_run(command, context, [&context, arguments] { return prepare_privacy(context, *arguments); });
}

}  // namespace tideline::app
