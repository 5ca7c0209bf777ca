#include "control/multisite/versions.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/api/deployment.h"
#include "control/site/folder.h"
#include "control/watch/site_import.h"
#include "core/base/text.h"
#include "core/platform/byte_source.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/configured.h"
#include "models/model/outline.h"

namespace tideline::multisite {
namespace {

constexpr const char* kVersionsFolder = "sites/versions";
constexpr const char* kManifestFile = "manifest.json";
constexpr std::size_t kVersionStemBytesMax = 40;

std::string folder_of_version(const std::string& id) { return fmt::format("{}/{}", kVersionsFolder, id); }

Result<Manifest> stored_manifest(const std::string& version_folder) {
  TIDELINE_TRY(const std::string text, read_file(site::path_in(version_folder, kManifestFile), kManifestBytesMax));
  return decode_manifest(text);
}

}  // namespace

std::string file_sha256(const std::string& path) {
  const auto file = ByteSource::open(path, kVersionBytesMax);
  const auto hash = file ? file->hash() : file.error();
  return hash ? hash->hex() : "";
}

std::string input_of_config(const std::string& config) {
  const auto configured = configure({.config = config});
  if (!configured || !configured->signal) return "images";
  return configured->signal->is_sound() ? "sound" : "readings";
}

Result<Order> stage_version(site::FolderEdit& edit, const NewVersion& version, const Control& control) {
  TIDELINE_CHECK_OK(Deployment::open({.model = version.model, .config = version.config}, control));
  // Files within the folder of an import would not be copied.
  TIDELINE_TRY(const TempFolder unused, TempFolder::make("tideline-version"));
  watch::Import taken{unused.path()};
  Manifest manifest{.model = version.model,
                    .config = version.config,
                    .input = input_of_config(version.config),
                    .is_inferred = version.is_inferred};
  TIDELINE_CHECK_OK(taken.take_model(manifest.model, manifest.config, ""));
  // That is a setting of a site, and no file of the model.
  std::erase_if(taken.files, [](const auto& file) { return file.first.starts_with("readings/"); });
  for (const auto& [name, original] : taken.copies) {
    std::error_code unknown;
    manifest.files.push_back({name, std::filesystem::file_size(original, unknown), file_sha256(original)});
  }
  for (const auto& [name, content] : taken.files) manifest.files.push_back({name, content.size(), sha256(content).hex()});
  const std::string text = encode(manifest), id = sha256(text).hex(), folder = folder_of_version(id);
  TIDELINE_CHECK_OK(decode_manifest(text));
  for (const auto& [name, original] : taken.copies) TIDELINE_CHECK_OK(edit.copy(folder + "/files/" + name, original));
  for (const auto& [name, content] : taken.files) TIDELINE_CHECK_OK(edit.write(folder + "/files/" + name, content));
  TIDELINE_CHECK_OK(edit.write(folder + "/" + kManifestFile, text));
  for (const VersionFile& file : manifest.files)
    if (file_sha256(edit.staged(site::path_in(edit.folder(), folder + "/files/" + file.name))) != file.sha256)
      return Error{ErrorCode::kOverloaded, fmt::format("{} changed while it was copied; try again", printable(file.name))};
  const std::string stem = std::filesystem::path(manifest.model).stem().string();
  return Order{.id = id, .name = fmt::format("{} {}", printable(stem, kVersionStemBytesMax), id.substr(0, 6))};
}

std::optional<std::string> inherited_config(const std::string& folder, const std::string& id, const std::string& model) {
  const std::string own = site::path_in(folder, folder_of_version(id));
  const auto manifest = stored_manifest(own);
  if (!manifest || manifest->is_inferred) return std::nullopt;
  const auto before = read_outline(own + "/files/" + manifest->model), after = read_outline(model);
  if (std::error_code ignored; before && after && before->ops == after->ops)
    return std::filesystem::absolute(own + "/files/" + manifest->config, ignored).string();
  return std::nullopt;
}

void remove_unused_versions(const std::string& folder) {
  const auto rollout = read_rollout(folder);
  if (!rollout) return;
  std::error_code error, ignored;
  for (std::filesystem::directory_iterator each(site::path_in(folder, kVersionsFolder), error), end; !error && each != end;
       each.increment(error))
    if (const std::string id = each->path().filename(); id != rollout->wanted.id && id != rollout->settled.id)
      std::filesystem::remove_all(*each, ignored);
}

Result<std::string> read_piece(const std::string& folder, const authority::Download& piece) {
  // Other errors would name the server's files.
  const Error missing{ErrorCode::kNotFound, "the server has no such part of a model version"};
  const std::string own = site::path_in(folder, folder_of_version(piece.version));
  const std::string within = piece.file.empty() ? own : own + "/files", name = piece.file.empty() ? kManifestFile : piece.file;
  const auto size = size_beneath(within, name);
  if (!size || piece.offset >= *size) return missing;
  auto bytes = read_beneath(within, name, piece.offset, std::min<std::uint64_t>(piece.bytes, *size - piece.offset), piece.bytes);
  return bytes ? std::move(bytes) : missing;
}

}  // namespace tideline::multisite
