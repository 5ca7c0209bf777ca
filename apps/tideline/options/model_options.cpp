#include "model_options.h"

#include <filesystem>

#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/codec/codec.h"
#include "hub_models.h"
#include "models/hub/reference.h"
#include "runtime/pipeline/live_input.h"

namespace tideline::app {

void add_sample_options(CLI::App& command, ModelArguments& arguments) {
  command
      .add_option("--shape", arguments.shapes,
                  "Shape of a dynamic input: NAME=1,3,224,224 (repeatable); use ? for a dimension that varies between requests")
      ->type_name("NAME=DIMS")
      ->further(CLI::has_equals)
      ->take_all();
  arguments.cut_width.reset();
  command
      .add_option("--cut-width", arguments.cut_width,
                  "Maximum number of tensors in a cut (default: 1, or more if that leaves few cut points; see "
                  "docs/guides/models.md)")
      ->check(CLI::Range(1U, 64U))
      ->type_name("N");
  command
      .add_option_function<std::vector<std::string>>(
          "--input",
          [&arguments](const std::vector<std::string>& given) {
            for (const std::string& text : given) {
              std::error_code ignored;
              if (text.find('=') != std::string::npos && !is_live_input(text) && !std::filesystem::exists(text, ignored))
                arguments.values.push_back(text);
              else if (arguments.input.empty())
                arguments.input = text;
              else
                CLI::refuse("--input", "only one FILE or DIR may be given without a name: write NAME=FILE for the others");
            }
          },
          "Input values: an image (with an input section) or .npy, a folder of either with NAME.npy for other inputs, or "
          "NAME=FILE (repeatable); the default is synthetic data. `run`, `local run` and `tiles` also take a camera (rtsp://.., "
          "http://.., /dev/video0), a video, or readings (a .csv or .jsonl file, mqtt://HOST:PORT/TOPIC)")
      ->type_name("FILE|DIR|NAME=FILE")
      ->further(CLI::has_equals)
      ->take_all();
}

void add_model_options(CLI::App& command, ModelArguments& arguments) {
  command.add_option("model", arguments.model, kModelHelp)->required()->type_name("MODEL");
  command
      .add_option("--config", arguments.config,
                  "model.yaml (docs/formats/model.md). Default, except for arrays: NAME.yaml beside NAME.onnx, or else inferred")
      ->type_name("FILE");
  add_sample_options(command, arguments);
  const auto set_threads = [&arguments](const int& threads) {
    arguments.threads = threads;
    arguments.has_threads = true;
  };
  command.add_option_function<int>("--threads", set_threads, "Threads per inference run (default: the idle cores)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax))
      ->type_name("N");
}

void settle_words(const std::string& first, const std::string& second, bool cluster_first, std::string& model,
                  std::string& cluster) {
  if (first.empty()) CLI::refuse("MODEL", "no model given: expected an .onnx file");
  if (!cluster.empty() || second.empty()) {
    if (!second.empty()) CLI::refuse("--cluster", "the cluster file is given twice: as an argument and with --cluster");
    if (cluster.empty() && (first.ends_with(".yaml") || first.ends_with(".yml")))
      CLI::refuse("MODEL", "no model given: expected an .onnx file");
    model = first;
    return;
  }
  const auto is_model = [](const std::string& word) { return word.ends_with(".onnx") || hub::is_reference(word); };
  if (is_model(first) != is_model(second)) cluster_first = is_model(second);
  cluster = cluster_first ? first : second;
  model = cluster_first ? second : first;
}

void note_made_up(const Context& context, const std::vector<std::string>& inputs) {
  if (inputs.empty() || context.quiet) return;
  std::vector<std::string> names;
  for (const std::string& name : inputs) names.push_back(printable(name, 60));
  fmt::print(stderr, "note: no values given for {}: using synthetic data; give real values with --input NAME=FILE.npy\n",
             fmt::join(names, ", "));
}

void print_note(const Context& context, const std::string& text) {
  if (!context.quiet && !text.empty()) fmt::print(stderr, "note: {}\n", text);
}

TaskCaller caller_of(const Context& context) {
  const auto bar = std::make_shared<std::optional<StepBar>>(std::in_place, context);
  const auto show = [bar, &context](const Step& step) {
    if (step.done == 0 && !shows_progress(context) && step.what.starts_with("Downloading"))
      print_note(context, fmt::format("{} ({} {})", step.what, step.total, step.note));
    (*bar)->control().report(step);
  };
  return {.control = {.cancel = context.interrupted, .on_progress = show},
          .note =
              [bar, &context](const std::string& text) {
                bar->emplace(context);
                print_note(context, text);
              },
          .access = context.access()};
}

std::vector<std::string> codec_names(std::vector<std::string> before) {
  for (const NamedCodec& known : codecs()) before.emplace_back(known.name);
  return before;
}

CLI::Check is_codec(std::vector<std::string> before) {
  return CLI::IsMemberOr(codec_names(std::move(before)), "jpeg:QUALITY", [](const std::string& name) {
    const auto codec = find_codec(name);
    return codec ? std::string() : codec.error().message;
  });
}

void add_ungrouped_option(CLI::App& command, ModelArguments& arguments) {
  command.add_flag("--ungrouped", arguments.is_ungrouped,
                   "Also allow cuts at the float tensors of a quantised model, and number its blocks accordingly");
}

}  // namespace tideline::app
