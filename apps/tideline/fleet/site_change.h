// The second half of each change of a site: the check that commits or refuses its staged files.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "command.h"
#include "control/coordinator/fleet_view.h"
#include "control/site/folder_edit.h"
#include "control/watch/edit_check.h"
#include "core/platform/thread_pool.h"

namespace tideline::app {

// Prints a note if it lives for more than a few seconds. `context` must outlive it.
class WaitNote {
 public:
  WaitNote(const Context& context, std::string text);

 private:
  ThreadPool timer_{1};
};

// Waits for other edits of the folder, and says so.
Result<std::unique_ptr<site::FolderEdit>> begin_site_edit(const Context& context, const std::string& folder);

// Has the coordinator at `socket` check, commit and load the edit. Without one, this process checks and commits it. Returns
// whether a running site has taken it. An error says which state the site is in. Tasks that do not run are named in notes.
Result<bool> commit_site_edit(const Context& context, site::FolderEdit& edit, const watch::EditCheck& check,
                              const std::string& socket);

// Has the site apply its changed files, if it runs.
Status reload_running_site(const Context& context, const std::string& folder);

// Removes the task from the fleet file of a site. False, without a change, if it has no entry of its own there.
Result<bool> remove_site_task(const Context& context, const std::string& folder, const std::string& task,
                              const std::string& socket);

// Of the site that runs in the folder. Nothing: it has no dashboard. kDisconnected if none runs.
Result<std::optional<fleet::DashboardView>> running_dashboard(const Context& context, const std::string& folder);

// Has the site that runs in the folder, if any, write its latest readings.
Status flush_site_readings(const Context& context, const std::string& folder);

// An error only if the running site speaks another protocol.
Status check_coordinator_version(const Context& context, const std::string& folder);

}  // namespace tideline::app
