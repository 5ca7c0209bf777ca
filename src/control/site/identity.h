// Keeps a copy of a site folder from running under its original's name and keys. A folder remembers the machine and the path at
// which it has run, in a stored format. Stateless.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::site {

// Call it before the site runs. kInvalidArgument, with the ways out, if the folder has last run on another machine, or at another
// path that still has a site of its name.
Status claim_identity(const std::string& folder);
// False for a folder that has never run, or only with a release up to 1.3.0.
bool has_place(const std::string& folder);
// Whether claim_identity() would refuse it.
bool is_copy(const std::string& folder);
// The folder has moved here, and its original will not run again.
Status keep_identity(const std::string& folder);
// Gives a stopped site another name, and deletes its keys and certificates. The machines and the server of its original leave its
// cluster file. Returns the name.
Result<std::string> renew_identity(const std::string& folder);
// Sets the name that a server has given the site.
Status rename_site(const std::string& folder, const std::string& name);

}  // namespace tideline::site
