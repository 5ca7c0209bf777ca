// Compressed request bodies, as Triton's clients send them. Pure; thread-safe.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::kserve {

// `encoding`: the value of Content-Encoding, "gzip" or "deflate"; kUnsupported for others. kOverloaded as soon as the result
// exceeds `bytes_max`. kInvalidArgument for damaged data. `take_room`, if given, is asked for each further piece of the
// result; its refusal is kOverloaded with the reason kMemoryLimit.
Result<std::string> decompress_body(std::string_view encoding, std::string_view body, Bytes bytes_max,
                                    const std::function<bool(Bytes)>& take_room = {});

}  // namespace tideline::kserve
