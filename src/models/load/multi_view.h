// Recognises multi-view models by their tensor names (docs/internals/multi-view.md), for what runs one image per request.
#pragma once

#include <string>

#include "core/base/result.h"
#include "models/model/graph.h"

namespace tideline {

bool is_multi_view(const Graph& graph);
// False also for a file that cannot be read or is too large for devices.
bool is_multi_view(const std::string& file);

// Names the command to use instead.
Error multi_view_refusal();
// That refusal, if `file` is a multi-view model.
Status check_single_view(const std::string& file);

}  // namespace tideline
