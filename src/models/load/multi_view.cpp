#include "models/load/multi_view.h"

#include <filesystem>
#include <set>

#include "core/platform/files.h"
#include "models/model/model.h"

namespace tideline {
namespace {

// Models for devices are small, and larger files are not read twice.
constexpr std::uintmax_t kGroupFileBytesMax = 200'000'000;

}  // namespace

bool is_multi_view(const Graph& graph) {
  std::set<std::string> missing{"present", "device1.picture", "device1.scores", "device1.features"};
  for (const GraphTensor& tensor : graph.tensors) missing.erase(tensor.spec.name);
  return missing.empty();
}

bool is_multi_view(const std::string& file) {
  // Also fails for a pipe, which must not be read here.
  std::error_code unknown;
  const std::uintmax_t bytes = std::filesystem::file_size(file, unknown);
  if (unknown || bytes > kGroupFileBytesMax) return false;
  const auto model = Model::load(file, {});
  return model && is_multi_view(model->graph());
}

Error multi_view_refusal() {
  return {
      ErrorCode::kInvalidArgument,
      "this is a multi-view model, which takes an image from each of several devices: run it with `tideline multiview`, or as "
      "a fleet task with `devices` (docs/guides/parallel.md)"};
}

Status check_single_view(const std::string& file) { return is_multi_view(file) ? Status(multi_view_refusal()) : Status(); }

}  // namespace tideline
