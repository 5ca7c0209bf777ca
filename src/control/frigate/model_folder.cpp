#include "control/frigate/model_folder.h"

#include <filesystem>

#include <fmt/format.h>

#include "control/lifecycle/kept_version.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "models/load/config_lookup.h"

namespace tideline::frigate {
namespace {

namespace fs = std::filesystem;

// Leaves room for the suffixes of temporary files within the 255 bytes of a file name.
constexpr std::size_t kModelNameBytesMax = 200;

// Frigate sends the name of the user's file, such as "best (1).onnx". It must stay in the folder, and be safe to log.
bool is_model_name(const std::string& name) {
  return !name.empty() && name.size() <= kModelNameBytesMax && !name.starts_with('.') &&
         name.find_first_of("/\\\t\r\n") == std::string::npos && terminal_safe(name) == name;
}

// The models of Frigate+ have no extension.
Result<ModelPaths> paths_in(const std::string& folder, const std::string& name) {
  if (!is_model_name(name))
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("model name '{}': a name is 1 to {} bytes of UTF-8 without slashes, control characters or a leading dot",
                    printable(name), kModelNameBytesMax)};
  const fs::path model = fs::path(folder) / name;
  if (model.has_extension() && model.extension() != ".onnx")
    return Error{ErrorCode::kInvalidArgument, fmt::format("model name '{}': only ONNX models are supported", name)};
  return ModelPaths{.model = model.string(), .config = find_config(model.string()).file, .is_config_found = true};
}

Result<Bytes> bytes_in(const std::string& folder) {
  TIDELINE_TRY(const std::vector<std::string> names, list_files(folder));
  Bytes total = 0;
  for (const std::string& name : names) {
    std::error_code error;
    const Bytes size = fs::file_size(fs::path(folder) / name, error);
    if (!error) total += size;
  }
  return total;
}

}  // namespace

Result<ModelPaths> ModelFolder::find(const std::string& name) const {
  TIDELINE_TRY(ModelPaths paths, paths_in(path, name));
  if (std::error_code ignored; fs::is_regular_file(paths.model, ignored)) return paths;
  return Error{ErrorCode::kNotFound,
               fmt::format("there is no model '{}'{}", name,
                           allows_uploads ? "" : ": copy it to the --models folder, or use --allow-uploads")};
}

Result<bool> ModelFolder::save(const std::string& name, std::string_view bytes, const CancelToken& cancel) const {
  if (!allows_uploads) return Error{ErrorCode::kPermissionDenied, "uploads need --models and --allow-uploads"};
  TIDELINE_TRY(const ModelPaths paths, paths_in(path, name));
  if (bytes.size() > upload_bytes_max)
    return Error{ErrorCode::kOverloaded, fmt::format("'{}' has {}, but --upload-bytes is {}", name, format_bytes(bytes.size()),
                                                     format_bytes(upload_bytes_max))};
  if (std::error_code ignored; fs::exists(fs::symlink_status(paths.model, ignored))) {
    if (const auto present = read_file(paths.model, bytes.size()); present && *present == bytes) return false;
    return Error{ErrorCode::kPermissionDenied, fmt::format("'{}' exists, and uploads never replace a file", name)};
  }
  TIDELINE_TRY(const Bytes used, bytes_in(path));
  if (used + bytes.size() > folder_bytes_max)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("'{}' would grow the folder beyond --models-bytes {}", name, format_bytes(folder_bytes_max))};
  // Without a folder, a model that refers to other files is refused.
  const auto load = [&] { return Model::parse(bytes, name, ""); };
  if (const auto model = load(); !model) return model.error();
  if (const auto setup = set_up_model(load, paths.config, {}, cancel); !setup) return with_context(setup.error(), name);
  // The client has this model's label map, whatever had the name before.
  if (std::error_code ignored; !account_version_folder(paths.model).empty())
    fs::remove_all(account_version_folder(paths.model), ignored);
  TIDELINE_CHECK_OK(write_private_file(paths.model, bytes));
  return true;
}

}  // namespace tideline::frigate
