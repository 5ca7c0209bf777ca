// The measurements for check_named_profile() (planning/choose/named_profiles.h).
#pragma once

#include <string>
#include <vector>

#include "control/api/caller.h"
#include "control/api/site_profiles.h"
#include "net/access/node_access.h"

namespace tideline {

// A file for each of `nodes`; empty unless the node has timed these weights. The only error is kCancelled, because the named
// profile serves otherwise.
inline Result<std::vector<std::string>> confirming_profiles(const TaskCaller& caller, const Cluster& cluster,
                                                            const std::vector<std::size_t>& nodes,
                                                            const ModelArguments& arguments, const LoadedModel& loaded,
                                                            const SiteProfileOptions& options) {
  const auto found =
      site_profiles(cluster, nodes, arguments, loaded, *make_node_transport(caller.access), options, caller.control);
  TIDELINE_CHECK_OK(caller.control.check());
  std::vector<std::string> files(nodes.size());
  for (std::size_t i = 0; found && i < nodes.size(); ++i) {
    const SiteProfile& profile = (*found)[i];
    // A cached short profile may itself have the times of other weights.
    if (!profile.error && (profile.is_new || !profile.is_short)) files[i] = profile.file;
  }
  return files;
}

}  // namespace tideline
