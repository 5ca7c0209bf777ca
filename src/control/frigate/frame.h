// Frame: the image tensor of a detection request, and its conversion to what a model takes. Pure; safe on any input.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "core/image/image.h"
#include "core/tensor/tensor.h"

namespace tideline::frigate {

// Frigate's models take 300 to 1280 pixels. This bounds a request at 50 MB.
inline constexpr std::uint32_t kFrameSideMax = 2048;
inline constexpr Bytes kFrameBytesMax = Bytes{kFrameSideMax} * kFrameSideMax * 3 * sizeof(float);

struct FrameSize {
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  bool operator==(const FrameSize&) const = default;
};

// Frigate's `input_tensor`: the positions of the axes in a shape.
struct Layout {
  std::size_t batch = 0;
  std::size_t height = 1;
  std::size_t width = 2;
  std::size_t channels = 3;

  // With a batch of one, all other layouts have the same bytes.
  bool is_planar() const { return channels < height; }
  std::vector<std::int64_t> shape(FrameSize size) const;
};
// Which of nhwc, nchw, hwnc and hwcn describes one image of three channels. Other dimensions may be kUnknownDim.
std::optional<Layout> layout_of(std::span<const std::int64_t> shape);

struct Frame {
  FrameSize size;
  bool is_planar = false;
  DType dtype = DType::kUint8;       // or kFloat32
  std::span<const std::byte> bytes;  // not owned, and not aligned
};

// kInvalidArgument unless the spec is that of an image within the limits, and `bytes` has its size.
Result<Frame> make_frame(const TensorSpec& spec, std::span<const std::byte> bytes);

// The same values in the layout and float type of a model's input. kInvalidArgument, naming Frigate's setting, when one is uint8
// and the other is not: the range that the model expects is unknown.
Result<Tensor> to_tensor(const Frame& frame, const Layout& layout, DType dtype);

// The 8-bit pixels that Frigate started from. The header does not say whether floats go up to 1 or to 255, so the values decide.
Image to_image(const Frame& frame);

}  // namespace tideline::frigate
