// The id of a site, which keeps its topics and Home Assistant entities apart from those of other sites on the same broker. It is
// a file beside the fleet file, so that earlier releases still open the folder. It is a stored format. Stateless.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::answers {

inline constexpr const char* kSiteIdFile = "site-id.txt";

// The content of a new kSiteIdFile: the folder's name and a random suffix, because many folders are called "home".
std::string new_site_id_file(const std::string& folder);
// Empty if the folder has no such file. An empty `folder` is the current one.
Result<std::string> read_site_id(const std::string& folder);

}  // namespace tideline::answers
