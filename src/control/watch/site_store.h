// Writes a Site into a site folder (control/site/folder.h). Stateless.
#pragma once

#include <functional>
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
// Adds the sources and sinks that the site lacks, and takes over changed passwords and model files. What the user has edited
// stays. `site.model` may be empty. kInvalidArgument, without a change, for another model or another source of the same name.
// `verify` runs after these checks, before anything is written.
Result<std::vector<std::string>> extend_site(const std::string& folder, Site site, const std::function<Status()>& verify);
// Adds these options of the dashboard, or replaces their values. Returns notes too.
Result<std::vector<std::string>> store_dashboard(const std::string& folder, site::Texts options);

// Sets the rate and deadline of the tasks. False, without a change, if the user has edited one of them.
Result<bool> store_pace(const std::string& folder, const Pace& pace);

}  // namespace tideline::watch
