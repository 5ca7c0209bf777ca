// Lines as the frames of one message of Frigate's detector protocol; the second frame takes the rest. An accepted image converts
// to every layout, and no error is mistaken for boxes.
#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <vector>

#include "control/frigate/protocol.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const std::size_t line = text.find('\n');
  std::vector<std::string_view> parts{text.substr(0, line)};
  if (line != std::string_view::npos) parts.push_back(text.substr(line + 1));
  const auto request = frigate::parse_request(parts);
  if (!request) {
    if (frigate::error_reply(request.error()).size() == frigate::detections_reply({}, {1, 1}).size()) std::abort();
    return 0;
  }
  const auto* detection = std::get_if<frigate::DetectRequest>(&*request);
  if (detection == nullptr) return 0;
  const frigate::Frame& frame = detection->frame;
  if (frigate::to_image(frame).pixels.size() * element_bytes(frame.dtype) != frame.bytes.size()) std::abort();
  for (const frigate::Layout layout : {frigate::Layout{}, frigate::Layout{0, 2, 3, 1}}) {
    const auto tensor = frigate::to_tensor(frame, layout, frame.dtype);
    if (!tensor || tensor->data.size() != frame.bytes.size()) std::abort();
    (void)frigate::to_tensor(frame, layout, DType::kFloat16);
  }
  return 0;
}
