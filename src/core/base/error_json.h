// An error as a JSON object, for `-o json`, the control socket and child processes (docs/internals/errors.md). Pure.
#pragma once

#include <optional>

#include <nlohmann/json.hpp>

#include "core/base/result.h"

namespace tideline {

// {"code": "NOT_FOUND", "message": ...}, with "reason", "node", "cause", "fix" and "place" where the error has them.
nlohmann::json error_json(const Error& error);

// The inverse. Nothing if the object lacks a known code or a message, or has a field of another type.
std::optional<Error> error_from_json(const nlohmann::json& json);

}  // namespace tideline
