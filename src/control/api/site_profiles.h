// Profiles that nobody measured by hand: the nodes of a cluster measure a model themselves when they are asked, and what they say
// is kept in a folder beside the cluster file, under names made of what the times depend on: the model as it is cut, the size
// of its image, the node, and its machine, engine and threads. Whatever changes, the next question finds no file and has it
// measured again. No node gets the sample (planning/choose/sample_effect.h).
//
//   const SiteProfileOptions options{.folder = "site.yaml.profiles"};
//   TIDELINE_TRY(const auto found, site_profiles(cluster, {0, 2}, arguments, loaded, *tcp, options, control));
//   if (!found[0].error) use(found[0].file);
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/error_kinds.h"
#include "models/load/load.h"
#include "net/transport/transport.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct SiteProfileOptions {
  std::string folder;               // made when there is something to keep
  Millis time{20'000};              // that measuring takes, about
  std::vector<std::string> codecs;  // that the profiles must know besides measured_codecs()
  bool anew = false;                // also where there is a profile
  // Without a full profile, return a short one (planning/profile/short_profile.h) instead of waiting. Once a short one is cached,
  // the next call has the node start the full measurement, and a later call collects it. Not with `anew`.
  bool may_be_short = false;
  // Nodes for which the caller does not wait longer than this to upload the model.
  std::map<std::size_t, Millis> upload_time_max = {};
};

struct SiteProfile {
  std::string file;
  bool is_new = false;         // measured just now
  bool is_short = false;       // with may_be_short, or of an unreachable or busy node
  bool is_distorted = false;   // the full profile was discarded (planning/profile/host_load.h)
  std::string note;            // for people; empty: nothing is odd
  std::optional<Error> error;  // why there is no file
  bool is_deferred = false;    // with an error: upload_time_max has passed
  bool is_silent = false;      // the node was asked, and did not respond
};

// The folder of a cluster file's profiles.
std::string profiles_folder(const std::string& cluster_file);

// One for each of `nodes` (of the cluster). All are asked at the same time, but for those on one host, which would disturb each
// other. A node that does not answer has the profile that it gave last, if there is one. kCancelled; kUnsupported for a model on
// standard input. REQUIRES: `loaded` was made from `arguments`.
Result<std::vector<SiteProfile>> site_profiles(const Cluster& cluster, const std::vector<std::size_t>& nodes,
                                               const ModelArguments& arguments, const LoadedModel& loaded, Transport& transport,
                                               const SiteProfileOptions& options, const Control& control);

// The same for a cluster whose nodes are, or will be, daemons of this machine: measured in this process, once for each number of
// threads.
Result<std::vector<SiteProfile>> local_profiles(const Cluster& cluster, const std::vector<std::size_t>& nodes,
                                                const LoadedModel& loaded, const SiteProfileOptions& options,
                                                const Control& control);

}  // namespace tideline
