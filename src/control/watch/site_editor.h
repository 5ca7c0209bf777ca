// The editor of site folders: every command that changes a site's tasks, models, sinks or options goes through it. It changes
// only the keys that it is given, so the user's own edits and comments stay. The staged edit then has to pass
// edit_check.h. Stateless.
#pragma once

#include <string>
#include <vector>

#include "control/site/folder_edit.h"
#include "control/watch/stored_site.h"
#include "planning/fleet/profiles.h"

namespace tideline::watch {

struct EditedSite {
  std::vector<std::string> notes = {};  // for the user
  std::vector<std::string> tasks = {};  // those that are new, or may need other capacity now
};

// Applies a command line (docs/internals/site-edits.md). `site.model` may be empty. REQUIRES: its sources are named by
// StoredSite::name_sources(), and it has a model if StoredSite::model_for() has none.
Result<EditedSite> edit_site(site::FolderEdit& edit, const StoredSite& stored, Site site);

// Removes the task, and the models and secrets that only it has used. False, without a change, if the task has no entry of its
// own in the fleet file.
Result<bool> remove_task(site::FolderEdit& edit, const StoredSite& stored, const std::string& name);

// Makes these tasks fit the machines. It lengthens the deadlines that `watch` has chosen, and lowers the rates that a coordinator
// cannot lower. kInfeasible says why that is not enough. `fleet`: the staged one. Returns notes.
Result<std::vector<std::string>> fit_tasks(site::FolderEdit& edit, const fleet::Fleet& fleet,
                                           const fleet::FleetProfiles& profiles, const std::vector<std::string>& tasks);

}  // namespace tideline::watch
