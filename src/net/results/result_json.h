// The JSON of a result and of its origin, as events, answer.json and HTTP responses have it. Pure; thread-safe.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "net/client/report.h"
#include "net/results/model_result.h"

namespace tideline {

// `answer` of docs/formats/event.schema.json. Numbers that are not finite become null.
nlohmann::ordered_json result_json(const ModelResult& result);

// An entry of its `reasons`.
nlohmann::ordered_json reason_json(const AlertReason& reason);

// Sets those of the keys `exit`, `gate`, `repeated` and `age_ms` that apply.
void add_origin(const ResultOrigin& origin, nlohmann::ordered_json& object);

}  // namespace tideline
