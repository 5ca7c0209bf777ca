#include "display.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <span>
#include <utility>

namespace tideline::camera {
namespace {

// Real formats lie between 1:2 and 3:1. Anything beyond this is a wrong header.
constexpr double kPixelAspectMax = 8;

// A display matrix (ISO/IEC 14496-12, 8.3.2) shows the stored point (p, q) at (a p + c q, b p + d q).
int matrix_orientation(const std::uint8_t* data, std::size_t size) {
  std::array<std::int32_t, 9> matrix{};
  if (data == nullptr || size < sizeof matrix) return 1;
  std::memcpy(matrix.data(), data, sizeof matrix);
  const double a = matrix[0], b = matrix[1], c = matrix[3], d = matrix[4];
  if (std::abs(a) >= std::abs(b)) {
    if (a < 0) return d < 0 ? 3 : 2;
    return d < 0 ? 4 : 1;
  }
  if (b < 0) return c < 0 ? 7 : 8;
  return c < 0 ? 6 : 5;
}

int stream_orientation(const AVStream& stream) {
#if LIBAVCODEC_VERSION_INT >= AV_VERSION_INT(60, 31, 100)
  const AVPacketSideData* matrix =
      av_packet_side_data_get(stream.codecpar->coded_side_data, stream.codecpar->nb_coded_side_data, AV_PKT_DATA_DISPLAYMATRIX);
  return matrix == nullptr ? 1 : matrix_orientation(matrix->data, matrix->size);
#else
  std::size_t size = 0;
  const std::uint8_t* matrix = av_stream_get_side_data(&stream, AV_PKT_DATA_DISPLAYMATRIX, &size);
  return matrix_orientation(matrix, size);
#endif
}

std::uint32_t square_width(std::uint32_t stored, const Display& display) {
  return static_cast<std::uint32_t>(std::max(1L, std::lround(stored * display.pixel_aspect)));
}

}  // namespace

DisplayReader::DisplayReader(AVFormatContext& context, AVStream& stream)
    : context_(&context), stream_(&stream), orientation_(stream_orientation(stream)) {}

Display DisplayReader::read(AVFrame* frame) {
  if (const AVFrameSideData* matrix = frame == nullptr ? nullptr : av_frame_get_side_data(frame, AV_FRAME_DATA_DISPLAYMATRIX))
    orientation_ = matrix_orientation(matrix->data, matrix->size);
  const double aspect = av_q2d(av_guess_sample_aspect_ratio(context_, stream_, frame));
  return {orientation_, aspect >= 1 / kPixelAspectMax && aspect <= kPixelAspectMax ? aspect : 1};
}

InputSection::Size shown_size(InputSection::Size stored, const Display& display) {
  InputSection::Size size{square_width(stored.width, display), stored.height};
  if (display.swaps_sides()) std::swap(size.width, size.height);
  return size;
}

Result<Image> shown(const ImageView& stored, const Display& display) {
  const std::uint32_t width = square_width(stored.width, display);
  if (width == stored.width) {
    const std::span pixels(stored.pixels, std::size_t{stored.width} * stored.height * stored.channels);
    return orient_image({stored.width, stored.height, stored.channels, Buffer::copy_of(std::as_bytes(pixels))},
                        display.orientation);
  }
  TIDELINE_TRY(Image stretched, resize_image(stored, width, stored.height, Fit::kStretch));
  return orient_image(std::move(stretched), display.orientation);
}

}  // namespace tideline::camera
