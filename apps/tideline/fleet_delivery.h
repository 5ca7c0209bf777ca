// The event delivery part of `fleet status`. A coordinator of an earlier release sends none of its keys; then nothing is printed.
#pragma once

#include <nlohmann/json.hpp>

namespace tideline::app {

// Lines for the summary at the top, only when there is something to act on: lost events, failing sinks, internal errors.
void print_delivery_summary(const nlohmann::ordered_json& status);
// Delivered, queued and lost events of each sink, with its error.
void print_sinks(const nlohmann::ordered_json& status);

}  // namespace tideline::app
