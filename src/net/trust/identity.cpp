#include "net/trust/identity.h"

#include <array>
#include <ctime>

namespace tideline::trust {

std::string_view to_string(Role role) {
  switch (role) {
    case Role::kObserver: return "observer";
    case Role::kCaller: return "caller";
    case Role::kNode: return "node";
    case Role::kIssuer: return "issuer";
    case Role::kSite: return "site";
  }
  return "unknown";
}

std::optional<Role> parse_role(std::string_view text) {
  for (const Role role : {Role::kObserver, Role::kCaller, Role::kNode, Role::kIssuer, Role::kSite})
    if (text == to_string(role)) return role;
  return std::nullopt;
}

std::string format_time(WallTime time) {
  const std::time_t seconds = time.time_since_epoch().count();
  std::tm parts{};
  if (::gmtime_r(&seconds, &parts) == nullptr) return "an invalid time";
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S UTC", &parts)};
}

}  // namespace tideline::trust
