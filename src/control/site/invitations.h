// Invitations: machines that may become nodes of a site. Each is a file in trust/invited, so `fleet invite` works whether or not
// the site runs, and an invitation survives a restart. The coordinator's side is reception.h. Stateless.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::site {

struct Invitation {
  std::string name;
  Address address;          // of the node; without a host until it has joined, unless the user has named one
  Bytes monthly_bytes = 0;  // the budget of its link; 0: none
};

struct InviteRequest {
  std::string name = {};           // empty: server, server2, ...
  std::string listen = {};         // HOST[:PORT] of the issuer; empty: as for the previous invitation
  std::string address = {};        // [HOST][:PORT] of the node
  std::string monthly = {};        // the data budget of the node's link, as a size
  std::string report_period = {};  // only of a site (roster.h)
};

struct Invited {
  std::string name;
  std::string command;  // to run on the new machine; empty after a move
  std::string token;    // the same
  bool is_member = false;
  bool has_moved = false;       // a node has a new address; a running site needs a reload
  bool has_new_budget = false;  // the same for the budget of a member's link
};

// Another address for a member moves it (members.h); kInvalidArgument if it does not respond there.
Result<Invited> invite(const std::string& folder, const InviteRequest& request, const CancelToken& cancel);

// Without those whose token has expired unused.
std::vector<Invitation> pending_invitations(const std::string& folder);
Status store_invitation(const std::string& folder, const Invitation& invitation);
// Ends the invitation of a node that is in the cluster file now. Its certificate stays valid.
Status complete_invitation(const std::string& folder, const std::string& name);
// Ends the invitation of a revoked name. Does nothing if the authority is not a site's.
void withdraw_invitation(const std::string& authority_folder, const std::string& name);
// Revokes the tokens and certificates of invitations whose files have been deleted.
Status revoke_withdrawn(const std::string& folder, const std::string& cluster_file);
// Changes whenever the file of an invitation is written or deleted.
std::filesystem::file_time_type invitations_revision(const std::string& folder);
// Where the site's issuer listens; nothing before the first invitation with a token.
Result<std::optional<Address>> issuer_address(const std::string& folder);

}  // namespace tideline::site
