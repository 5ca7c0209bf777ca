// One JSON text as readings: an object, an array of values, an array of either, or an object whose fields are arrays.
#pragma once

#include <cstddef>
#include <string_view>

#include "core/series/reading.h"

namespace tideline::series {

// Whether it begins like an object or an array. "[INFO] ready" does not.
bool looks_like_json(std::string_view text);
bool is_json(std::string_view text);

// Gives at least one reading, which is malformed if the text is. False: `take` has stopped it.
bool read_json(std::string_view text, std::size_t line, const ReadingFormat& format, const TakeReading& take);
// Gives the keys of all objects, at any depth; none if the text is malformed.
void read_json_keys(std::string_view text, const std::function<void(const std::string&)>& take);

}  // namespace tideline::series
