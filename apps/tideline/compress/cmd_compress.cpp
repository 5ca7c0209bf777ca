// tideline compress: a smaller model or a smaller cut. Resolves the model, its configuration and videos to files; methods that
// train then run in tideline-train.
#include <algorithm>
#include <filesystem>
#include <memory>

#include <fmt/format.h>

#include "cli/trainer_child.h"
#include "commands.h"
#include "compress_command.h"
#include "control/api/found_config.h"
#include "control/api/window_samples.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/reading_source.h"
#include "core/platform/temp_folder.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/train_options.h"
#include "research/compress/all_methods.h"
#include "runtime/camera/video_sample.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/sound/sound_input.h"

namespace tideline::app {
namespace {

bool has_windows(const std::string& input, const std::string& config) {
  return series::names_readings(input) ||
         (is_live_input(input) ? reads_sound(input, config) : is_folder_of_recordings(input, config));
}

// Replaces the name of a video, a table or a recording by a folder of its samples, which lives as long as the result.
Result<std::optional<TempFolder>> unpack(const Context& context, ModelArguments model, std::string& input, std::size_t most) {
  if (input.empty() || !(is_live_input(input) || has_windows(input, model.config))) return std::optional<TempFolder>();
  if (has_windows(input, model.config)) {
    if (std::error_code ignored;
        !std::filesystem::is_regular_file(input, ignored) && !std::filesystem::is_directory(input, ignored))
      return Error{ErrorCode::kInvalidArgument, "compress takes readings and sound from an existing file"};
    TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-windows"));
    model.input = std::exchange(input, folder.path());
    TIDELINE_TRY(const std::size_t windows, write_window_samples(model, most, input, caller_of(context)));
    print_note(context, fmt::format("using {} evenly spaced windows", windows));
    return std::optional(std::move(folder));
  }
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
  } else if (std::ranges::any_of(request.recipe, [](const auto& stage) { return stage.method->prefers_training; })) {
    if (const auto installed = training_program()) trainer = *installed;
  }
  TIDELINE_CHECK_OK(fetch_model(context, arguments.model.model));
  compression::SampleSources& sources = arguments.sources;
  arguments.model.input = sources.input.empty() ? sources.test_input : sources.input;
  // FoundConfig reports on noise.
  if (!arguments.model.input.empty()) (void)use_config_beside(caller_of(context), arguments.model);
  const bool is_windowed = has_windows(arguments.model.input, arguments.model.config);
  TIDELINE_TRY(const auto frames,
               unpack(context, arguments.model, sources.input, sources.most.value_or(compression::kDefaultInputSamples)));
  TIDELINE_TRY(const auto test_frames, unpack(context, arguments.model, sources.test_input, compression::kDefaultInputSamples));
  arguments.model.input = sources.input.empty() ? sources.test_input : sources.input;
  const bool has_only_labelled_images = arguments.model.input.empty() && sources.data.starts_with("images:");
  TIDELINE_TRY(const FoundConfig found, has_only_labelled_images
                                            ? FoundConfig::for_pictures(caller_of(context), arguments.model, "")
                                            : FoundConfig::find(caller_of(context), arguments.model));
  // Windows have passed the input steps already, so the model takes them as it is.
  const CompressArguments named = arguments;
  if (is_windowed) arguments.model.config.clear();
  TIDELINE_CHECK_OK(trainer.empty() ? run_compress(context, arguments, nullptr)
                                    : run_in_trainer(context, trainer, "compress", compress_words(arguments), "--samples"));
  if (is_windowed && (context.exit_code == kExitOk || context.exit_code == kExitInfeasible)) write_config_beside(context, named);
  return {};
}

std::string compress_footer() {
  std::string text = "Methods (* needs tideline-train); --help-all includes their options for --set:\n";
  for (const compression::Method& method : compression::all_methods()) {
    text += fmt::format("  {}{}: {}\n", method.name, method.needs_training ? " *" : "", method.summary);
    for (const compression::Option& option : method.options)
      text +=
          fmt::format("    {}{}: {}\n", option.name, option.needs_training && !method.needs_training ? " *" : "", option.help);
  }
  return text +
         "Without labels, accuracy is agreement with the original on held-out inputs. If no setting holds --max-loss, the best\n"
         "result is written and the exit code is 4.\n"
         "JSON output: docs/internals/formats/other-output.md\n"
         "    ok, usable, out, measure, before and after {file_bytes, flops, time_ms, accuracy}, loss, loss_interval, "
         "outputs,\n"
         "    cut, methods, trials, notes.\n"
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
