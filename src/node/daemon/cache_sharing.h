// CacheSharing: which shared caches a node's operator allows, and for whom (docs/guides/less-work.md). A value.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

struct CacheSharing {
  // By cache name: the certificate names that may use it, or "*". With TLS there are no other caches. Without TLS the sets are
  // empty, and an empty map allows every name.
  std::map<std::string, std::set<std::string>> members = {};
  Bytes bytes = 256'000'000;  // that all shared caches together may reserve
};

// From the values of `node --shared-cache`: NAME=CALLER,CALLER or NAME=* with TLS, NAME without. kInvalidArgument otherwise.
Result<CacheSharing> parse_cache_sharing(const std::vector<std::string>& values, bool has_trust);

}  // namespace tideline
