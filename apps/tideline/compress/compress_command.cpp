#include "compress_command.h"

#include <filesystem>

#include <fmt/ranges.h>
#include <unistd.h>

#include "cli/page_file.h"
#include "compress_report.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/load/config_copy.h"
#include "options/hub_models.h"
#include "research/compress/all_methods.h"

namespace tideline::app {
namespace {

constexpr std::size_t kCompressSamplesMax = 10'000'000;

// Progress for a log, where no bar can be drawn.
class ProgressLines {
 public:
  void operator()(const Step& step) {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (now - last_ < kPeriod) return;
    last_ = now;
    fmt::print(stderr, "{}: {} of {}\n", step.what, step.done, step.total);
  }

 private:
  static constexpr std::chrono::seconds kPeriod{10};
  SteadyTime last_ = std::chrono::steady_clock::now();
};

Status check_outputs(const CompressArguments& arguments) {
  namespace fs = std::filesystem;
  const auto refuse = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  const std::string shown = printable(arguments.out, 400);
  std::error_code ignored;
  // Keeps the model's external data and configuration safe.
  if (!arguments.out.ends_with(".onnx") || fs::is_directory(arguments.out, ignored))
    return refuse(fmt::format("--out {}: expected the name of an .onnx file", shown));
  if (!arguments.report.empty() && fs::weakly_canonical(fs::absolute(arguments.report, ignored), ignored) ==
                                       fs::weakly_canonical(fs::absolute(arguments.out, ignored), ignored))
    return refuse("--out and --report name the same file");
  const fs::path folder = fs::absolute(arguments.out, ignored).parent_path();
  if (!fs::is_directory(folder, ignored) || ::access(folder.c_str(), W_OK) != 0)
    return refuse(fmt::format("--out {}: its folder does not exist or is not writable", shown));
  return {};
}

}  // namespace

// So that the next command finds it. The model is written already, so a failure is only reported.
void write_config_beside(const Context& context, const CompressArguments& arguments) {
  if (arguments.model.config.empty()) return;
  const std::string path = std::filesystem::path(arguments.out).replace_extension(".yaml").string();
  if (const Status copied = copy_config(arguments.model.model, arguments.model.config, path); !copied)
    fmt::print(stderr, "tideline: no model.yaml was written: {}\n", printable(copied.error().message, kMessageBytesMax));
  else if (!context.quiet)
    fmt::print(stderr, "wrote {}\n", printable(path, 400));
}

void add_compress_options(CLI::App& command, CompressArguments& arguments, Context& context) {
  compression::SampleSources& sources = arguments.sources;
  command.add_option("model", arguments.model.model, kModelHelp)->required()->type_name("MODEL");
  command.add_option("--method", arguments.methods, "Methods to apply, in this order (see below)")
      ->required()
      ->delimiter(',')
      ->expected(1)
      ->take_all()
      ->type_name("NAME[,NAME...]");
  command.add_option("--out", arguments.out, "The compressed model")->required()->type_name("FILE.onnx");
  command.add_option("--config", arguments.model.config, "model.yaml: preprocessing and postprocessing")->type_name("FILE");
  command.add_option("--shape", arguments.model.shapes, "Size of a dynamic input; only bottleneck fixes it in the written model")
      ->further(CLI::has_equals)
      ->type_name("NAME=1,3,224,224");
  command
      .add_option("--input", sources.input,
                  "Unlabelled samples: a folder of images or .npy files, a video, a recording or a CSV file")
      ->type_name("FOLDER|VIDEO");
  command
      .add_option("--data", sources.data, "Labelled samples: idx:PREFIX, npy:FOLDER or images:FOLDER; beside --input, held out")
      ->type_name("SET");
  command.add_option("--test-input", sources.test_input, "Held-out samples without labels (default: a quarter of the samples)")
      ->type_name("FOLDER|VIDEO");
  command.add_option("--test-data", sources.test_data, "Held-out samples with labels")->type_name("SET");
  command
      .add_option(
          "--samples", sources.most,
          fmt::format("Use at most this many samples (default: {} of --input, all of --data)", compression::kDefaultInputSamples))
      ->check(CLI::Range(std::size_t{1}, kCompressSamplesMax));
  command.add_option("--mean", sources.mean,
                     "Mean for byte samples, which are normalised as (byte / 255 - mean) / std (default: 0)");
  command.add_option("--std", sources.std, "See --mean (default: 1)");
  command
      .add_option("--max-loss", arguments.max_loss,
                  "Compress as far as this loss of accuracy allows, e.g. 1% (default: each method's usual strength)")
      ->type_name("PERCENT");
  command.add_option("--set", arguments.assignments, "Set an option of a method (see below)")
      ->further(CLI::has_equals)
      ->type_name("METHOD.OPTION=VALUE");
  command.add_option("--seed", arguments.seed, "Seed of clustering and training")->capture_default_str();
  add_report_option(command, arguments.report, "size, speed and accuracy, and the trade-off of the settings tried");
  add_output_option(command, context, true);
}

std::vector<std::string> compress_words(const CompressArguments& arguments) {
  const compression::SampleSources& sources = arguments.sources;
  std::vector<std::string> words;
  const auto add = [&](std::string_view option, const auto& value) {
    if (const std::string text = fmt::format("{}", value); !text.empty()) words.push_back(fmt::format("{}={}", option, text));
  };
  add("--method", fmt::format("{}", fmt::join(arguments.methods, ",")));
  add("--out", arguments.out);
  add("--config", arguments.model.config);
  for (const std::string& shape : arguments.model.shapes) add("--shape", shape);
  add("--input", sources.input);
  add("--data", sources.data);
  add("--test-input", sources.test_input);
  add("--test-data", sources.test_data);
  if (sources.most) add("--samples", *sources.most);
  if (sources.mean) add("--mean", *sources.mean);
  if (sources.std) add("--std", *sources.std);
  if (arguments.max_loss) add("--max-loss", *arguments.max_loss);
  for (const std::string& assignment : arguments.assignments) add("--set", assignment);
  add("--report", arguments.report);
  add("--seed", arguments.seed);
  words.push_back(arguments.model.model.starts_with('-') ? "./" + arguments.model.model : arguments.model.model);
  return words;
}

Result<compression::Request> compress_request(const CompressArguments& arguments) {
  compression::Request request{.model = arguments.model, .sources = arguments.sources, .recipe = {}, .seed = arguments.seed};
  TIDELINE_TRY(request.recipe, compression::parse_recipe(compression::all_methods(), arguments.methods, arguments.assignments));
  if (arguments.max_loss) {
    TIDELINE_TRY(request.max_loss, compression::parse_loss(*arguments.max_loss));
  }
  if (arguments.model.model == "-" || arguments.model.config == "-")
    return Error{ErrorCode::kInvalidArgument, "compress reads the model and its configuration more than once: name files, not -"};
  TIDELINE_CHECK_OK(compression::check_sources(arguments.sources));
  TIDELINE_CHECK_OK(check_outputs(arguments));
  return request;
}

Status run_compress(Context& context, const CompressArguments& arguments, compression::Trainer* trainer) {
  TIDELINE_TRY(const compression::Request request, compress_request(arguments));
  const auto log_trial = [&](const compression::Trial& trial) {
    if (!context.quiet) fmt::print(stderr, "{}{}\n", shows_progress(context) ? "\r\033[K" : "", trial_text(trial));
  };
  std::optional<StepBar> bar(context);
  Control control = bar->control();
  if (!context.quiet && !shows_progress(context)) control.on_progress = ProgressLines();
  TIDELINE_TRY(const compression::Outcome outcome, compression::compress(request, trainer, control, log_trial));
  bar.reset();
  TIDELINE_CHECK_OK(write_file_atomic(arguments.out, outcome.onnx));
  write_config_beside(context, arguments);
  print_compression(context, request, outcome, arguments.out);
  if (!outcome.is_usable) fmt::print(stderr, "tideline: {}\n", missed_limit_text(request, outcome, arguments.out));
  if (!outcome.is_within_limit) context.exit_code = kExitInfeasible;
  if (arguments.report.empty()) return {};
  return write_page(context, arguments.report, compression_page(request, outcome, arguments.out));
}

}  // namespace tideline::app
