#include "control/frigate/protocol.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/text.h"

namespace tideline::frigate {
namespace {

using nlohmann::json;

// Frigate's headers have about 80 bytes.
constexpr std::size_t kHeaderBytesMax = 4096;
constexpr std::size_t kReplyRows = 20;
using ReplyRow = std::array<float, 6>;
constexpr std::size_t kReplyBytes = kReplyRows * sizeof(ReplyRow);

constexpr std::array<std::string_view, 6> kTypeNames{"ssd", "yolox", "yolonas", "dfine", "rfdetr", "yolo-generic"};

Error bad_request(std::string_view why) { return {ErrorCode::kInvalidArgument, std::string(why)}; }

Result<ModelType> parse_model_type(const std::string& name) {
  // The spelling on the wire differs from that of the configuration.
  if (name == "yologeneric") return ModelType::kYoloGeneric;
  const auto found = std::ranges::find(kTypeNames, name);
  if (found != kTypeNames.end()) return static_cast<ModelType>(found - kTypeNames.begin());
  return Error{ErrorCode::kUnsupported, fmt::format("unknown model_type '{}'", printable(name))};
}

Result<Request> parse_detect(JsonMap& header, std::string_view bytes) {
  TIDELINE_TRY(const std::string dtype, header.text("dtype"));
  TIDELINE_TRY(const json* const dims, header.array("shape"));
  std::vector<std::int64_t> shape;
  for (const json& dim : *dims) {
    const auto size = json_integer(dim);
    if (!size || *size < 1) return bad_request("the shape must be a list of positive integers");
    shape.push_back(*size);
  }
  if (dtype != "uint8" && dtype != "float32")
    return bad_request(fmt::format("the dtype must be uint8 or float32, not '{}'", printable(dtype)));
  TIDELINE_TRY(const Frame frame, make_frame({"", dtype_from(dtype), shape}, std::as_bytes(std::span(bytes))));
  DetectRequest request{.frame = frame, .type = {}};
  if (header.has("model_type")) {
    TIDELINE_TRY(const std::string type, header.text("model_type"));
    TIDELINE_TRY(request.type, parse_model_type(type));
  }
  return Request(request);
}

std::string json_reply(json reply, const Status& status) {
  if (!status) reply["error"] = status.error().message;
  return reply.dump(-1, ' ', true, json::error_handler_t::replace);
}

}  // namespace

std::string_view to_string(ModelType type) { return kTypeNames.at(static_cast<std::size_t>(type)); }

Result<Request> parse_request(std::span<const std::string_view> parts) {
  if (parts.empty() || parts[0].size() > kHeaderBytesMax)
    return bad_request(fmt::format("a request starts with a JSON header of at most {} bytes", kHeaderBytesMax));
  TIDELINE_TRY(const json document, parse_json(parts[0], "the header"));
  if (!document.is_object()) return bad_request("the header must be a JSON object");
  JsonMap header(document, "the header", "");
  TIDELINE_TRY(const bool is_handshake, header.boolean_or("model_request", false));
  TIDELINE_TRY(const bool is_upload, header.boolean_or("model_data", false));
  if (const std::size_t expected = is_handshake ? 1 : 2; parts.size() != expected)
    return bad_request(fmt::format("this request must have {} message frame(s)", expected));
  if (!is_handshake && !is_upload) return parse_detect(header, parts[1]);
  TIDELINE_TRY(std::string name, header.text("model_name"));
  if (is_handshake) return Request(ModelRequest{std::move(name)});
  return Request(ModelUpload{std::move(name), parts[1]});
}

std::string model_reply(bool is_available, const Status& loaded) {
  return json_reply({{"model_available", is_available}, {"model_loaded", loaded.has_value()}}, loaded);
}

std::string upload_reply(const Status& saved_and_loaded) {
  const bool is_done = saved_and_loaded.has_value();
  return json_reply({{"model_saved", is_done}, {"model_loaded", is_done}}, saved_and_loaded);
}

std::string detections_reply(std::span<const Detection> boxes, FrameSize size) {
  std::vector<ReplyRow> rows;
  for (const Detection& box : boxes) {
    const double score = box.prediction.score.value_or(0);
    const std::int64_t class_id = box.prediction.class_id.value_or(-1);
    if (class_id < 0 || !std::isfinite(score + box.x1 + box.y1 + box.x2 + box.y2)) continue;
    const auto unit = [](double value) { return static_cast<float>(std::clamp(value, 0.0, 1.0)); };
    rows.push_back({static_cast<float>(class_id), unit(score), unit(box.y1 / size.height), unit(box.x1 / size.width),
                    unit(box.y2 / size.height), unit(box.x2 / size.width)});
  }
  // Frigate stops reading at the first score below its threshold.
  std::ranges::stable_sort(rows, [](const ReplyRow& a, const ReplyRow& b) { return a[1] > b[1]; });
  rows.resize(kReplyRows);
  std::string reply(kReplyBytes, '\0');
  std::memcpy(reply.data(), rows.data(), kReplyBytes);
  return reply;
}

std::string error_reply(const Error& error) {
  std::string reply = json_reply(json::object(), error);
  // Frigate would read a reply of exactly this size as boxes.
  if (reply.size() == kReplyBytes) reply += ' ';
  return reply;
}

}  // namespace tideline::frigate
