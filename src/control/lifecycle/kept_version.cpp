#include "control/lifecycle/kept_version.h"

#include <algorithm>
#include <filesystem>
#include <mutex>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_copy.h"
#include "core/platform/private_file.h"
#include "core/platform/private_folders.h"
#include "core/platform/state_folder.h"
#include "models/load/config_lookup.h"
#include "net/authority/folder.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;

constexpr const char* kRecordFile = "version.json";
constexpr Bytes kRecordBytesMax = 1 << 20;
// Results and spools need the disk more than a copy does.
constexpr Bytes kFreeBytesMin = 500'000'000;

fs::path whole_path(const std::string& path) {
  std::error_code ignored;
  return fs::absolute(path, ignored).lexically_normal();
}

Error keeping_failed(const std::error_code& error) { return {ErrorCode::kInvalidArgument, error.message()}; }

// The copies have the layout of the originals below this, so that their relative paths hold.
fs::path common_folder(const std::vector<fs::path>& files) {
  fs::path folder = files.front().parent_path();
  for (const fs::path& file : files)
    while (*file.lexically_relative(folder).begin() == "..") folder = folder.parent_path();
  return folder;
}

// Returns the folder of the originals that `into` stands for.
Result<fs::path> copy_version(const std::vector<std::string>& originals, const fs::path& into) {
  std::vector<fs::path> files;
  std::error_code error;
  Bytes bytes = 0;
  for (const std::string& file : originals)
    if (const Bytes size = fs::file_size(file, error); !error) {
      files.push_back(whole_path(file));
      bytes += size;
    }
  if (files.empty()) return Error{ErrorCode::kNotFound, "its files are gone"};
  if (bytes > kKeptBytesMax) return Error{ErrorCode::kOverloaded, "it has more than " + format_bytes(kKeptBytesMax)};
  if (fs::space(into.parent_path(), error).available < bytes + kFreeBytesMin)
    return Error{ErrorCode::kOverloaded, "the disk is nearly full"};
  const fs::path root = common_folder(files);
  for (const fs::path& file : files) {
    const fs::path copy = into / file.lexically_relative(root);
    if (error = make_private_folders(copy.parent_path()); error) return keeping_failed(error);
    TIDELINE_CHECK_OK(copy_private_file(file, copy));
    TIDELINE_CHECK_OK(sync_folder(copy.parent_path()));
  }
  return root;
}

Status write_record(const fs::path& folder, const KeptVersion& kept) {
  const ModelVersion& version = kept.version;
  const nlohmann::ordered_json record{{"version", 1},
                                      {"hash", version.hash},
                                      {"weights", version.weights.hex()},
                                      {"listed", version.listed},
                                      {"stated", version.stated},
                                      {"model", kept.model},
                                      {"config", kept.config},
                                      {"origin", kept.origin},
                                      {"stamp", kept.stamp},
                                      {"in_time", kept.is_in_time}};
  return write_private_file(folder / kRecordFile, record.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n");
}

Result<KeptVersion> read_record(const fs::path& folder) {
  TIDELINE_TRY(const std::string text, read_file(folder / kRecordFile, kRecordBytesMax));
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, kRecordFile));
  KeptVersion kept;
  std::string weights;
  if (!json.is_object() || json.value("version", nlohmann::json()) != 1) return Error{ErrorCode::kUnsupported, "another format"};
  for (const auto& [key, value] : {std::pair{"hash", &kept.version.hash},
                                   {"weights", &weights},
                                   {"listed", &kept.version.listed},
                                   {"stated", &kept.version.stated},
                                   {"model", &kept.model},
                                   {"config", &kept.config},
                                   {"origin", &kept.origin},
                                   {"stamp", &kept.stamp}}) {
    if (!json.contains(key) || !json[key].is_string()) return Error{ErrorCode::kCorrupt, "a key is missing"};
    json[key].get_to(*value);
  }
  TIDELINE_TRY(kept.version.weights, parse_sha256(weights));
  kept.is_in_time = json.value("in_time", nlohmann::json()) != false;
  return kept;
}

// The record names the folder of its copies, so replacing it commits them.
Status replace_version(const fs::path& folder, KeptVersion kept, const std::vector<std::string>& stamped) {
  if (const std::error_code error = make_private_folders(folder)) return keeping_failed(error);
  TIDELINE_TRY(const auto lock, authority::FolderLock::take(folder));
  const fs::path copies = folder / kept.version.hash;
  const Result<KeptVersion> before = read_record(folder);
  std::error_code ignored;
  Status copied;
  const bool has_copies = before && fs::is_regular_file(folder / before->model, ignored);
  if (has_copies && before->stamp == kept.stamp) return {};
  if (has_copies && before->version.hash == kept.version.hash) {
    kept.model = before->model;
    kept.config = before->config;
  } else {
    fs::remove_all(copies, ignored);
    const Result<fs::path> root = copy_version(kept.version.files, copies);
    if (!root) copied = root.error();
    if (stamp_of_files(stamped) != kept.stamp) copied = Error{ErrorCode::kOverloaded, "its files have changed again"};
    for (std::string* file : {&kept.model, &kept.config})
      *file = copied && !file->empty() ? (kept.version.hash / whole_path(*file).lexically_relative(*root)).string() : "";
  }
  TIDELINE_CHECK_OK(write_record(folder, kept));
  const fs::path in_use = kept.model.empty() ? fs::path() : *fs::path(kept.model).begin();
  for (fs::directory_iterator each(folder, ignored), end; !ignored && each != end; each.increment(ignored))
    if (std::error_code other; each->is_directory(other) && each->path().filename() != in_use) fs::remove_all(*each, other);
  return copied;
}

void remove_orphaned_versions(const fs::path& all) {
  std::error_code error, ignored;
  for (fs::directory_iterator each(all, error), end; !error && each != end; each.increment(error))
    if (const auto kept = read_record(*each); kept && !fs::exists(kept->origin, ignored) && !ignored)
      fs::remove_all(*each, ignored);
}

}  // namespace

std::optional<KeptVersion> read_kept_version(const std::string& folder) {
  Result<KeptVersion> kept = folder.empty() ? Error() : read_record(folder);
  if (!kept) return std::nullopt;
  for (std::string* file : {&kept->model, &kept->config})
    if (!file->empty()) *file = fs::path(folder) / *file;
  return std::move(*kept);
}

void keep_version(const std::string& folder, const KeptVersion& loaded, const std::vector<std::string>& stamped) {
  if (folder.empty() || loaded.version.files.empty()) return;
  KeptVersion kept = loaded;
  kept.origin = whole_path(loaded.model);
  if (const Status replaced = replace_version(folder, std::move(kept), stamped); !replaced)
    log(LogLevel::kInfo, fmt::format("no copy of {} is kept for a start after a failed update: {}", printable(loaded.model, 400),
                                     printable(replaced.error().message, 400)));
}

bool can_stand_in(const KeptVersion& kept, const std::string& config) {
  if (kept.model.empty() || !configures_noise(config)) return !kept.model.empty();
  const auto wanted = read_file(config, limits::kYamlFileBytesMax), copy = read_file(kept.config, limits::kYamlFileBytesMax);
  return wanted && copy && *wanted == *copy;
}

Status check_kept_version(const KeptVersion& kept, const ModelVersion& loaded) {
  if (loaded.weights == kept.version.weights && loaded.listed == kept.version.listed) return {};
  return Error{ErrorCode::kCorrupt, fmt::format("{} is not the version that was kept", printable(kept.model, 400))};
}

std::string account_version_folder(const std::string& model) {
  const Result<std::string> state = state_folder();
  if (!state) return {};
  const fs::path all = fs::path(*state) / "models";
  static std::once_flag swept;
  std::call_once(swept, remove_orphaned_versions, all);
  constexpr std::size_t kDigits = 16;
  return all / sha256(whole_path(model).string()).hex().substr(0, kDigits);
}

}  // namespace tideline
