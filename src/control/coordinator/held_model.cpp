#include "control/coordinator/held_model.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/state_keys.h"
#include "core/base/hash.h"
#include "core/platform/files.h"

namespace tideline::fleet {
namespace {

// Protobuf's limit, so no model that has been loaded is larger.
constexpr std::uint64_t kFingerprintedBytesMax = std::uint64_t{1} << 31;

bool is_fitted_variant_of(const FleetModel& model, std::size_t full_model) {
  return model.is_fitted && model.full_model == full_model;
}

// Without the fitted variants, which change no running route.
std::string fingerprint_of(const Fleet& fleet, std::size_t number, const HeldModel& held) {
  const FleetModel& model = fleet.models[number];
  const LoadedModel& loaded = *held.inputs.loaded;
  std::vector<std::string> files;
  // The stand-in of a public file is the same for all weights.
  if (model.is_private) files.insert(files.end(), {model.file, model.config});
  if (held.group != nullptr) files.insert(files.end(), {held.group->config, held.group->device.model});
  std::string all = fmt::format("{} {} {}\n", held.key, model.is_live, loaded.version.hash);
  for (const std::string& file : files) {
    if (file.empty()) continue;
    const auto text = read_file(file, kFingerprintedBytesMax);
    all += text ? sha256(*text).hex() : file;
  }
  for (const std::vector<Tensor>& request : held.inputs.values)
    for (const Tensor& value : request)
      all += sha256(std::string_view(reinterpret_cast<const char*>(value.data.data()), value.data.size())).hex();
  return sha256(all).hex();
}

}  // namespace

Result<HeldModels> hold_models(const Fleet& fleet, const std::vector<LoadedModel>& models, const FleetGroups& groups,
                               const std::shared_ptr<const void>& owner, const HoldOptions& options, const Control& control) {
  HeldModels all;
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    FleetModel model = fleet.models[m];
    model.is_live = model.is_live && options.opens_stdin;
    auto held = std::make_shared<HeldModel>();
    held->owner = owner;
    held->name = model.name;
    held->inputs.loaded = &models[m];
    // A variant gets the inputs of its full model.
    if (model.variant.empty()) {
      TIDELINE_TRY(held->inputs, read_inputs(model, models[m], options.verify, control));
    }
    held->inputs.other_engine =
        std::ranges::any_of(fleet.cluster.nodes, [](const Node& node) { return !node.device.empty() && node.device != "cpu"; });
    if (const auto group = groups.find(m); group != groups.end()) held->group = &group->second;
    held->key = model_key(models[m]);
    held->fingerprint = fingerprint_of(fleet, m, *held);
    all.push_back(std::move(held));
  }
  return all;
}

std::shared_ptr<HeldModel> hold_fitted_variant(const Fleet& fleet, std::size_t model, std::shared_ptr<const LoadedModel> loaded) {
  auto held = std::make_shared<HeldModel>();
  held->name = fleet.models[model].name;
  held->inputs.loaded = loaded.get();
  held->key = model_key(*loaded);
  held->owner = std::move(loaded);
  held->fingerprint = fingerprint_of(fleet, model, *held);
  return held;
}

std::size_t equal_model(const HeldModels& models, const HeldModel& model) {
  const auto is_equal = [&](const auto& other) { return other->name == model.name && other->fingerprint == model.fingerprint; };
  return static_cast<std::size_t>(std::ranges::find_if(models, is_equal) - models.begin());
}

FittedVariants fitted_variants_of(const Fleet& fleet, const HeldModels& models, std::size_t full_model) {
  FittedVariants variants;
  for (std::size_t m = 0; m < models.size(); ++m)
    if (is_fitted_variant_of(fleet.models[m], full_model))
      variants[fleet.models[m].variant] = {models[m], models[m]->inputs.loaded};
  return variants;
}

std::vector<std::string> keys_of(const HeldModels& models) {
  std::vector<std::string> keys;
  for (const auto& model : models) keys.push_back(model->key);
  return keys;
}

}  // namespace tideline::fleet
