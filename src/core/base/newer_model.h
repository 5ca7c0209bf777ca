// ONNX Runtime's refusal of a model that is newer than itself, reworded with its remedy. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tideline {

// `text` is the engine's own message, or that of a node up to 1.1.0, which quotes it. What precedes the refusal is kept. The
// result has the phrase of ErrorReason::kNodeTooOld, so callers plan without that node. Empty for any other text.
std::optional<std::string> explain_newer_model(std::string_view text);

}  // namespace tideline
