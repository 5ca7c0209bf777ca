// tideline compress: a smaller model or a smaller cut. Resolves the model, its configuration and videos to files; methods that
// train then run in tideline-train.
#include <algorithm>
#include <filesystem>
#include <memory>

#include <fmt/format.h>

#include "commands.h"
#include "compress_command.h"
#include "control/api/found_config.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/reading_source.h"
#include "core/platform/temp_folder.h"
#include "hub_models.h"
#include "model_options.h"
#include "models/compress/run/methods.h"
#include "runtime/camera/video_sample.h"
#include "runtime/pipeline/live_input.h"
#include "train_options.h"
#include "trainer_child.h"

namespace tideline::app {
namespace {

// Replaces the name of a video by a folder of its frames, which lives as long as the result.
Result<std::optional<TempFolder>> unpack_video(const Context& context, std::string& input, std::size_t most) {
  if (input.empty() || !is_live_input(input)) return std::optional<TempFolder>();
  if (series::names_readings(input) || camera::is_sound_only(input))
    return Error{
        ErrorCode::kInvalidArgument,
        "compress does not cut readings or sound into windows: give --input a folder of .npy files with the model's inputs"};
  if (const auto kind = camera::address_kind(input); kind != camera::AddressKind::kFile)
    return Error{ErrorCode::kInvalidArgument,
                 "compress takes no camera: record a video that shows its usual scenes, and give that"};
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-frames"));
  TIDELINE_TRY(const std::size_t frames, camera::sample_video(input, most, folder.path(), StepBar(context).control()));
  print_note(context, fmt::format("using {} evenly spaced frames of the video", frames));
  input = folder.path();
  return std::optional(std::move(folder));
}

Status prepare_and_compress(Context& context, CompressArguments arguments) {
  TIDELINE_TRY(const compression::Request request, compress_request(arguments));
  std::string trainer;
  if (std::ranges::any_of(request.recipe, &compression::Stage::needs_training)) {
    TIDELINE_TRY(trainer, training_program());
  }
  TIDELINE_CHECK_OK(fetch_model(context, arguments.model.model));
  compression::SampleSources& sources = arguments.sources;
  TIDELINE_TRY(const auto frames, unpack_video(context, sources.input, sources.most.value_or(compression::kDefaultInputSamples)));
  TIDELINE_TRY(const auto test_frames, unpack_video(context, sources.test_input, compression::kDefaultInputSamples));
  arguments.model.input = sources.input.empty() ? sources.test_input : sources.input;
  const bool has_only_labelled_images = arguments.model.input.empty() && sources.data.starts_with("images:");
  TIDELINE_TRY(const FoundConfig found, has_only_labelled_images
                                            ? FoundConfig::for_pictures(caller_of(context), arguments.model, "")
                                            : FoundConfig::find(caller_of(context), arguments.model));
  return trainer.empty() ? run_compress(context, arguments, nullptr)
                         : run_in_trainer(context, trainer, "compress", compress_words(arguments), "--samples");
}

std::string compress_footer() {
  std::string text = "Methods, and their options for --set (* needs tideline-train):\n";
  for (const compression::Method& method : compression::methods()) {
    text += fmt::format("  {}{}: {}\n", method.name, method.needs_training ? " *" : "", method.summary);
    for (const compression::Option& option : method.options)
      text +=
          fmt::format("    {}{}: {}\n", option.name, option.needs_training && !method.needs_training ? " *" : "", option.help);
  }
  return text +
         "Without labels, accuracy is agreement with the original on held-out inputs. If no setting holds --max-loss, the best\n"
         "result is written and the exit code is 4.\n"
         "JSON: ok, usable, out, measure, before and after {file_bytes, flops, time_ms, accuracy}, loss, loss_interval, "
         "outputs,\n"
         "cut, methods, trials, notes (docs/guides/compress.md).\n"
         "Examples:\n"
         "  tideline compress model.onnx --method int8 --input driveway.mp4 --max-loss 1% --out small.onnx\n"
         "  tideline compress model.onnx --method prune,int8 --data images:photos --report small.html --out small.onnx";
}

}  // namespace

void add_compress_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("compress", "Make a model smaller or faster, or make its cut fit a slow link");
  const auto arguments = std::make_shared<CompressArguments>();
  add_compress_options(command, *arguments, context);
  command.footer(compress_footer());
  on_run(command, context, [&context, arguments] { return prepare_and_compress(context, *arguments); });
}

}  // namespace tideline::app
