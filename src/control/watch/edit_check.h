// The one check that an edit passes before it is committed. A running coordinator makes it, and otherwise the command. Stateless.
#pragma once

#include <string>
#include <vector>

#include "control/api/caller.h"
#include "control/launch/fleet_update.h"
#include "control/site/folder_edit.h"
#include "control/site/host.h"

namespace tideline::watch {

struct EditCheck {
  fleet::Fleet before;             // Its sources and sinks may be in use.
  std::vector<std::string> tasks;  // as in EditedSite
  double profile_seconds = 0;
  fleet::UpdateTrial trial = {};  // without a folder: that of the site's usual state file
};

// Loads the staged fleet and its models, tries the new sources and sinks, fits the tasks to the machines, and commits. It waits
// for no node that is offline, and asks a server only if the tasks do not fit without it. Returns notes for the user.
Result<std::vector<std::string>> check_and_commit(const TaskCaller& caller, site::Host& host, site::FolderEdit& edit,
                                                  const EditCheck& check);

}  // namespace tideline::watch
