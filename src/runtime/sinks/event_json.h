// JSON as the files of this folder write it. Include only from .cpp files.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

namespace tideline::answers {

using Json = nlohmann::ordered_json;

inline std::string write_json(const Json& json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }

}  // namespace tideline::answers
