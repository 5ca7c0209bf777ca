// Invitations: machines that may become nodes of a site. Each is a file in trust/invited, so `fleet invite` works whether or not
// the site runs, and an invitation survives a restart. The coordinator's side is reception.h. Stateless.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/address.h"
#include "core/base/result.h"

namespace tideline::site {

struct Invitation {
  std::string name;
  Address address;  // of the node; without a host until it has joined, unless the user has named one
};

struct InviteRequest {
  std::string name = {};     // empty: server, server2, ...
  std::string listen = {};   // HOST[:PORT] of the issuer; empty: as for the previous invitation
  std::string address = {};  // [HOST][:PORT] of the node
  std::string out = {};      // a trust folder to write, in place of a token
};

struct Invited {
  std::string name;
  std::string command;  // to run on the new machine
  std::string token;    // empty with InviteRequest::out
};

Result<Invited> invite(const std::string& folder, const InviteRequest& request);

// Without those whose token has expired unused.
std::vector<Invitation> pending_invitations(const std::string& folder);
Status store_invitation(const std::string& folder, const Invitation& invitation);
void remove_invitation(const std::string& folder, const std::string& name);
// Where the site's issuer listens; nothing before the first invitation with a token.
Result<std::optional<Address>> issuer_address(const std::string& folder);

}  // namespace tideline::site
