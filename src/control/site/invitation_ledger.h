// Ties tokens and certificates to the file of their invitation, so that they are worthless once it is deleted. `folder` is the
// site's. REQUIRES, to change something: the lock of its trust folder.
#pragma once

#include <set>
#include <string>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"

namespace tideline::site {

// `credential`: the hash of a token, or the serial number of a certificate.
Status bind_to_invitation(const std::string& folder, const std::string& name, const std::string& credential);
// For a node that has been added: its credentials outlive the file.
Status release_from_invitation(const std::string& folder, const std::string& name);
// Revokes what is bound to a missing file, except the certificates of the cluster's nodes.
Status revoke_without_invitation(const std::string& folder, const Cluster& cluster);
// The names with a valid node certificate that are neither in the cluster nor invited.
Result<std::set<std::string>> names_without_invitation(const std::string& folder, const Cluster& cluster);

}  // namespace tideline::site
