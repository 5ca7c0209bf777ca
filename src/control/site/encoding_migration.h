// Up to release 1.3.0, a file of readings that was not UTF-8 was read as Latin-1. Stateless.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline::site {

// Once for a stopped site of such a release: gives the sources of those files `encoding: latin1`, so that their sensors and
// fields keep their names. Returns the files. REQUIRES: the first call for a folder comes before any FolderEdit of it.
Result<std::vector<std::string>> migrate_encodings(const std::string& folder);

}  // namespace tideline::site
