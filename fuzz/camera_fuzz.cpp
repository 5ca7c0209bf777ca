// Any bytes from the program that reads cameras: whatever pieces they come in, the same messages are read, and written again they
// are the same bytes. So are a piece of video, a block of sound and a moment of a camera, and its stored key is the same key.
// And any address: none is shown with its credentials.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

#include "runtime/camera/camera_link.h"
#include "runtime/camera/camera_moment.h"
#include "runtime/camera/known_keys.h"
#include "runtime/camera/sound_block.h"
#include "runtime/camera/video_piece.h"

using namespace tideline;

namespace {

std::vector<camera::Message> read_all(std::string_view stream, std::size_t piece) {
  camera::MessageReader reader;
  std::vector<camera::Message> messages;
  while (!stream.empty()) {
    const std::span<char> room = reader.room();
    if (room.empty()) std::abort();
    const std::size_t count = std::min({piece, room.size(), stream.size()});
    stream.copy(room.data(), count);
    stream.remove_prefix(count);
    auto made = reader.filled(count);
    if (!made) break;
    if (*made) messages.push_back(std::move(**made));
  }
  return messages;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view stream(reinterpret_cast<const char*>(data), size);
  const std::vector<camera::Message> whole = read_all(stream, size + 1);
  if (read_all(stream, 1) != whole || read_all(stream, 13) != whole) std::abort();
  std::string again;
  for (const camera::Message& each : whole) {
    const auto head = camera::message_head(each.kind, each.number, static_cast<std::uint32_t>(each.bytes.size()));
    again.append(head.data(), head.size()).append(each.bytes);
  }
  if (!stream.starts_with(again)) std::abort();
  for (const camera::Message& each : whole)
    if (each.kind == camera::Message::Kind::kScaled) {
      const camera::ScaledFrame scaled = camera::scaled_frame_in(each.bytes);
      if (*scaled.png + '\n' + scaled.scale != each.bytes) std::abort();
    }
  if (const auto demand = camera::parse_demand(stream); demand && stream.find('\n') == std::string_view::npos)
    if (camera::demand_text(*demand) != stream) std::abort();

  if (const auto piece = camera::parse_video_piece(stream))
    if (camera::write_video_piece(*piece) != stream) std::abort();
  if (const auto block = camera::parse_sound(stream, 0))
    if (camera::sound_bytes(*block) != stream) std::abort();
  if (const auto moment = camera::parse_camera_moment(stream))
    if (camera::write_camera_moment(*moment) != stream) std::abort();
  if (const auto known = camera::parse_known_key(stream, "key.json"))
    if (*camera::parse_known_key(camera::write_known_key(*known), "key.json") != *known) std::abort();
  if (const auto rule = camera::parse_key_rule(stream))
    if (*camera::parse_key_rule(camera::key_rule_text(*rule)) != *rule) std::abort();

  const std::string address = "rtsp://me:" + std::string(stream) + "@192.0.2.30/stream1";
  const std::string shown = camera::without_credentials(address);
  if (shown != "rtsp://192.0.2.30/stream1" && shown != "rtsp://..") std::abort();
  if (const auto settings = camera::parse_settings(stream))
    if (camera::parse_settings(camera::settings_text(*settings))->address != settings->address) std::abort();
  return 0;
}
