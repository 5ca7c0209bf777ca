// The second half of each change of a site: the reload that accepts or refuses its edited files.
#pragma once

#include <string>

#include "command.h"
#include "control/site/folder_edit.h"

namespace tideline::app {

// Has the coordinator at `socket` reload the folder, and commits the edit unless that is refused. Without a coordinator there is
// only the commit. After an error the folder and the running site are as they were. Tasks that do not run are named in notes.
Status commit_site_edit(const Context& context, site::FolderEdit& edit, const std::string& socket);

// Removes the task from the fleet file of a site. False, without a change, if it has no entry of its own there.
Result<bool> remove_site_task(const Context& context, const std::string& folder, const std::string& task,
                              const std::string& socket);

}  // namespace tideline::app
