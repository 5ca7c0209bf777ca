// Compressed request bodies, as Triton's clients send them. Pure; thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::kserve {

// `encoding`: the value of Content-Encoding, "gzip" or "deflate"; kUnsupported for others. kOverloaded as soon as the result
// exceeds `bytes_max`. kInvalidArgument for damaged data.
Result<std::string> decompress_body(std::string_view encoding, std::string_view body, Bytes bytes_max);

}  // namespace tideline::kserve
