#include "control/frigate/frame.h"

#include <array>
#include <cstring>

#include <fmt/format.h>

#include "core/tensor/convert.h"

namespace tideline::frigate {
namespace {

constexpr std::size_t kChannels = 3;
constexpr std::array kLayouts{Layout{0, 1, 2, 3}, Layout{0, 2, 3, 1}, Layout{2, 0, 1, 3}, Layout{3, 0, 1, 2}};

std::size_t pixel_count(const Frame& frame) { return std::size_t{frame.size.width} * frame.size.height; }

template <typename Value>
Value value_at(const Frame& frame, std::size_t index) {
  Value value;
  std::memcpy(&value, frame.bytes.data() + index * sizeof(Value), sizeof(Value));
  return value;
}

// Every value through `convert`, planar or interleaved.
template <typename From, typename Convert>
Buffer rearranged(const Frame& frame, bool is_planar, Convert convert) {
  using To = decltype(convert(From{}));
  const std::size_t pixels = pixel_count(frame);
  Buffer out(pixels * kChannels * sizeof(To));
  To* const values = reinterpret_cast<To*>(out.data());
  const auto index = [pixels](bool planar, std::size_t pixel, std::size_t channel) {
    return planar ? channel * pixels + pixel : pixel * kChannels + channel;
  };
  for (std::size_t pixel = 0; pixel < pixels; ++pixel)
    for (std::size_t channel = 0; channel < kChannels; ++channel)
      values[index(is_planar, pixel, channel)] = convert(value_at<From>(frame, index(frame.is_planar, pixel, channel)));
  return out;
}

Buffer in_layout(const Frame& frame, bool is_planar) {
  if (is_planar == frame.is_planar) return Buffer::copy_of(frame.bytes);
  const auto same = [](auto value) { return value; };
  return frame.dtype == DType::kUint8 ? rearranged<std::uint8_t>(frame, is_planar, same)
                                      : rearranged<float>(frame, is_planar, same);
}

}  // namespace

std::vector<std::int64_t> Layout::shape(FrameSize size) const {
  std::vector<std::int64_t> dims(4, 1);
  dims[height] = size.height;
  dims[width] = size.width;
  dims[channels] = kChannels;
  return dims;
}

std::optional<Layout> layout_of(std::span<const std::int64_t> shape) {
  if (shape.size() != 4) return std::nullopt;
  for (const Layout& layout : kLayouts)
    if (shape[layout.channels] == std::int64_t{kChannels} && (shape[layout.batch] == 1 || shape[layout.batch] == kUnknownDim))
      return layout;
  return std::nullopt;
}

Result<Frame> make_frame(const TensorSpec& spec, std::span<const std::byte> bytes) {
  const auto layout = layout_of(spec.shape);
  const auto is_side = [&](std::size_t axis) { return spec.shape[axis] >= 1 && spec.shape[axis] <= kFrameSideMax; };
  if (!layout || !is_side(layout->width) || !is_side(layout->height))
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("expected one image of 3 channels and at most {0} x {0} pixels, found {1}", kFrameSideMax, describe(spec))};
  TIDELINE_TRY(const Bytes expected, byte_size(spec.dtype, spec.shape));
  if (expected != bytes.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} has {} bytes, but the request has {}", describe(spec), expected, bytes.size())};
  return Frame{
      .size = {static_cast<std::uint32_t>(spec.shape[layout->width]), static_cast<std::uint32_t>(spec.shape[layout->height])},
      .is_planar = layout->is_planar(),
      .dtype = spec.dtype,
      .bytes = bytes};
}

Result<Tensor> to_tensor(const Frame& frame, const Layout& layout, DType dtype) {
  if ((frame.dtype == DType::kUint8) != (dtype == DType::kUint8))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the model takes {}, but the request has {}: set Frigate's input_dtype to {}", to_string(dtype),
                             to_string(frame.dtype), dtype == DType::kUint8 ? "int" : "float or float_denorm")};
  TensorSpec spec{"", frame.dtype, layout.shape(frame.size)};
  Buffer data = in_layout(frame, layout.is_planar());
  Tensor tensor{std::move(spec), std::move(data)};
  if (dtype == frame.dtype) return tensor;
  return convert_tensor(std::move(tensor), dtype);
}

Image to_image(const Frame& frame) {
  Image image{.width = frame.size.width, .height = frame.size.height, .channels = kChannels, .pixels = {}};
  if (frame.dtype == DType::kUint8) {
    image.pixels = in_layout(frame, false);
    return image;
  }
  float scale = 255;
  for (std::size_t i = 0; i < pixel_count(frame) * kChannels && scale > 1; ++i)
    if (value_at<float>(frame, i) > 1) scale = 1;
  image.pixels = rearranged<float>(frame, false, [scale](float value) {
    const float rounded = value * scale + 0.5F;
    // NaN becomes 0.
    return static_cast<std::uint8_t>(rounded >= 255 ? 255 : rounded > 0 ? rounded : 0);
  });
  return image;
}

}  // namespace tideline::frigate
