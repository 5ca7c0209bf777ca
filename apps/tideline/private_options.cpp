#include "private_options.h"

#include <algorithm>
#include <array>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "found_config.h"
#include "model_options.h"
#include "models/load/multi_view.h"
#include "models/model/model_config.h"

namespace tideline::app {
namespace {

constexpr std::array<std::string_view, 4> kNeedPrivate{"--server", "--dealer", "--public-out", "--weights-out"};
constexpr std::array<std::string_view, 10> kAlwaysWithPrivate{"--private", "--config",  "--shape", "--cut-width", "--input",
                                                              "--threads", "--cluster", "--cuts",  "--output",    "--trust"};

// For a model.yaml that could not be applied: `noise` names a block, and a public file has none.
bool has_noise_section(const std::string& config) {
  const auto text = read_file(config, limits::kConfigFileBytesMax);
  if (!text) return false;
  const auto parsed = parse_model_config(*text, config);
  return parsed && parsed->noise;
}

Result<LoadedPrivateModel> load_public_file(const Context& context, const ModelArguments& model) {
  TIDELINE_TRY(const std::string bytes, read_file(model.model, limits::kModelFileBytesMax));
  auto device = decode_public_file(bytes);
  if (!device) return with_context(device.error(), printable(model.model, 400));
  const std::string name = std::filesystem::path(model.model).stem().string();
  auto loaded = load_model_bytes(device->stand_in, name, model, StepBar(context).control());
  if (!loaded && has_noise_section(model.config)) return private_noise_refusal();
  if (!loaded)
    return with_context(loaded.error(), model.config.empty()
                                            ? "a public file takes arrays, unless --config names the model.yaml of its owner"
                                            : "the public file with this model.yaml and input");
  TIDELINE_CHECK_OK(check_private_settings(*loaded));
  PrivateModel parts{std::move(*device), std::nullopt};
  return LoadedPrivateModel{std::move(*loaded), std::move(parts)};
}

Result<LoadedPrivateModel> load_and_split(const Context& context, ModelArguments& model, std::optional<std::uint32_t> cut) {
  TIDELINE_CHECK_OK(check_single_view(model.model));
  TIDELINE_TRY(const FoundConfig found, FoundConfig::find(context, model));
  TIDELINE_TRY(LoadedModel loaded, load_model(model, StepBar(context).control()));
  TIDELINE_TRY(PrivateModel parts, split_for_private(loaded, cut));
  return LoadedPrivateModel{std::move(loaded), std::move(parts)};
}

}  // namespace

std::shared_ptr<PrivateArguments> add_private_options(CLI::App& command) {
  auto arguments = std::make_shared<PrivateArguments>();
  command.add_flag("--private", arguments->is_on,
                   "Two-party inference: the server does not see the input, nor the device the weights behind the cut. Assumes "
                   "semi-honest parties and an independent dealer (docs/guides/private-inference.md)");
  command
      .add_option("--server", arguments->server,
                  "With --private: the node with the weights (default: the only one beside source and dealer)")
      ->type_name("NODE");
  command.add_option("--dealer", arguments->dealer, "With --private: the node that deals the randomness (default: dealer)")
      ->type_name("NODE");
  return arguments;
}

Status check_private_options(const CLI::App& command, const PrivateArguments& arguments,
                             const std::vector<std::string_view>& allowed) {
  for (const std::string& option : command.given_options()) {
    const auto is_among = [&](const auto& names) { return std::ranges::find(names, option) != names.end(); };
    if (!arguments.is_on && is_among(kNeedPrivate)) return Error{ErrorCode::kInvalidArgument, option + " needs --private"};
    if (arguments.is_on && !is_among(kNeedPrivate) && !is_among(kAlwaysWithPrivate) && !is_among(allowed))
      return Error{ErrorCode::kUnsupported,
                   option + " cannot be used with --private (docs/reference/feature-support.md#private-inference)"};
  }
  return {};
}

Result<LoadedPrivateModel> load_private_model(const Context& context, ModelArguments model,
                                              const std::vector<std::uint32_t>& cuts) {
  if (cuts.size() > 1)
    return Error{ErrorCode::kInvalidArgument, "with --private, --cuts is one number: the first block whose weights are hidden"};
  const auto header = peek_private_file(model.model);
  if (header && header->kind == PrivateFileKind::kWeights)
    return Error{ErrorCode::kInvalidArgument, "this is the server's weights file: give the public file, or the ONNX model"};
  if (header && !cuts.empty())
    return Error{ErrorCode::kInvalidArgument, "the owner has fixed the cut of a public file: leave out --cuts"};
  // Blocks are counted as `inspect` counts them.
  model.cut_width = model.cut_width.value_or(1);
  TIDELINE_TRY(LoadedPrivateModel result,
               header ? load_public_file(context, model)
                      : load_and_split(context, model, cuts.empty() ? std::nullopt : std::optional(cuts.front())));
  for (const std::string& approximation : result.parts.device.approximations) print_note(context, approximation);
  if (!result.parts.device.scales)
    print_note(context,
               "this public file has no range checks, so very small or large values give wrong results without an error: "
               "ask the model's owner for new files from `tideline plan --private`");
  if (!result.loaded.variants.empty()) print_note(context, "--private runs the full model, and none of its variants");
  return result;
}

}  // namespace tideline::app
