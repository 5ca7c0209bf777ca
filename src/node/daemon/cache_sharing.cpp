#include "node/daemon/cache_sharing.h"

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/text.h"

namespace tideline {

Result<CacheSharing> parse_cache_sharing(const std::vector<std::string>& values, bool has_trust) {
  CacheSharing sharing;
  for (const std::string& value : values) {
    const auto invalid = [&](const std::string& why) {
      return Error{ErrorCode::kInvalidArgument, fmt::format("--shared-cache '{}': {}", printable(value), why)};
    };
    const std::size_t equals = value.find('=');
    const std::string name = value.substr(0, equals);
    if (!is_name(name)) return invalid(fmt::format("a cache's name is {}", kNameRule));
    std::set<std::string>& members = sharing.members[name];
    if (!has_trust && equals == std::string::npos) continue;
    if (equals == std::string::npos || equals + 1 == value.size())
      return invalid(fmt::format("list the callers: {0}=alice,bob, or '{0}=*' for all of the site", name));
    for (const std::string& member : split(std::string_view(value).substr(equals + 1), ',')) {
      if (member != "*" && !is_node_name(member))
        return invalid(fmt::format("'{}' is no caller's name: expected * or {}", printable(member), kNodeNameRule));
      members.insert(member);
    }
  }
  return sharing;
}

}  // namespace tideline
