#include "picture.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <span>
#include <utility>

#include "core/base/limits.h"
#include "core/image/encode.h"
#include "core/image/image.h"
#include "core/image/jpeg_header.h"
#include "core/image/stored_png.h"
#include "runtime/camera/frame_cutter.h"
#include "runtime/camera/frame_scale.h"
#include "runtime/camera/picture_head.h"

namespace tideline::camera {
namespace {

// What libjpeg writes.
constexpr std::uint32_t kJpegSideMax = 65'500;
// Every transform block that a video encoder updates has several rows.
constexpr int kFingerprintRowStep = 8;
// Converters write blocks of pixels, and leave out the last block of a row that has no room for all of it.
constexpr std::size_t kBlockPixels = 64;

std::size_t padded(std::size_t width) { return (width + kBlockPixels - 1) / kBlockPixels * kBlockPixels; }

Error unwritable() { return {ErrorCode::kUnsupported, "a frame of this size or pixel format cannot be converted"}; }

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
  TIDELINE_TRY(const auto file, encode_jpeg(display.is_as_stored() ? stored : changed.view(), kFrameQuality));
  return std::string(reinterpret_cast<const char*>(file.data()), file.size());
}

Result<InputSection::Size> stored_size(const AVFrame& frame) {
  if (frame.width <= 0 || frame.height <= 0) return unwritable();
  const InputSection::Size size{static_cast<std::uint32_t>(frame.width), static_cast<std::uint32_t>(frame.height)};
  if (std::uint64_t{size.width} * size.height > limits::kImagePixelsMax) return unwritable();
  return size;
}

// `size`: as it is shown.
Result<std::string> write_scaled(Converter& converter, const AVFrame& frame, InputSection::Size size, ResizeFilter filter,
                                 const Display& display) {
  if (std::uint64_t{size.width} * size.height > kScaledPixelsMax) return unwritable();
  if (display.swaps_sides()) std::swap(size.width, size.height);
  TIDELINE_TRY(const ImageView pixels, converter.convert(frame, size, filter));
  if (display.orientation == 1) return encode_stored_png(pixels);
  TIDELINE_TRY(const Image turned, shown(pixels, {.orientation = display.orientation}));
  return encode_stored_png(turned.view());
}

}  // namespace

Result<ImageView> Converter::convert(const AVFrame& frame, InputSection::Size size, ResizeFilter filter) {
  const auto width = static_cast<int>(size.width), height = static_cast<int>(size.height);
  const auto format = static_cast<AVPixelFormat>(frame.format);
  // Cameras that do not say it: HD is BT.709, smaller is BT.601.
  const int guessed = frame.height >= 720 ? SWS_CS_ITU709 : SWS_CS_ITU601;
  const int colours = frame.colorspace == AVCOL_SPC_UNSPECIFIED ? guessed : static_cast<int>(frame.colorspace);
  const int range =
      frame.color_range == AVCOL_RANGE_JPEG || format == AV_PIX_FMT_YUVJ420P || format == AV_PIX_FMT_YUVJ422P ? 1 : 0;
  const bool is_scaled = width != frame.width || height != frame.height;
  const int algorithm = filter == ResizeFilter::kBicubic ? SWS_BICUBIC : SWS_BILINEAR;
  // B and C of the resize step's cubic spline. The other algorithms ignore them.
  static constexpr std::array kSpline{0.0, 0.5};
  const std::array setup{frame.width, frame.height, frame.format, colours, range, width, height, algorithm};
  if (std::exchange(setup_, setup) != setup || !context_) {
    // FFmpeg's filters widen as they shrink, like those of the resize step. Only its planar RGB output is vectorised at
    // full chroma resolution, and takes a fifth of the time.
    context_.reset(sws_getContext(frame.width, frame.height, format, width, height,
                                  is_scaled ? AV_PIX_FMT_GBRP : AV_PIX_FMT_RGB24,
                                  is_scaled ? algorithm | SWS_FULL_CHR_H_INT : SWS_POINT, nullptr, nullptr, kSpline.data()));
    if (!context_) return unwritable();
    sws_setColorspaceDetails(context_.get(), sws_getCoefficients(colours), range, sws_getCoefficients(SWS_CS_DEFAULT), 1, 0,
                             1 << 16, 1 << 16);
  }
  return is_scaled ? convert_planar(frame, size) : convert_packed(frame, size);
}

Result<ImageView> Converter::convert_planar(const AVFrame& frame, InputSection::Size size) {
  const std::size_t stride = padded(size.width), plane = stride * size.height;
  // The planes, and behind them the interleaved pixels.
  std::uint8_t* const green = reserve(6 * plane);
  std::uint8_t* const blue = green + plane;
  std::uint8_t* const red = blue + plane;
  std::uint8_t* const pixels = red + plane;
  const std::array<std::uint8_t*, 4> planes{green, blue, red};
  const auto step = static_cast<int>(stride);
  const std::array<int, 4> strides{step, step, step};
  if (sws_scale(context_.get(), frame.data, frame.linesize, 0, frame.height, planes.data(), strides.data()) !=
      static_cast<int>(size.height))
    return unwritable();
  std::uint8_t* next = pixels;
  for (std::size_t row = 0; row < plane; row += stride)
    for (std::size_t at = row; at < row + size.width; ++at) {
      *next++ = red[at];
      *next++ = green[at];
      *next++ = blue[at];
    }
  return ImageView{size.width, size.height, 3, pixels};
}

std::uint8_t* Converter::reserve(std::size_t bytes) {
  if (pixels_.size() != bytes) pixels_ = Buffer(bytes);
  return reinterpret_cast<std::uint8_t*>(pixels_.data());
}

Result<ImageView> Converter::convert_packed(const AVFrame& frame, InputSection::Size size) {
  const std::size_t rows = size.height;
  const std::size_t row = std::size_t{size.width} * 3;
  const std::size_t stride = padded(size.width) * 3;
  std::uint8_t* const pixels = reserve(stride * rows + 3 * kBlockPixels);
  // sws_scale() reads four planes, whatever the format.
  const std::array<std::uint8_t*, 4> planes{pixels};
  const std::array<int, 4> strides{static_cast<int>(stride)};
  if (sws_scale(context_.get(), frame.data, frame.linesize, 0, frame.height, planes.data(), strides.data()) != frame.height)
    return unwritable();
  if (stride != row)
    for (std::size_t y = 1; y < rows; ++y) std::memmove(pixels + y * row, pixels + y * stride, row);
  return ImageView{size.width, size.height, 3, pixels};
}

Result<std::string> PictureWriter::write(const AVFrame& frame, const Display& display) {
  TIDELINE_TRY(const InputSection::Size stored, stored_size(frame));
  TIDELINE_TRY(const ImageView pixels, whole_.convert(frame, stored));
  return encode_shown(pixels, display);
}

Result<Pictures> PictureWriter::write(const AVFrame& frame, const Display& display, const Outputs& outputs) {
  TIDELINE_TRY(const InputSection::Size stored, stored_size(frame));
  const InputSection::Size full = shown_size(stored, display);
  if (std::max(full.width, full.height) > kJpegSideMax || std::uint64_t{full.width} * full.height > limits::kImagePixelsMax)
    return unwritable();
  Pictures pictures{.jpeg = {}, .is_whole = outputs.whole};
  scaled_.resize(outputs.scales.size());
  for (std::size_t i = 0; i < scaled_.size(); ++i) {
    const InputSection& section = outputs.scales[i].section;
    if (auto png = write_scaled(scaled_[i], frame, scaled_size(section, full), section.filter, display))
      pictures.scaled.push_back({outputs.scales[i].text, std::make_shared<const std::string>(std::move(*png))});
    else
      pictures.is_whole = true;
  }
  if (pictures.is_whole) {
    TIDELINE_TRY(pictures.jpeg, write(frame, display));
  } else {
    pictures.jpeg = picture_head(full.width, full.height);
    whole_ = {};
  }
  return pictures;
}

std::string fingerprint(const AVFrame& frame) {
  const auto format = static_cast<AVPixelFormat>(frame.format);
  const AVPixFmtDescriptor* const layout = av_pix_fmt_desc_get(format);
  std::string hashes;
  for (int plane = 0; layout != nullptr && plane < av_pix_fmt_count_planes(format); ++plane) {
    const auto bytes = static_cast<std::size_t>(std::max(0, av_image_get_linesize(format, frame.width, plane)));
    const int rows = plane == 1 || plane == 2 ? frame.height >> layout->log2_chroma_h : frame.height;
    std::size_t hash = 0;
    for (int y = 0; y < rows; y += kFingerprintRowStep) {
      const auto* const row = reinterpret_cast<const char*>(frame.data[plane]) + std::ptrdiff_t{y} * frame.linesize[plane];
      hash = hash * 31 + std::hash<std::string_view>()({row, bytes});
    }
    hashes += std::to_string(hash) + ' ';
  }
  return hashes;
}

Result<std::string> complete_jpeg(std::string frame, const Display& display) {
  constexpr std::string_view kEndMarker = "\xff\xd9";
  const auto bytes = [&] { return std::as_bytes(std::span(frame)); };
  const bool is_jpeg = image_format(bytes()) == ImageFormat::kJpeg;
  if (const auto header = read_jpeg_header(frame); header && !header->has_huffman_tables)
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
