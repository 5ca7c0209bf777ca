// Root gives up its rights for those of a site's owner. The folder's files name programs to run and files to write, and what root
// creates there would lock the site's own user out.
#pragma once

#include <functional>
#include <string>

#include <sys/types.h>

#include "core/base/result.h"

namespace tideline::site {

// If this process is root's and the folder is another user's, the process becomes that user for good, and the result is true.
// It changes the environment, so no other thread may read that meanwhile.
Result<bool> become_owner(const std::string& folder);
// Runs `body` with that user's rights, and then is root again, in that user's groups. Returns the user; 0, without running
// it, if the user need not change.
Result<uid_t> with_owners_rights(const std::string& folder, const std::function<void()>& body);

}  // namespace tideline::site
