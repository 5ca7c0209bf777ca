// The messages of Frigate's `zmq` detector (docs/internals/frigate.md). Pure; safe on any input.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "control/frigate/frame.h"
#include "core/base/result.h"
#include "net/results/model_result.h"

namespace tideline::frigate {

// Frigate's `model_type`.
enum class ModelType : std::uint8_t { kSsd, kYolox, kYolonas, kDfine, kRfdetr, kYoloGeneric };
// As in Frigate's configuration.
std::string_view to_string(ModelType type);

// The handshake: is this model available?
struct ModelRequest {
  std::string name;
};
struct ModelUpload {
  std::string name;
  std::string_view bytes;
};
struct DetectRequest {
  Frame frame;
  std::optional<ModelType> type;  // the first version of the protocol does not send it
};
using Request = std::variant<ModelRequest, ModelUpload, DetectRequest>;

// `parts`: the frames of one ZeroMQ message, into which the result points. Unknown keys are ignored. kInvalidArgument, or
// kUnsupported for an unknown model type.
Result<Request> parse_request(std::span<const std::string_view> parts);

// Frigate reads the two flags; `error` is for other clients.
std::string model_reply(bool is_available, const Status& loaded);
std::string upload_reply(const Status& saved_and_loaded);
// float32[20,6]: class, score, ymin, xmin, ymax, xmax from 0 to 1, best first, then zeros. `boxes` are in pixels of `size`.
std::string detections_reply(std::span<const Detection> boxes, FrameSize size);
// Frigate logs a warning for it and continues without detections.
std::string error_reply(const Error& error);

}  // namespace tideline::frigate
