// Which names a certificate is valid for (docs/operate/security.md#one-certificate-for-many-nodes).
#pragma once

#include <string_view>

#include "net/trust/identity.h"

namespace tideline::trust {

// A node certificate with this name is valid for every node. It serves nodes that get their names only when they start, and
// that all mount one secret.
inline constexpr std::string_view kAnyNode = "_any-node";

// The caller whose certificate a site or an account issues to itself.
inline constexpr std::string_view kCoordinator = "coordinator";

inline bool is_shared(const Identity& identity) { return identity.role == Role::kNode && identity.name == kAnyNode; }

inline bool is_valid_for(const Identity& identity, std::string_view name) { return identity.name == name || is_shared(identity); }

}  // namespace tideline::trust
