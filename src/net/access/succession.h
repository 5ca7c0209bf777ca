// In an account's authority a name is one machine: an invitation ends its earlier tokens, and a new certificate its earlier
// ones, which may have been stolen. Stateless; thread-safe.
#pragma once

#include <string>

#include "net/authority/authority.h"

namespace tideline::account {

Status revoke_unused_tokens(const authority::Authority& own, const std::string& name);
// The name's certificates with another key. The account's own nodes keep theirs.
Status revoke_predecessors(const authority::Authority& own, const trust::Identity& successor);

}  // namespace tideline::account
