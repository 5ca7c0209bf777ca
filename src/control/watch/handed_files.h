// Copies that root makes of the files on its command line, for a site's owner who cannot read them, as in a private home
// (docs/internals/site-edits.md#root). Not thread-safe: it changes the process's user meanwhile.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "control/site/folder.h"
#include "core/platform/temp_folder.h"

namespace tideline::watch {

struct HandedFiles {
  std::shared_ptr<TempFolder> folder = nullptr;  // It belongs to the owner.
  site::Texts copies = {};                       // by the path that was given
};

// `paths`: files and model folders. A model comes with the files beside it that it uses. Empty unless this process is root's and
// the site another user's. Root enters no folder of that user, and follows no link or path out of a named folder; a file that
// would need this is kPermissionDenied.
Result<HandedFiles> hand_files_to_owner(const std::string& site_folder, std::vector<std::string> paths);

}  // namespace tideline::watch
