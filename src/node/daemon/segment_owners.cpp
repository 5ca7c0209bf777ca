#include "node/daemon/segment_owners.h"

#include <filesystem>
#include <fstream>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/platform/files.h"

namespace tideline {

SegmentOwners::SegmentOwners(const std::string& store_folder) : folder_(store_folder + "/owners") {
  std::error_code error;
  for (std::filesystem::directory_iterator file(folder_, error), end; !error && file != end; file.increment(error)) {
    const std::string name = file->path().filename().string();
    const std::size_t dot = name.find('.');
    if (dot == std::string::npos) continue;
    const auto segment = parse_sha256(name.substr(0, dot));
    std::string owner = name.substr(dot + 1);
    if (segment && is_node_name(owner)) owners_[*segment] = std::move(owner);
  }
}

std::string SegmentOwners::path(const Sha256& segment, const std::string& owner) const {
  return fmt::format("{}/{}.{}", folder_, segment.hex(), owner);
}

void SegmentOwners::set(const Sha256& segment, const std::string& owner) {
  if (const auto before = owners_.extract(segment)) {
    std::error_code ignored;
    std::filesystem::remove(path(segment, before.mapped()), ignored);
  }
  if (owner.empty()) return;
  owners_[segment] = owner;
  if (make_folders(folder_)) std::ofstream(path(segment, owner)).close();
}

std::vector<Sha256> SegmentOwners::segments_of(const std::string& owner) const {
  std::vector<Sha256> segments;
  for (const auto& [segment, name] : owners_)
    if (name == owner) segments.push_back(segment);
  return segments;
}

bool SegmentOwners::is_owner(const Sha256& segment, const std::string& owner) const {
  const auto found = owners_.find(segment);
  return found != owners_.end() && found->second == owner;
}

}  // namespace tideline
