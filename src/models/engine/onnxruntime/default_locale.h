// ONNX Runtime's StringNormalizer needs the locale en_US.UTF-8 unless the model names another, and containers seldom have it.
// C.UTF-8 changes case in the same way. Thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tideline::ort {

// The model with C.UTF-8 for each such node. Nothing if it has none, or if the host has en_US.UTF-8.
std::optional<std::string> with_available_locale(std::string_view onnx);

}  // namespace tideline::ort
