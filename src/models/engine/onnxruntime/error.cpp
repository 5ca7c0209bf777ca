#include <array>
#include <optional>
#include <string>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "models/engine/onnxruntime/ort.h"
#include "models/engine/zero_feature.h"

namespace tideline::ort {
namespace {

bool contains_any(std::string_view text, std::initializer_list<std::string_view> words) {
  for (const std::string_view word : words) {
    if (text.find(word) != std::string_view::npos) return true;
  }
  return false;
}

// Without the source file, line and C++ signature that ONNX Runtime puts before its sentence.
std::string trimmed(std::string_view message) {
  constexpr std::string_view kStatus = "Status Message: ";
  if (const auto at = message.rfind(kStatus); at != std::string_view::npos) message.remove_prefix(at + kStatus.size());
  std::string line;
  for (std::size_t start = 0; start < message.size();) {
    const std::size_t end = std::min(message.find_first_of(" \n\r\t", start), message.size());
    const std::string_view word = message.substr(start, end - start);
    start = end + 1;
    if (word.empty() || word.front() == '/' || word.find("onnxruntime_src") != std::string_view::npos) continue;
    if (!line.empty()) line += ' ';
    line += word;
  }
  // "void onnxruntime::Expand(...) the sentence": the signature says nothing to a user.
  const auto scope = line.find("onnxruntime::");
  if (scope != std::string::npos && scope < 40) {
    if (const auto close = line.find(") ", scope); close != std::string::npos) line.erase(0, close + 2);
  }
  return printable(line, 300);
}

ErrorCode code_of(OrtErrorCode code, std::string_view message) {
  if (contains_any(message,
                   {"Failed to allocate memory", "Available memory of", "bad_alloc", "SafeIntOnOverflow", "vector::_M_"}))
    return ErrorCode::kOverloaded;
  if (contains_any(message, {"NOT_IMPLEMENTED", "is not a registered function/op", "No Op registered",
                             "Could not find an implementation"}))
    return ErrorCode::kUnsupported;
  switch (code) {
    case ORT_NOT_IMPLEMENTED: return ErrorCode::kUnsupported;
    case ORT_INVALID_PROTOBUF: return ErrorCode::kCorrupt;
    case ORT_INVALID_GRAPH:
    case ORT_INVALID_ARGUMENT:
    case ORT_NO_SUCHFILE:
    case ORT_NO_MODEL:
    // What a kernel throws or refuses depends on the model and its input, not on us.
    case ORT_FAIL:
    case ORT_RUNTIME_EXCEPTION: return ErrorCode::kInvalidArgument;
    default: return ErrorCode::kInternal;
  }
}

struct VersionRefusal {
  std::string_view kind;
  std::string_view start;
  std::string_view before_found;
  std::string_view before_limit;
};

constexpr auto kVersionRefusals = std::to_array<VersionRefusal>({
    {"IR version", "Unsupported model IR version", "IR version: ", "max supported IR version: "},
    {"opset", "ONNX Runtime only *guarantees* support", "Opset ", "is till opset "},
});

std::string_view digits_after(std::string_view text, std::string_view marker) {
  const std::size_t at = text.find(marker);
  if (at == std::string_view::npos) return {};
  text.remove_prefix(at + marker.size());
  return text.substr(0, text.find_first_not_of("0123456789"));
}

// ONNX Runtime's refusal of a model that is newer than itself, reworded. Nothing for any other message.
std::optional<Error> newer_model_error(std::string_view message) {
  for (const VersionRefusal& refusal : kVersionRefusals) {
    const std::size_t at = message.find(refusal.start);
    if (at == std::string_view::npos) continue;
    const std::string_view found = digits_after(message.substr(at), refusal.before_found);
    const std::string_view limit = digits_after(message.substr(at), refusal.before_limit);
    if (found.empty() || limit.empty()) continue;
    return with_fix(
        {ErrorCode::kUnsupported, fmt::format("ONNX Runtime is too old for {} {}", refusal.kind, found),
         ErrorReason::kMissingFeature},
        fmt::format("update Tideline on that machine, or export the model with {} {} or earlier", refusal.kind, limit));
  }
  return std::nullopt;
}

}  // namespace

Error error_of(OrtErrorCode ort_code, std::string_view message, std::string_view doing) {
  // Only kernel profiles write files.
  if (contains_any(message, {"Failed to write external initializers", "Protobuf serialization failed"}))
    return Error{ErrorCode::kOverloaded, "cannot write the profile's temporary files: set TMPDIR to a folder with free space"};
  if (auto newer = newer_model_error(message)) return with_context(std::move(*newer), std::string(doing) + " the model");
  // "indices element out of data bounds, idx=N must be within the inclusive range [-1,0]"
  if (contains_any(message, {fmt::format("idx={} ", kZeroFeatureIndex)})) return zero_feature_error();
  const ErrorCode code = code_of(ort_code, message);
  // What the arena throws (arena.h) says nothing to a user.
  const bool is_ours = message.find("bad_alloc") != std::string_view::npos;
  std::string text =
      std::string(doing) + " the model: " + (is_ours ? "it needs more memory than is available" : trimmed(message));
  if (code == ErrorCode::kOverloaded) text += " (the engine's memory limit; raise it or use a smaller input)";
  Error error{code, std::move(text), is_ours ? ErrorReason::kMemoryLimit : ErrorReason::kNone};
  if (!contains_any(message, {"Could not find an implementation"})) return error;
  return with_fix(std::move(error), "export the model with an earlier opset, or with other types for that operator");
}

DType dtype_of(ONNXTensorElementDataType type) {
  const int number = static_cast<int>(type);
  return number >= 0 && number <= static_cast<int>(DType::kBfloat16) ? static_cast<DType>(number) : DType::kUndefined;
}

}  // namespace tideline::ort
