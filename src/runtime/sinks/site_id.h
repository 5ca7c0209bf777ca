// The name of a site, in its events, notifications, status and MQTT topics. It is a file beside the fleet file, which any fleet
// may have. It is a stored format. Stateless.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::answers {

inline constexpr const char* kSiteIdFile = "site-id.txt";

struct SiteId {
  std::string name = {};  // empty: the site has no id
  // For metered links: states and pictures are only on the site's own topics, pictures are small, and values are rare.
  bool is_sparse = false;
};

// The folder's name and a random suffix, because many folders are called "home".
SiteId new_site_id(const std::string& folder);
// The content of kSiteIdFile.
std::string site_id_file(const SiteId& id);
// The file may also hold a name alone. Without the file, the name is empty. An empty `folder` is the current one.
Result<SiteId> read_site_id(const std::string& folder);

}  // namespace tideline::answers
