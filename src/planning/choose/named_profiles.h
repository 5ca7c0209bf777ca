// Profiles that the user names, as opposed to those that are kept beside the cluster file.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"
#include "planning/profile/profile.h"

namespace tideline {

// The file of each node, from the cluster file and the values of --profile; empty: none was given.
Result<std::vector<std::string>> profile_files(const Cluster& cluster, const std::vector<std::string>& options);

// Has nodes profile the new weights for about `time`. Returns their files in order; empty for a node that could not.
using ProfileNodes = std::function<Result<std::vector<std::string>>(const std::vector<std::size_t>& nodes, Millis time)>;

struct NamedProfileCheck {
  std::string note;
  std::optional<Profile> replacement = {};  // if the times no longer hold
};

// Checks a profile of other weights by a short run on the `nodes` that use it. Only the host that it was measured on can tell,
// because one file may stand for unlike machines. If that disagrees, it measures again for `time`.
Result<NamedProfileCheck> check_named_profile(const Profile& named, const std::vector<std::size_t>& nodes, Millis time,
                                              const ProfileNodes& profile_nodes);

}  // namespace tideline
