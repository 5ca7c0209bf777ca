// Identity: what a verified certificate says about its holder. A value.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tideline::trust {

enum class Role : std::uint8_t {
  kObserver,  // reads status
  kCaller,    // also deploys models, sends requests and starts streams
  kNode,      // also accepts connections, and forwards on behalf of callers
  kIssuer,    // `tideline trust serve`; nodes accept nothing from it
  kSite,      // has joined a server: runs its own requests on a node, and reaches nothing through it
};
// "observer", "caller", "node", "issuer", "site"
std::string_view to_string(Role role);
std::optional<Role> parse_role(std::string_view text);

using WallTime = std::chrono::time_point<std::chrono::system_clock, std::chrono::seconds>;
inline WallTime wall_now() { return std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now()); }
// "2026-03-01 12:00:00 UTC"
std::string format_time(WallTime time);

struct Identity {
  std::string name;  // a node name (core/base/name.h)
  Role role = Role::kObserver;
  std::string serial = {};  // hexadecimal, upper case
  WallTime not_before = {};
  WallTime not_after = {};
};

}  // namespace tideline::trust
