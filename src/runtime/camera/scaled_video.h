// Scaled video: images at a model's input size as one H.264 stream without delay (docs/internals/codecs.md). tideline-camera does
// the coding. Not thread-safe. REQUIRES: this process ignores SIGPIPE.
//
// A packet: the head of a PacketRun with the format "TLV" and the version 1 | one access unit.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "core/codec/packet_run.h"
#include "core/codec/video.h"
#include "runtime/camera/coder_process.h"

namespace tideline::camera {

// Precedes the pixels or the access unit on the pipe to `tideline-camera --code`, as it is in memory.
struct CodingRequest {
  enum class Action : std::uint8_t { kNameEncoder, kNameDecoder, kEncode, kDecode };
  Action action = Action::kNameEncoder;
  std::uint8_t starts_run = 0;
  std::uint8_t quality = 0;  // as in the Codec of scaled video
  std::uint8_t channels = 0;
  std::uint32_t width = 0;
  std::uint32_t height = 0;

  // 0: the quality is a rate factor.
  std::uint8_t quantiser() const { return quantiser_of({.scheme = kScaledVideo, .quality = quality}); }
  std::size_t image_bytes() const { return std::size_t{width} * height * channels; }
  bool has_size_of(const CodingRequest& other) const {
    return width == other.width && height == other.height && channels == other.channels;
  }
};

// With a constant quantiser, so many frames after the key frame sharpen what stands still, each an equal part of the image.
inline constexpr std::size_t kSharpeningFrames = 48;

struct CodedFrame {
  std::string bytes;
  Nanos processor_time{0};  // of the child
};

bool is_video_packet(std::string_view bytes);

// One end of a stream: it either encodes or decodes. REQUIRES: holds_images() of each shape; a batch is one tall image.
class ScaledVideo {
 public:
  // Start the child ahead of the first frame, and return the coder's name and licence. kUnsupported says what is missing.
  Result<std::string> open_encoder() { return open(CodingRequest::Action::kNameEncoder); }
  Result<std::string> open_decoder() { return open(CodingRequest::Action::kNameDecoder); }

  // `quality`: as in the Codec. A change from one quantiser to another continues the run; any other change starts one.
  Result<CodedFrame> encode(std::span<const std::int64_t> shape, std::string_view pixels, std::uint8_t quality);
  // The next packet starts a run.
  void restart() { run_.restart(); }

  // kOverloaded: an earlier packet is missing, or the child has exited. kCorrupt: it is no image of that shape.
  Result<CodedFrame> decode(std::span<const std::int64_t> shape, std::string_view packet);

 private:
  Result<std::string> open(CodingRequest::Action action);
  Result<CodedFrame> ask(const CodingRequest& request, std::string_view body);

  CoderProcess program_{"--code"};
  CodingRequest last_;
  PacketRun run_;
};

}  // namespace tideline::camera
