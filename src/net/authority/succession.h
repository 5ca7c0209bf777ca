// Invitations to the authority of an account or a site, where a node's name is one machine: an invitation revokes the name's
// unused tokens, and a new certificate its earlier ones, which may have been stolen. Stateless; thread-safe.
#pragma once

#include <string>

#include "net/authority/authority.h"

namespace tideline::authority {

// The issuer that redeems the token needs IssuerHooks::has_one_node_per_name.
Result<Token> invite_by_token(const Authority& own, const std::string& node, trust::Role role = trust::Role::kNode);
// Writes the trust folder `out`.
Result<trust::Identity> invite_by_folder(const Authority& own, const std::string& node, const std::string& out);
// The name's node certificates with another key. The nodes beside the authority keep theirs.
Status revoke_predecessors(const Authority& own, const trust::Identity& successor);

}  // namespace tideline::authority
