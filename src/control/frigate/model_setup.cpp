#include "control/frigate/model_setup.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/frigate/model_types.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/autoconfig/first_run.h"
#include "models/autoconfig/known_inputs.h"
#include "models/autoconfig/reading.h"
#include "models/model/model_config.h"

namespace tideline::frigate {
namespace {

// Until a request tells the size of a model that leaves it open: Frigate's default, then the other usual one.
constexpr FrameSize kUsualSizes[] = {{320, 320}, {640, 640}};

Error unsupported_input(const TensorSpec& spec) {
  return {ErrorCode::kUnsupported, fmt::format("the input '{}' is {}, but Frigate sends only one image of uint8 or floats",
                                               printable(spec.name), describe(spec))};
}

Result<ModelConfig> read_detector_config(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(ModelConfig config, parse_model_config(text, path));
  const auto is_boxes = [](const OutputStep& step) { return step.kind == OutputKind::kBoxes; };
  if (!config.output || std::ranges::none_of(config.output->steps, is_boxes))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} needs an output section with a `boxes` step", path)};
  if (config.signal || !config.state.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: Frigate sends images of any camera; remove `{}`", path, config.signal ? "input" : "state")};
  if (config.input && config.input->batch > 1)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: Frigate sends single images; remove `batch`", path)};
  if (config.input && config.input->encoding == ImageEncoding::kJpeg)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: Frigate sends pixels; remove `encoding: jpeg`", path)};
  return config;
}

// Fixes the model's inputs to `wanted`, or to `otherwise` where both leave the size open.
Result<ModelSetup> fix_inputs(Model& model, std::optional<FrameSize> wanted, FrameSize otherwise,
                              const std::optional<ModelConfig>& config) {
  ModelSetup setup;
  std::map<std::string, std::vector<std::int64_t>> shapes;
  for (const TensorId id : model.graph().inputs) {
    const TensorSpec& spec = model.graph().tensor(id).spec;
    if (config && std::ranges::count(config->constants, spec.name, &ConstantSection::input) > 0) continue;
    if (is_size_input(spec) || (!config && is_known_input(spec))) {
      std::ranges::replace(shapes[spec.name] = spec.shape, kUnknownDim, 1);
      continue;
    }
    const auto layout = layout_of(spec.shape);
    const bool has_pixel_type = spec.dtype == DType::kUint8 || spec.dtype == DType::kFloat32 || spec.dtype == DType::kFloat16;
    if (!layout || !has_pixel_type || setup.variant.size) return unsupported_input(spec);
    const std::int64_t width = spec.shape[layout->width], height = spec.shape[layout->height];
    if (width > kFrameSideMax || height > kFrameSideMax) return unsupported_input(spec);
    FrameSize size = wanted.value_or(otherwise);
    if (width != kUnknownDim) size.width = static_cast<std::uint32_t>(width);
    if (height != kUnknownDim) size.height = static_cast<std::uint32_t>(height);
    if (wanted && size != *wanted)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the model takes {} x {} pixels, but the request has {} x {}: set Frigate's width and height",
                               size.width, size.height, wanted->width, wanted->height)};
    setup.variant.size = size;
    shapes[spec.name] = layout->shape(size);
  }
  if (!setup.variant.size) return Error{ErrorCode::kUnsupported, "the model has no image input"};
  TIDELINE_CHECK_OK(model.fix_shapes(shapes));
  for (const auto& [name, shape] : shapes) setup.shapes.push_back(fmt::format("{}={}", name, fmt::join(shape, ",")));
  return setup;
}

Status add_decoding(const Model& model, std::optional<ModelType> type, ModelSetup& setup, const CancelToken& cancel) {
  const auto [width, height] = *setup.variant.size;
  Reading reading{.model = model.name(), .what = "a detector for Frigate"};
  for (const TensorId id : model.graph().inputs) {
    const TensorSpec& spec = model.graph().tensor(id).spec;
    if (auto constant = known_constant(spec, width, height))
      reading.config.constants.push_back(std::move(*constant));
    else if (is_size_input(spec))
      reading.config.constants.push_back({spec.name, {1.0 * width, 1.0 * height}});
  }
  TIDELINE_TRY(const auto engine, make_engine({}));
  TIDELINE_TRY(const std::vector<Tensor> constants, constant_inputs(model, reading.config.constants));
  TIDELINE_TRY(const std::vector<Tensor> outputs, run_once(*engine, model, constants, cancel));
  Clues clues = gather_clues(model, model.name(), {});
  // fix_inputs() has refused those without a value.
  clues.unknown_inputs.clear();
  // Frigate has its own label map, and a specific type fixes the columns.
  if (type && type != ModelType::kYoloGeneric) clues.labels.clear();
  TIDELINE_TRY(TypedOutput output, output_for(type, outputs, {numbers_of(outputs), clues, width, height}));
  setup.variant.type = output.type;
  reading.config.output = std::move(output.section);
  setup.generated_config = write_model_yaml(reading);
  return {};
}

}  // namespace

bool is_size_input(const TensorSpec& spec) { return spec.dtype == DType::kInt64 && spec.shape.size() == 2 && spec.shape[1] == 2; }

Result<ModelSetup> set_up_model(const std::function<Result<Model>()>& load, const std::string& config, const Variant& wanted,
                                const CancelToken& cancel) {
  std::optional<FrameSize> size = wanted.size;
  std::optional<ModelConfig> parsed;
  if (!config.empty()) {
    TIDELINE_TRY(parsed, read_detector_config(config));
    if (parsed->input) return ModelSetup{};
    // Grids and relative coordinates are written for one size.
    for (const OutputStep& step : parsed->output->steps) {
      if (step.size[0] == 0) continue;
      size = FrameSize{step.size[0], step.size[1]};
      if (wanted.size && wanted.size != size)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("{} is for {} x {} pixels: set Frigate's width and height", config, size->width, size->height)};
    }
  }
  std::optional<Error> first_error;
  std::optional<FrameSize> tried;
  for (const FrameSize usual : kUsualSizes) {
    TIDELINE_TRY(Model model, load());
    TIDELINE_TRY(ModelSetup setup, fix_inputs(model, size, usual, parsed));
    if (!config.empty()) return setup;
    if (std::exchange(tried, setup.variant.size) == setup.variant.size) break;
    const Status added = add_decoding(model, wanted.type, setup, cancel);
    if (added) return setup;
    if (!first_error) first_error = added.error();
  }
  return *first_error;
}

}  // namespace tideline::frigate
