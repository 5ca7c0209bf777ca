#include "models/load/variants.h"

#include <algorithm>
#include <memory>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

std::string variant_title(const std::string& name) { return fmt::format("variant '{}'", printable(name)); }

// The engine infers more of one graph's output shapes than of another's, so an unknown dimension there matches any.
bool has_output_shape(const TensorSpec& wanted, const TensorSpec& found) {
  const auto agrees = [](std::int64_t a, std::int64_t b) { return a == b || a == kUnknownDim || b == kUnknownDim; };
  return !has_rank(wanted.shape) || !has_rank(found.shape) || std::ranges::equal(wanted.shape, found.shape, agrees);
}

// Empty: they are the same.
std::string interface_difference(const Graph& full, const Graph& variant, bool of_inputs) {
  const std::string_view kind = of_inputs ? "input" : "output";
  const std::vector<TensorId>& wanted_ids = of_inputs ? full.inputs : full.outputs;
  const std::vector<TensorId>& found_ids = of_inputs ? variant.inputs : variant.outputs;
  if (wanted_ids.size() != found_ids.size())
    return fmt::format("it has {} {}{}, and the model has {}", found_ids.size(), kind, found_ids.size() == 1 ? "" : "s",
                       wanted_ids.size());
  for (std::size_t i = 0; i < wanted_ids.size(); ++i) {
    const TensorSpec& wanted = full.tensor(wanted_ids[i]).spec;
    const TensorSpec& found = variant.tensor(found_ids[i]).spec;
    if (found.name != wanted.name)
      return fmt::format("its {} {} is named '{}', and the model's '{}'", kind, i, printable(found.name), printable(wanted.name));
    if (found.dtype != wanted.dtype || !(of_inputs ? found.shape == wanted.shape : has_output_shape(wanted, found)))
      return fmt::format("its {} '{}' is {}, and the model's is {}", kind, printable(found.name), describe(found),
                         describe(wanted));
  }
  return "";
}

}  // namespace

ModelArguments variant_arguments(ModelArguments arguments, const std::string& name, const std::string& file) {
  if (arguments.original.empty()) arguments.original = arguments.model;
  arguments.model = file;
  arguments.variant = name;
  return arguments;
}

bool is_accurate_enough(double accuracy, double least) {
  constexpr double kSlack = 1e-9;
  return accuracy >= least - kSlack;
}

Status check_variant(const LoadedModel& full, const LoadedModel& variant) {
  for (const bool of_inputs : {true, false})
    if (const std::string why = interface_difference(full.model.graph(), variant.model.graph(), of_inputs); !why.empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} must have the model's inputs and outputs, but {}", variant_title(variant.variant), why)};
  if (!full.version.stated.empty() && !variant.version.stated.empty() && full.version.stated != variant.version.stated)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("{} names other classes than the model: make it again from these weights", variant_title(variant.variant))};
  return {};
}

Status load_variants(LoadedModel& loaded, const ModelArguments& arguments, double least_accuracy, const Control& control) {
  for (LoadedVariant& variant : loaded.variants) {
    if (variant.loaded || !is_accurate_enough(variant.accuracy, least_accuracy)) continue;
    auto own = load_model(variant_arguments(arguments, variant.name, variant.file), control);
    if (!own)
      return with_context(std::move(own).error(), fmt::format("{} ({}) must load with the model's inputs, outputs and model.yaml",
                                                              variant_title(variant.name), printable(variant.file, 400)));
    TIDELINE_CHECK_OK(check_variant(loaded, *own));
    variant.loaded = std::make_shared<const LoadedModel>(std::move(*own));
  }
  return {};
}

Result<const LoadedModel*> variant_of(const LoadedModel& loaded, const std::string& name) {
  if (name == loaded.variant) return &loaded;
  const auto found = std::ranges::find(loaded.variants, name, &LoadedVariant::name);
  if (found != loaded.variants.end() && found->loaded) return found->loaded.get();
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the plan runs the {}, {}", variant_title(name),
                           found != loaded.variants.end() ? "which is not loaded"
                                                          : "which is not among the `variants` of the model.yaml of --config")};
}

std::vector<const LoadedModel*> with_loaded_variants(const LoadedModel& loaded) {
  std::vector<const LoadedModel*> models{&loaded};
  for (const LoadedVariant& variant : loaded.variants)
    if (variant.loaded) models.push_back(variant.loaded.get());
  return models;
}

}  // namespace tideline
