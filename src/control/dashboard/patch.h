// What has changed between two JSON documents, as a JSON Merge Patch (RFC 7386). Pure.
#pragma once

#include <optional>

#include <nlohmann/json.hpp>

namespace tideline::page {

// What makes `after` of `before`; nothing: they are equal. REQUIRES: two objects, and no null in `after`: that means "gone".
std::optional<nlohmann::json> patch_between(const nlohmann::json& before, const nlohmann::json& after);

}  // namespace tideline::page
