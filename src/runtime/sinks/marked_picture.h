// The picture of an event with what was found in it drawn on it. Pure; thread-safe. Costs a decoding and an encoding.
#pragma once

#include <limits>
#include <string>

#include "core/base/result.h"
#include "runtime/sinks/event.h"

namespace tideline::answers {

// A JPEG as the picture is to be seen, in its own size. kInvalidArgument for an event without a picture; errors of
// decode_image(). A JPEG above `bytes_max` is scaled down until it fits; kOverloaded if even a thumbnail does not.
Result<std::string> marked_picture(const Event& event, std::size_t bytes_max = std::numeric_limits<std::size_t>::max());

}  // namespace tideline::answers
