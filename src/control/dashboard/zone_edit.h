// A zone that was drawn on the dashboard, as a change of the fleet file. Pure.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::page {

// The fleet file's text after a request of POST /zones (docs/reference/apis.md). kCancelled if the zone in the file is not the
// one that the request started from.
Result<std::string> with_zone_edit(const std::string& text, const std::string& file, const std::string& request);

// The position in the file's `tasks`. kNotFound if the task has no entry of its own.
Result<std::size_t> task_position(const std::string& text, const std::string& file, const std::string& task);

}  // namespace tideline::page
