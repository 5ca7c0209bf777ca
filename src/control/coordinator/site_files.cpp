#include "control/coordinator/site_files.h"

#include <filesystem>
#include <set>

#include "core/base/hash.h"
#include "core/platform/file_stamp.h"
#include "core/platform/files.h"
#include "models/load/model_version.h"

namespace tideline::fleet {
namespace {

// A status request must not hash a model's weights.
constexpr std::uint64_t kHashedBytesMax = 1 << 20;

std::string small_file_hash(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(path, error) || std::filesystem::file_size(path, error) > kHashedBytesMax) return {};
  const auto text = read_file(path, kHashedBytesMax);
  return text ? sha256(*text).hex() : "";
}

}  // namespace

SiteFiles stamp_files(const std::string& fleet_file, const Fleet& fleet) {
  std::set<std::string> paths{fleet_file, fleet.cluster_file};
  for (const FleetModel& model : fleet.models) {
    for (std::string& file : files_of_model(model.file, model.config)) paths.insert(std::move(file));
    paths.insert({model.input, model.profile});
    for (const auto& [node, profile] : model.profiles) paths.insert(profile);
  }
  paths.erase("");
  SiteFiles files;
  for (const std::string& path : paths) files.push_back({path, file_stamp(path), small_file_hash(path)});
  return files;
}

std::vector<std::string> edited_files(const SiteFiles& files) {
  std::vector<std::string> edited;
  for (const SiteFile& file : files)
    if (file_stamp(file.path) != file.stamp && (file.content.empty() || small_file_hash(file.path) != file.content))
      edited.push_back(file.path);
  return edited;
}

}  // namespace tideline::fleet
