// Which files of a folder given as `--input` may be its inputs. Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/platform/user_folder.h"

namespace tideline {

// Everything in the folder and its subfolders, but for the results that `--save-output` has written into a subfolder.
Result<std::vector<UserEntry>> input_tree(const std::string& folder);

// The files among them, such as "cover.jpg" and "cat/1.jpg".
Result<std::vector<std::string>> image_candidates(const std::string& folder);

}  // namespace tideline
