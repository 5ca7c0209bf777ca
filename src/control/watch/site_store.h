// Writes a Site into a new site folder (control/site/folder.h); site_editor.h changes one. Stateless.
#pragma once

#include <string>
#include <vector>

#include "control/watch/site.h"

namespace tideline::watch {

// kInvalidArgument if `folder` is no folder, or has one of the site's files.
Status check_unused(const std::string& folder, const Site& site);
// `copies`: by name, the file to copy. Creates folders as needed. Never replaces a file; after an error no new file remains.
Status write_new_files(const std::string& folder, const Files& files, const site::Texts& copies = {});

// For one run: a folder that refers to models and other files where they are. Replaces an earlier draft.
Status write_draft(const std::string& folder, const Site& site);
// A folder that can be moved, with copies of models and password files. Returns notes for the user.
Result<std::vector<std::string>> create_site(const std::string& folder, Site site);

}  // namespace tideline::watch
