// The names under which MNIST and the sets that follow it are distributed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace tideline::train {

enum class IdxPart : std::uint8_t { kImages, kLabels };

// Every path at which this part of `idx:PREFIX` may lie, the usual one first (docs/formats/job.md). `prefix` may also be the
// whole name of either file. Pure.
std::vector<std::string> idx_paths(const std::string& prefix, IdxPart part);

}  // namespace tideline::train
