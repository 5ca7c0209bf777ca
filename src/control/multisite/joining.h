// A site joins and leaves a server: `watch --join` and `--unset join`. A running site then needs a reload. Stateless.
#pragma once

#include <string>

#include "control/multisite/membership.h"
#include "core/base/address.h"
#include "core/base/cancel.h"

namespace tideline::multisite {

// Gets a certificate, and takes the name in it, which it returns. The folder need not be a site yet. One that has joined keeps
// its certificate unless there is a new token. `token_file`: "-" is standard input.
Result<std::string> join_server(const std::string& folder, const Address& server, const std::string& token_file,
                                const CancelToken& cancel);
// For a folder that has joined and is no site yet: downloads the server's model version. It waits for a server that is
// unreachable.
Result<HeldVersion> fetch_first_version(const std::string& folder, const CancelToken& cancel);
// Deletes the certificate, and the server's entries of the cluster file. The site keeps its name and its model.
Status leave_server(const std::string& folder, const CancelToken& cancel);
// Gives the cluster file these terms in place of `before`. A new node is invited, so that the site's Reception measures its link.
// Returns whether the site needs a reload.
Result<bool> follow_uplink(const std::string& folder, const Uplink& before, const Uplink& uplink);

}  // namespace tideline::multisite
