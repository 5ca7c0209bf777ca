// Errors of data that people give. Internal to train/data.
#pragma once

#include <string>
#include <utility>

#include "core/base/result.h"

namespace tideline::train {

inline Error data_error(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

}  // namespace tideline::train
