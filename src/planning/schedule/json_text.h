// Text as JSON, for the writers of this folder, which print by hand.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

namespace tideline::schedule {

// With its quotes; bytes that are no UTF-8 are replaced.
inline std::string json_quoted(const std::string& text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace tideline::schedule
