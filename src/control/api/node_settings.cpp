#include "control/api/node_settings.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "planning/cost/workers.h"
#include "planning/profile/profile.h"

namespace tideline {

std::vector<std::string> setting_mismatches(const Node& stated, const wire::NodeStatus& running) {
  std::vector<std::string> notes;
  if (!stated.omits_threads && std::cmp_not_equal(stated.threads, running.threads))
    notes.push_back(
        fmt::format("node '{0}' runs with --threads {1}, but the cluster file says threads: {2}; start it with --threads {2}, or "
                    "change the file",
                    stated.name, running.threads, stated.threads));
  if (stated.workers && std::cmp_not_equal(*stated.workers, running.workers))
    notes.push_back(
        fmt::format("node '{0}' runs with --workers {1}, but the cluster file says workers: {2}; start it with --workers {2}, or "
                    "change the file",
                    stated.name, running.workers, *stated.workers));
  return notes;
}

Status record_workers(const std::string& profile_file, const Node& stated, const wire::NodeStatus& running) {
  TIDELINE_TRY(const std::string text, read_file(profile_file, limits::kConfigFileBytesMax));
  TIDELINE_TRY(Profile profile, parse_profile(text, profile_file));
  const auto workers = static_cast<int>(running.workers);
  if (profile.workers == workers || (!profile.workers && workers == 1 && workers_of(stated, profile) == 1)) return {};
  profile.workers = workers;
  return write_file_atomic(profile_file, write_profile(profile));
}

}  // namespace tideline
