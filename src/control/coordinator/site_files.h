// The files that a running fleet was loaded from, to report later edits. Stateless.
#pragma once

#include <string>
#include <vector>

#include "planning/fleet/fleet.h"

namespace tideline::fleet {

struct SiteFile {
  std::string path;
  std::string stamp;    // of its size and times; empty: it is missing
  std::string content;  // a hash; empty for a folder or a large file
};
using SiteFiles = std::vector<SiteFile>;

// The fleet file, the cluster file, and each model's file, configuration, input and named profiles, as they are now.
SiteFiles stamp_files(const std::string& fleet_file, const Fleet& fleet);
// The paths of those that differ now. Reads only small files whose stamp has changed.
std::vector<std::string> edited_files(const SiteFiles& files);

}  // namespace tideline::fleet
