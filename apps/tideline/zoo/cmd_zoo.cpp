// tideline zoo: writes the papers' networks as ONNX files.
#include <algorithm>
#include <filesystem>
#include <memory>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "cli/overwriting.h"
#include "commands.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/files.h"
#include "models/autoconfig/reading.h"
#include "models/hub/resolve_weights.h"
#include "models/zoo/series.h"
#include "models/zoo/zoo.h"

namespace tideline::app {

namespace {

struct ZooArguments {
  std::string name;
  std::string file;
  std::string weights;
  std::uint64_t seed = 1;
  SeriesSize series;
  bool has_series_size = false;
  bool list = false;
  bool json = false;
};

std::string shape_text(const std::vector<std::int64_t>& shape) { return fmt::format("{}", fmt::join(shape, "x")); }

Status print_list(const ZooArguments& arguments) {
  nlohmann::json all = nlohmann::json::array();
  if (!arguments.json)
    fmt::print("{:<15} {:<12} {:>12} {:>16} {:>8} {:>5}  {}\n", "name", "input", "parameters", "mult.-acc.", "file", "ops",
               "network");
  for (const ZooEntry& entry : zoo_entries()) {
    TIDELINE_TRY(const ZooCounts counts, zoo_counts(entry.name));
    const Bytes bytes = 4 * (counts.parameters + counts.running_averages);
    if (arguments.json)
      all.push_back({{"name", entry.name},
                     {"summary", entry.summary},
                     {"input_shape", counts.input_shape},
                     {"output_shape", counts.output_shape},
                     {"parameters", counts.parameters},
                     {"parameter_bytes", bytes},
                     {"macs", counts.macs},
                     {"flops", 2 * counts.macs},
                     {"ops", counts.ops}});
    else
      fmt::print("{:<15} {:<12} {:>12} {:>16} {:>8} {:>5}  {}\n", entry.name, shape_text(counts.input_shape), counts.parameters,
                 counts.macs, format_bytes(bytes), counts.ops, entry.summary);
  }
  nlohmann::json series = nlohmann::json::array();
  if (!arguments.json) fmt::print("\nFor training on sensor series; sized by --fields, --length, --outputs and --width:\n");
  for (const SeriesEntry& entry : series_entries()) {
    series.push_back({{"name", entry.name}, {"summary", entry.summary}});
    if (!arguments.json) fmt::print("{:<19} {}\n", entry.name, entry.summary);
  }
  if (arguments.json) fmt::print("{}\n", nlohmann::json{{"networks", all}, {"series_networks", series}}.dump(2));
  return {};
}

Result<TrainedModel> trained_network(const Context& context, const ZooArguments& arguments) {
  if (is_series_network(arguments.name))
    return Error{ErrorCode::kUnsupported, fmt::format("{} has no published weights: remove --weights", arguments.name)};
  if (const auto known = zoo_counts(arguments.name); !known) return known.error();
  TIDELINE_TRY(const hub::ResolvedModel resolved, hub::resolve_weights(arguments.weights, StepBar(context).control()));
  TIDELINE_TRY(const std::string file, read_file(resolved.file, limits::kModelFileBytesMax));
  const auto weights = parse_safetensors(file);
  if (!weights) return with_context(weights.error(), printable(arguments.weights, 400));
  return zoo_model(arguments.name, *weights);
}

Result<TrainedModel> seeded_network(const ZooArguments& arguments) {
  if (is_series_network(arguments.name)) return series_model(arguments.name, arguments.series, arguments.seed);
  TIDELINE_TRY(ZooCounts counts, zoo_counts(arguments.name));
  if (arguments.has_series_size)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} has a fixed size: --fields, --length, --outputs and --width apply to the series-* networks",
                             arguments.name)};
  TIDELINE_TRY(std::string onnx, zoo_model(arguments.name, arguments.seed));
  return TrainedModel{std::move(onnx), std::move(counts)};
}

// Returns the file's name, or none if it wrote nothing. An existing file is kept: it may have the user's labels or noise.
Result<std::string> write_imagenet_config(const std::string& model, std::int64_t classes) {
  const std::string file = std::filesystem::path(model).replace_extension(".yaml").string();
  std::error_code error;
  if (std::filesystem::exists(std::filesystem::symlink_status(file, error)) || !std::filesystem::is_regular_file(model, error))
    return std::string();
  const Reading reading = imagenet_classifier(std::filesystem::path(model).filename().string(), classes);
  TIDELINE_CHECK_OK(write_file_atomic(file, write_model_yaml(reading)));
  return file;
}

Status write_network(const Context& context, const ZooArguments& arguments) {
  const std::string file = arguments.file.empty() ? arguments.name + ".onnx" : arguments.file;
  TIDELINE_CHECK_OK(refuse_overwriting("--output", file, {arguments.weights}));
  const bool is_trained = !arguments.weights.empty();
  TIDELINE_TRY(const TrainedModel made, is_trained ? trained_network(context, arguments) : seeded_network(arguments));
  const std::string& onnx = made.onnx;
  const ZooCounts& counts = made.counts;
  if (context.interrupted.cancelled()) return Error{ErrorCode::kCancelled, "interrupted; nothing was written"};
  TIDELINE_CHECK_OK(write_file_atomic(file, onnx));
  std::string config;
  if (is_trained) {
    TIDELINE_TRY(config, write_imagenet_config(file, counts.output_shape.back()));
  }
  if (arguments.json) {
    nlohmann::json written{{"name", arguments.name},
                           {"file", file},
                           {"bytes", onnx.size()},
                           {"sha256", sha256(onnx).hex()},
                           {"input_shape", counts.input_shape},
                           {"parameters", counts.parameters},
                           {"macs", counts.macs}};
    if (!config.empty()) written["config"] = config;
    if (is_trained)
      written["weights"] = arguments.weights;
    else
      written["seed"] = arguments.seed;
    fmt::print("{}\n", written.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  } else if (!context.quiet) {
    fmt::print(
        stderr, "{}: {}, {} parameters, {} multiply-accumulates, {}\n", file, format_bytes(onnx.size()), counts.parameters,
        counts.macs,
        is_trained ? fmt::format("weights of {}", arguments.weights) : fmt::format("random weights, seed {}", arguments.seed));
    if (!config.empty()) fmt::print(stderr, "{}: its input and output\n", config);
  }
  return {};
}

}  // namespace

void add_zoo_command(CLI::App& app, Context& context) {
  CLI::App& command =
      *app.add_subcommand("zoo", "Write one of the papers' networks as an ONNX file, with random or trained weights");
  auto arguments = std::make_shared<ZooArguments>();
  command.add_option("name", arguments->name, "The network; see --list")->type_name("NAME");
  command.add_option("-o,--output", arguments->file, "The file to write (default: NAME.onnx)")->type_name("FILE");
  command.add_option("--weights", arguments->weights, "Trained weights: a safetensors file, or hf:OWNER/NAME")->type_name("FILE");
  command.add_option("--seed", arguments->seed, "Seed of the weights: the same seed gives the same bytes everywhere")
      ->type_name("N")
      ->excludes("--weights")
      ->capture_default_str();
  SeriesSize& series = arguments->series;
  const std::vector<CLI::Option*> sizes{
      command.add_option("--fields", series.fields, "series-*: values in each reading")->capture_default_str(),
      command.add_option("--length", series.length, "series-*: readings in a window")->capture_default_str(),
      command.add_option("--outputs", series.outputs,
                         "series-*: classes (default: 6), predicted values (1), or the size of the autoencoder's code (8)"),
      command.add_option("--width", series.width, "series-*: channels of the first convolution")->capture_default_str()};
  for (CLI::Option* size : sizes) size->type_name("N")->excludes("--weights");
  command.add_flag("--list", arguments->list, "Show all networks with their parameters and multiply-accumulates");
  command.add_flag("--json", arguments->json, "Print the list or the summary as JSON");
  command.footer(
      "The layers and counts are those of the published networks. Random weights are enough for timing, splitting and planning.\n"
      "--weights imports torchvision's alexnet, mobilenet-v2, resnet18, resnet50, shufflenet-v2 and squeezenet, or timm's\n"
      "ResNets and mobilenetv2_100. It also writes NAME.yaml beside the model, unless that exists.\n\n"
      "Examples:\n"
      "  tideline zoo --list\n"
      "  tideline zoo resnet50 -o resnet50.onnx\n"
      "  tideline zoo alexnet -o alexnet.onnx --seed 7\n"
      "  tideline zoo series-classifier --fields 6 --length 100 --outputs 7\n"
      "  tideline zoo resnet18 --weights hf:timm/resnet18.a1_in1k");
  on_run(command, context, [&context, arguments, sizes]() -> Status {
    arguments->has_series_size = std::ranges::any_of(sizes, [](const CLI::Option* size) { return size->count() > 0; });
    if (arguments->list) return print_list(*arguments);
    if (arguments->name.empty())
      return Error{ErrorCode::kInvalidArgument, "zoo needs the name of a network; `tideline zoo --list` shows all of them"};
    return write_network(context, *arguments);
  });
}

}  // namespace tideline::app
