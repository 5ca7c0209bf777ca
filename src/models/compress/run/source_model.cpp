#include "models/compress/run/source_model.h"

#include <algorithm>
#include <filesystem>

#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/platform/linked_file.h"
#include "models/compress/normalise.h"
#include "models/load/configured.h"
#include "models/model/onnx_file.h"
#include "models/stated/stated_model.h"

namespace tideline::compression {
namespace {

// A hub's config.json stays with the original, and changes with it.
void store_class_names(const StatedModel& stated, onnx::ModelProto& model) {
  if (stated.has_own_labels || stated.labels.empty()) return;
  onnx::StringStringEntryProto& entry = *model.add_metadata_props();
  entry.set_key("class_names");
  entry.set_value(nlohmann::json(stated.labels).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

}  // namespace

Result<onnx::ModelProto> read_whole(const std::string& path, Bytes& file_bytes) {
  TIDELINE_TRY(const std::string bytes, read_file(path, limits::kModelFileBytesMax));
  const std::string folder = std::filesystem::path(path).parent_path().string();
  Sha256 unused;
  TIDELINE_TRY(onnx::ModelProto model,
               read_onnx(bytes, {.folder = folder.empty() ? "." : folder, .behind_link = folder_behind_link(path)}, unused));
  file_bytes = std::max<Bytes>(bytes.size(), model.ByteSizeLong());
  return model;
}

Result<onnx::ModelProto> prepared_for_methods(onnx::ModelProto original, const LoadedModel& loaded, const std::string& path) {
  store_class_names(stated_by(outline_of(loaded.model), read_hub_files(path)), original);
  TIDELINE_CHECK_OK(normalise(original, *loaded.engine));
  return original;
}

}  // namespace tideline::compression
