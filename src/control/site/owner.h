// Root gives up its rights for those of a site's owner. The folder's files name programs to run and files to write, and what root
// creates there would lock the site's own user out.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::site {

// If this process is root's and the folder is another user's, the process becomes that user for good, and the result is true.
// It changes the environment, so no other thread may read that meanwhile.
Result<bool> become_owner(const std::string& folder);

}  // namespace tideline::site
