// `node --slowdown-profile`: an emulated node whose speed does not follow that of its host.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "node/daemon/segment_times.h"

namespace tideline::app {

// Null without files.
Result<SegmentTimes> read_slowdown_profiles(const std::vector<std::string>& files);

}  // namespace tideline::app
