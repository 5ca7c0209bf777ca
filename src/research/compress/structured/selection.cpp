#include "research/compress/structured/selection.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/algebra/matrix.h"
#include "models/compress/opset.h"

namespace tideline::compression {

Result<SelectedLayers> select_layers(const Task& task, std::string_view method, const Obstacle& obstacle) {
  SelectedLayers selection{.model = task.model, .layers = {}, .kept = {}};
  TIDELINE_CHECK_OK(raise_opset(selection.model, task.loaded.model.graph()));
  Layers layers = find_layers(selection.model.graph());
  selection.kept = std::move(layers.unsupported);
  for (const Layer& layer : layers.found) {
    if (std::string reason = obstacle(layer, &layer == &layers.found.back()); !reason.empty()) {
      selection.kept.push_back({layer.name, std::move(reason)});
      continue;
    }
    if (!all_finite(floats_of(*find_initializer(selection.model.graph(), layer.weight))))
      return Error{ErrorCode::kInvalidArgument, fmt::format("layer '{}' has weights that are not finite", printable(layer.name))};
    selection.layers.push_back(layer);
  }
  if (!selection.layers.empty()) return selection;
  std::string message = fmt::format("{} applies to no layer of this model", method);
  if (!selection.kept.empty())
    message += fmt::format("; '{}' is kept because {}", printable(selection.kept.back().name), selection.kept.back().reason);
  return Error{ErrorCode::kUnsupported, std::move(message)};
}

}  // namespace tideline::compression
