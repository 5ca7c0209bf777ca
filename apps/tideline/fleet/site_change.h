// The second half of each change of a site: the reload that accepts or refuses its edited files.
#pragma once

#include <memory>
#include <string>

#include "command.h"
#include "control/site/folder_edit.h"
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

// Has the coordinator at `socket` reload the folder, and commits the edit unless that is refused. Without a coordinator there is
// only the commit. After an error the folder is as it was, and the message says whether the running site is too. Tasks that do
// not run are named in notes.
Status commit_site_edit(const Context& context, site::FolderEdit& edit, const std::string& socket);

// Removes the task from the fleet file of a site. False, without a change, if it has no entry of its own there.
Result<bool> remove_site_task(const Context& context, const std::string& folder, const std::string& task,
                              const std::string& socket);

}  // namespace tideline::app
