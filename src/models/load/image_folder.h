// Which files of a folder given as `--input` may be its images. Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline {

// The folder's own files. If none of them is an image, also those of its subfolders, such as "cat/1.jpg".
Result<std::vector<std::string>> image_candidates(const std::string& folder);

}  // namespace tideline
