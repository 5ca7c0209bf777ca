// SegmentOwners: the identity to whose quota each stored segment counts. An empty file owners/HASH.NAME in the store's folder
// keeps that across restarts. Segments that were stored over plain TCP have no owner. Not thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/hash.h"

namespace tideline {

class SegmentOwners {
 public:
  explicit SegmentOwners(const std::string& store_folder);

  // An empty name removes the owner. If the disk takes no file, the owner is known until the node restarts.
  void set(const Sha256& segment, const std::string& owner);
  std::vector<Sha256> segments_of(const std::string& owner) const;
  bool is_owner(const Sha256& segment, const std::string& owner) const;

 private:
  std::string path(const Sha256& segment, const std::string& owner) const;

  const std::string folder_;
  std::map<Sha256, std::string> owners_;
};

}  // namespace tideline
