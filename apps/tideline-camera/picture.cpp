#include "picture.h"

#include <array>
#include <cstring>
#include <span>
#include <utility>

#include "core/base/limits.h"
#include "core/image/encode.h"
#include "core/image/image.h"
#include "runtime/camera/frame_cutter.h"

namespace tideline::camera {
namespace {

// A tenth of the pixels' bytes, and no more visible than what the camera's own encoder has done.
constexpr int kQuality = 88;
// Converters write blocks of pixels, and leave out the last block of a row that has no room for all of it.
constexpr std::size_t kBlockPixels = 64;

Error unwritable() { return {ErrorCode::kUnsupported, "a frame of this size or pixel format cannot be converted"}; }

// Whether the header defines its Huffman tables. Cameras leave them out where they are the usual ones.
bool has_tables(std::string_view file) {
  std::size_t at = 2;
  while (at + 4 <= file.size() && file[at] == '\xff') {
    const auto marker = static_cast<unsigned char>(file[at + 1]);
    if (marker == 0xc4) return true;
    if (marker == 0xda) return false;
    at += 2 + (std::size_t{static_cast<unsigned char>(file[at + 2])} << 8) + static_cast<unsigned char>(file[at + 3]);
  }
  return true;
}

std::string with_tables(std::string_view jpeg) {
  std::string file;
  AVBSFContext* made = nullptr;
  const AVBitStreamFilter* filter = av_bsf_get_by_name("mjpeg2jpeg");
  if (filter == nullptr || av_bsf_alloc(filter, &made) < 0) return file;
  const Owned<AVBSFContext> context(made);
  made->par_in->codec_type = AVMEDIA_TYPE_VIDEO;
  made->par_in->codec_id = AV_CODEC_ID_MJPEG;
  const Owned<AVPacket> copy(av_packet_alloc());
  if (!copy || av_new_packet(copy.get(), static_cast<int>(jpeg.size())) < 0) return file;
  std::memcpy(copy->data, jpeg.data(), jpeg.size());
  if (av_bsf_init(made) >= 0 && av_bsf_send_packet(made, copy.get()) >= 0 && av_bsf_receive_packet(made, copy.get()) >= 0)
    file.assign(reinterpret_cast<const char*>(copy->data), static_cast<std::size_t>(copy->size));
  return file;
}

Result<std::string> encode_shown(const ImageView& stored, const Display& display) {
  Image changed;
  if (!display.is_as_stored()) {
    TIDELINE_TRY(changed, shown(stored, display));
  }
  TIDELINE_TRY(const auto file, encode_jpeg(display.is_as_stored() ? stored : changed.view(), kQuality));
  return std::string(reinterpret_cast<const char*>(file.data()), file.size());
}

}  // namespace

Result<std::string> PictureWriter::write(const AVFrame& frame, const Display& display) {
  const int width = frame.width, height = frame.height;
  if (width <= 0 || height <= 0 || std::uint64_t(width) * std::uint64_t(height) > limits::kImagePixelsMax) return unwritable();
  const auto format = static_cast<AVPixelFormat>(frame.format);
  converter_.reset(sws_getCachedContext(converter_.release(), width, height, format, width, height, AV_PIX_FMT_RGB24, SWS_POINT,
                                        nullptr, nullptr, nullptr));
  if (!converter_) return unwritable();
  // Cameras that do not say it: HD is BT.709, smaller is BT.601.
  const int guessed = height >= 720 ? SWS_CS_ITU709 : SWS_CS_ITU601;
  const int colours = frame.colorspace == AVCOL_SPC_UNSPECIFIED ? guessed : static_cast<int>(frame.colorspace);
  const int range =
      frame.color_range == AVCOL_RANGE_JPEG || format == AV_PIX_FMT_YUVJ420P || format == AV_PIX_FMT_YUVJ422P ? 1 : 0;
  sws_setColorspaceDetails(converter_.get(), sws_getCoefficients(colours), range, sws_getCoefficients(SWS_CS_DEFAULT), 1, 0,
                           1 << 16, 1 << 16);

  const auto rows = static_cast<std::size_t>(height);
  const std::size_t row = std::size_t(width) * 3;
  const std::size_t stride = (std::size_t(width) + kBlockPixels - 1) / kBlockPixels * kBlockPixels * 3;
  if (const std::size_t size = stride * rows + 3 * kBlockPixels; pixels_.size() != size) pixels_ = Buffer(size);
  auto* const pixels = reinterpret_cast<std::uint8_t*>(pixels_.data());
  // sws_scale() reads four planes, whatever the format.
  const std::array<std::uint8_t*, 4> planes{pixels};
  const std::array<int, 4> strides{static_cast<int>(stride)};
  if (sws_scale(converter_.get(), frame.data, frame.linesize, 0, height, planes.data(), strides.data()) != height)
    return unwritable();
  if (stride != row)
    for (std::size_t y = 1; y < rows; ++y) std::memmove(pixels + y * row, pixels + y * stride, row);
  return encode_shown({static_cast<std::uint32_t>(width), static_cast<std::uint32_t>(height), 3, pixels}, display);
}

Result<std::string> complete_jpeg(std::string frame, const Display& display) {
  constexpr std::string_view kEndMarker = "\xff\xd9";
  const auto bytes = [&] { return std::as_bytes(std::span(frame)); };
  const bool is_jpeg = image_format(bytes()) == ImageFormat::kJpeg;
  if (is_jpeg && !has_tables(frame))
    if (std::string longer = with_tables(frame); !longer.empty()) frame = std::move(longer);
  if (const auto info = image_info(bytes()); !info) return info.error();
  const bool is_kept = is_jpeg && display.is_as_stored();
  if (is_kept && frame.ends_with(kEndMarker)) return frame;
  // Only the decoder can tell whether a JPEG without its end marker has all its pixels.
  TIDELINE_TRY(const Image image, decode_image(bytes(), PixelOrder::kRgb));
  if (is_kept) return frame.append(kEndMarker);
  return encode_shown(image.view(), display);
}

Result<std::string> jpeg_in_packet(const AVPacket& packet, const Display& display) {
  FrameCutter cutter(limits::kImageFileBytesMax);
  cutter.add({reinterpret_cast<const char*>(packet.data), static_cast<std::size_t>(packet.size)});
  cutter.end();
  Error error{ErrorCode::kCorrupt, "a packet holds no JPEG"};
  while (auto cut = cutter.next()) {
    if (cut->damage.empty()) return complete_jpeg(std::move(cut->frame), display);
    error.message = std::move(cut->damage);
  }
  return error;
}

}  // namespace tideline::camera
