// The stored lossy options of one model, scene and budget: a folder with options.json and the variants' files.
#pragma once

#include <chrono>
#include <string>

#include "core/base/result.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// Scenes change, and a bottleneck holds the mean of its frames.
inline constexpr std::chrono::hours kFitLife{24};

// The folder for `key`, which need not exist. Removes the entries of `root` that have not been written for `life`.
std::string lossy_folder(const std::string& root, const std::string& key, std::chrono::hours life);
// Only its owner can read it.
Status make_lossy_folder(const std::string& folder);

// Without options if the entry is missing, damaged or of another version.
LossyOptions read_lossy_options(const std::string& folder);
// Removes the variants that neither these nor the previous options have. After an error there is no entry.
Status write_lossy_options(const LossyOptions& lossy);
bool needs_fit(const LossyOptions& lossy);

}  // namespace tideline
