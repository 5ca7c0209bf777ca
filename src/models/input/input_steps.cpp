#include "models/input/input_steps.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/platform/memory_claim.h"
#include "core/tensor/half.h"
#include "models/input/picture_batch.h"

namespace tideline {

namespace {

PixelOrder pixel_order(ChannelOrder channels) {
  switch (channels) {
    case ChannelOrder::kRgb: return PixelOrder::kRgb;
    case ChannelOrder::kBgr: return PixelOrder::kBgr;
    case ChannelOrder::kGrey: return PixelOrder::kGrey;
  }
  return PixelOrder::kRgb;
}

Error unexpected(InputStep step, std::string_view expected, const TensorSpec& found) {
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the step '{}' expects {}, found {}", to_string(step), expected, describe(found))};
}

Status check_bytes(InputStep step, const TensorView& in) {
  TIDELINE_TRY(const Bytes bytes, byte_size(in.spec->dtype, in.spec->shape));
  if (bytes != in.bytes.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the step '{}' got {} bytes for {}", to_string(step), in.bytes.size(), describe(*in.spec))};
  return {};
}

Status check_flat(InputStep step, std::string_view expected, const TensorView& in) {
  if (in.spec->dtype != DType::kUint8 || in.spec->shape.size() != 1) return unexpected(step, expected, *in.spec);
  return check_bytes(step, in);
}

// uint8[height,width,channels] as an image, with nothing empty.
Result<ImageView> pixels_of(InputStep step, const InputSection& section, const TensorView& in) {
  const std::vector<std::int64_t>& shape = in.spec->shape;
  const std::uint32_t channels = section.channel_count();
  constexpr std::int64_t kSideMax = 0x7fffffff;
  if (in.spec->dtype != DType::kUint8 || shape.size() != 3 || shape[0] <= 0 || shape[1] <= 0 || shape[0] > kSideMax ||
      shape[1] > kSideMax || shape[2] != channels)
    return unexpected(step, fmt::format("uint8[height,width,{}]", channels), *in.spec);
  TIDELINE_CHECK_OK(check_bytes(step, in));
  return ImageView{static_cast<std::uint32_t>(shape[1]), static_cast<std::uint32_t>(shape[0]), channels,
                   reinterpret_cast<const std::uint8_t*>(in.bytes.data())};
}

Tensor tensor_of(Image image) {
  Tensor tensor;
  tensor.spec = {"", DType::kUint8, {image.height, image.width, image.channels}};
  tensor.data = std::move(image.pixels);
  return tensor;
}

// By how much the decoder may shrink the image, so that the resize step still has no side to enlarge.
Result<std::uint32_t> reduction_max(const InputSection& section, std::span<const std::byte> file, int orientation) {
  if (section.decode == DecodeMode::kFull) return 1U;
  TIDELINE_TRY(ImageInfo info, image_info(file));
  if (orientation >= 5) std::swap(info.width, info.height);
  const PictureFrame frame = picture_frame(section, info.width, info.height);
  constexpr double kRoundingError = 1e-9;
  return static_cast<std::uint32_t>(1 / std::max(frame.scale_x, frame.scale_y) + kRoundingError);
}

Result<Tensor> decode(const InputSection& section, const TensorView& in) {
  TIDELINE_CHECK_OK(check_flat(InputStep::kDecode, "the bytes of an image file, uint8[n]", in));
  const ImageFormat format = image_format(in.bytes);
  const bool is_accepted = section.encoding == ImageEncoding::kAny || format == ImageFormat::kUnknown ||
                           (section.encoding == ImageEncoding::kJpeg) == (format == ImageFormat::kJpeg);
  if (!is_accepted)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the model's input section expects {}, the file is {}; set 'encoding: image' to take both",
                             to_string(section.encoding == ImageEncoding::kJpeg ? ImageFormat::kJpeg : ImageFormat::kPng),
                             to_string(format))};
  const int orientation = applied_orientation(section, in.bytes);
  TIDELINE_TRY(const std::uint32_t reduction, reduction_max(section, in.bytes, orientation));
  TIDELINE_TRY(Image image, decode_image(in.bytes, pixel_order(section.channels), reduction));
  if (orientation == 1) return tensor_of(std::move(image));
  // The decoded image is resident by now, so only the copy needs a claim.
  auto claim = claim_memory(image.pixels.size());
  if (!claim) return with_context(std::move(claim).error(), "rotating the image");
  return tensor_of(orient_image(std::move(image), orientation));
}

// Where letterbox puts the picture.
struct Inner {
  InputSection::Size size;
  std::uint32_t left = 0;
  std::uint32_t top = 0;
};
Inner inner_of(const InputSection& section, InputSection::Size size, std::uint32_t width, std::uint32_t height) {
  const double scale = std::min(static_cast<double>(size.width) / width, static_cast<double>(size.height) / height);
  const auto side = [&](std::uint32_t old, std::uint32_t max) {
    return std::clamp(static_cast<std::uint32_t>(std::lround(old * scale)), 1u, max);
  };
  Inner inner{.size = {side(width, size.width), side(height, size.height)}};
  if (section.align == Align::kStart) return inner;
  inner.left = (size.width - inner.size.width) / 2;
  inner.top = (size.height - inner.size.height) / 2;
  return inner;
}

// The whole picture in its own proportions, and padding around it or behind it.
Result<Tensor> letterbox(const InputSection& section, InputSection::Size size, const ImageView& image) {
  const Inner place = inner_of(section, size, image.width, image.height);
  const ResizeWindow whole = resize_window(image, place.size.width, place.size.height, Fit::kStretch);
  TIDELINE_TRY(Image inner, resize_image(image, place.size.width, place.size.height, whole, section.filter));
  if (place.size == size) return tensor_of(std::move(inner));
  const std::size_t channels = image.channels;
  std::vector<std::uint8_t> padding(size.width * channels);
  for (std::size_t x = 0; x < size.width; ++x) std::copy_n(section.pad.begin(), channels, &padding[x * channels]);
  const std::size_t left_bytes = place.left * channels;
  const std::size_t inner_bytes = inner.width * channels;
  Image made{size.width, size.height, image.channels, Buffer(padding.size() * size.height)};
  auto* to = reinterpret_cast<std::uint8_t*>(made.pixels.data());
  for (std::size_t y = 0; y < size.height; ++y) {
    if (y < place.top || y >= place.top + inner.height) {
      to = std::copy(padding.begin(), padding.end(), to);
      continue;
    }
    to = std::copy_n(padding.begin(), left_bytes, to);
    to = std::copy_n(inner.view().pixels + (y - place.top) * inner_bytes, inner_bytes, to);
    to = std::copy_n(padding.begin(), padding.size() - left_bytes - inner_bytes, to);
  }
  return tensor_of(std::move(made));
}

// Of a section with `crop`, in the whole pixels of torchvision's Resize and CenterCrop, and of transformers' processors. A shift
// of one pixel already changes the best class of some photographs.
ResizeWindow crop_window(const InputSection& section, double share, std::uint32_t width, std::uint32_t height) {
  // A share such as 224 / 232 gives its 232 back.
  constexpr double kRoundingError = 1e-6;
  double across = std::floor(section.width / share + kRoundingError), down = std::floor(section.height / share + kRoundingError);
  if (section.resize == ResizeMode::kCrop) {
    if (across * height >= down * width)
      down = std::floor(across * height / width);
    else
      across = std::floor(down * width / height);
  }
  const auto margin = [&](double excess) {
    const double half = std::floor(excess / 2);
    return section.crop_rounding == CropRounding::kEven && std::fmod(excess, 4) == 3 ? half + 1 : half;
  };
  const double step_x = width / across, step_y = height / down;
  return {margin(across - section.width) * step_x, margin(down - section.height) * step_y, step_x, step_y};
}

Result<Tensor> resize(const InputSection& section, const TensorView& in) {
  TIDELINE_TRY(const ImageView image, pixels_of(InputStep::kResize, section, in));
  const InputSection::Size size = section.size_for(image.width, image.height);
  if (section.resize == ResizeMode::kLetterbox) return letterbox(section, size, image);
  const Fit fit = section.resize == ResizeMode::kCrop ? Fit::kCrop : Fit::kStretch;
  const ResizeWindow window = section.crop ? crop_window(section, *section.crop, image.width, image.height)
                                           : resize_window(image, size.width, size.height, fit);
  TIDELINE_TRY(Image resized, resize_image(image, size.width, size.height, window, section.filter));
  return tensor_of(std::move(resized));
}

// Every pixel's value through a table of its channel, in the model's layout.
template <typename T>
void spread(const InputSection& section, const ImageView& image, const std::array<std::array<T, 256>, 3>& value_of, Buffer& out) {
  T* __restrict const values = reinterpret_cast<T*>(out.data());
  const std::uint8_t* __restrict const from = image.pixels;
  const std::size_t pixels = std::size_t{image.width} * image.height;
  if (image.channels == 1) {
    for (std::size_t i = 0; i < pixels; ++i) values[i] = value_of[0][from[i]];
    return;
  }
  // One pass over the pixels for all three channels.
  const bool is_planar = section.layout == ImageLayout::kNchw;
  const std::size_t pixel_step = is_planar ? 1 : 3;
  const std::size_t channel_step = is_planar ? pixels : 1;
  for (std::size_t i = 0; i < pixels; ++i)
    for (std::size_t c = 0; c < 3; ++c) values[i * pixel_step + c * channel_step] = value_of[c][from[3 * i + c]];
}

Result<Tensor> normalize(const InputSection& section, const TensorView& in) {
  TIDELINE_TRY(const ImageView image, pixels_of(InputStep::kNormalize, section, in));
  const auto may_be = [&](std::uint32_t side) { return side % section.follow->multiple == 0 && side <= section.follow->longest; };
  const bool is_line = section.follow && section.follow->is_line();
  if (is_line && (image.height != section.follow->shortest || image.width > section.follow->longest))
    return unexpected(InputStep::kNormalize,
                      fmt::format("a height of {} and a width of up to {}", section.follow->shortest, section.follow->longest),
                      *in.spec);
  if (section.follow && !is_line && (!may_be(image.width) || !may_be(image.height)))
    return unexpected(
        InputStep::kNormalize,
        fmt::format("pixels with sides that are multiples of {} up to {}", section.follow->multiple, section.follow->longest),
        *in.spec);
  if (!section.follow && (image.width != section.width || image.height != section.height))
    return unexpected(InputStep::kNormalize, fmt::format("uint8[{},{},{}]", section.height, section.width, image.channels),
                      *in.spec);
  Tensor out;
  out.spec = {section.tensor, section.dtype, {1, image.channels, image.height, image.width}};
  if (section.layout == ImageLayout::kNhwc) out.spec.shape = {1, image.height, image.width, image.channels};
  TIDELINE_TRY(const Bytes bytes, byte_size(out.spec.dtype, out.spec.shape));
  const bool is_unchanged = section.dtype == DType::kUint8 && (section.layout == ImageLayout::kNhwc || image.channels == 1);
  out.data = is_unchanged ? Buffer::copy_of(in.bytes) : Buffer(bytes);
  if (is_unchanged) return out;
  const auto table = [&]<typename T>(T, const auto& of) {
    std::array<std::array<T, 256>, 3> value_of{};
    for (std::size_t c = 0; c < image.channels; ++c)
      for (int v = 0; v < 256; ++v) value_of[c][static_cast<std::size_t>(v)] = of(c, v);
    spread(section, image, value_of, out.data);
  };
  const auto normal = [&](std::size_t c, int v) { return (static_cast<float>(v) / 255.0f - section.mean[c]) / section.std[c]; };
  switch (section.dtype) {
    case DType::kUint8: table(std::uint8_t{}, [](std::size_t, int v) { return static_cast<std::uint8_t>(v); }); break;
    case DType::kFloat16: table(std::uint16_t{}, [&](std::size_t c, int v) { return float16_from_float(normal(c, v)); }); break;
    default: table(float{}, normal);
  }
  return out;
}

// Zeros behind a line of text, as recognisers are trained: after normalisation, where no pixel value need give exactly 0.
Tensor pad_line(const InputSection& section, Tensor line) {
  const std::size_t axis = section.layout == ImageLayout::kNchw ? 3 : 2;
  const auto width = static_cast<std::size_t>(line.spec.shape[axis]);
  if (!section.follow || width >= section.follow->min_width) return line;
  const auto rows = static_cast<std::size_t>(line.spec.shape[1] * (axis == 3 ? line.spec.shape[2] : 1));
  const std::size_t row_bytes = line.data.size() / rows;
  const std::size_t padded_bytes = row_bytes / width * section.follow->min_width;
  Buffer padded(rows * padded_bytes);
  std::memset(padded.data(), 0, padded.size());
  for (std::size_t row = 0; row < rows; ++row)
    std::memcpy(padded.data() + row * padded_bytes, line.data.data() + row * row_bytes, row_bytes);
  line.spec.shape[axis] = section.follow->min_width;
  line.data = std::move(padded);
  return line;
}

// Each picture of a batch by itself.
class BatchStep {
 public:
  explicit BatchStep(const InputSection& section) : one_(section), batch_(section.batch) { one_.batch = 1; }

  // As many pixels at once as one picture may have: each alone is checked by its decoder.
  Result<Tensor> decode(const TensorView& in) const {
    TIDELINE_CHECK_OK(check_flat(InputStep::kDecode, "the files of a batch, uint8[n]", in));
    TIDELINE_TRY(const std::vector<PackedPicture> files, unpack_pictures(in.bytes, batch_));
    std::uint64_t pixels = 0;
    for (const PackedPicture& file : files) {
      TIDELINE_TRY(const ImageInfo info, image_info(file.bytes));
      pixels += std::uint64_t{info.width} * info.height;
    }
    if (pixels > limits::kImagePixelsMax)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("the images of a batch have {} pixels together, above the limit of {}", pixels, limits::kImagePixelsMax)};
    std::vector<Tensor> decoded;
    std::vector<PackedPicture> packed;
    for (const PackedPicture& file : files) {
      const TensorSpec spec{"", DType::kUint8, {static_cast<std::int64_t>(file.bytes.size())}};
      TIDELINE_TRY(Tensor picture, run_input_step(InputStep::kDecode, one_, {&spec, file.bytes}));
      decoded.push_back(std::move(picture));
      const std::vector<std::int64_t>& shape = decoded.back().spec.shape;
      packed.push_back({static_cast<std::uint32_t>(shape[0]), static_cast<std::uint32_t>(shape[1]), decoded.back().data.span()});
    }
    Buffer data = pack_pictures(packed);
    const auto bytes = static_cast<std::int64_t>(data.size());
    return Tensor{{"", DType::kUint8, {bytes}}, std::move(data)};
  }

  Result<Tensor> resize(const TensorView& in) const {
    TIDELINE_CHECK_OK(check_flat(InputStep::kResize, "the pixels of a batch, uint8[n]", in));
    TIDELINE_TRY(const std::vector<PackedPicture> pictures, unpack_pictures(in.bytes, batch_));
    return join(InputStep::kResize, [&](std::size_t i) {
      return std::pair(TensorSpec{"", DType::kUint8, {pictures[i].height, pictures[i].width, one_.channel_count()}},
                       pictures[i].bytes);
    });
  }

  Result<Tensor> normalize(const TensorView& in) const {
    const std::vector<std::int64_t>& shape = in.spec->shape;
    if (in.spec->dtype != DType::kUint8 || shape.size() != 4 || shape[0] != batch_)
      return unexpected(InputStep::kNormalize, fmt::format("uint8[{},height,width,channels]", batch_), *in.spec);
    TIDELINE_CHECK_OK(check_bytes(InputStep::kNormalize, in));
    const std::size_t bytes = in.bytes.size() / batch_;
    return join(InputStep::kNormalize, [&](std::size_t i) {
      return std::pair(TensorSpec{"", DType::kUint8, {shape[1], shape[2], shape[3]}}, in.bytes.subspan(i * bytes, bytes));
    });
  }

 private:
  // What the step makes of each, one behind the other: the batch is the first dimension.
  template <typename Part>
  Result<Tensor> join(InputStep step, const Part& part) const {
    Tensor all;
    for (std::size_t i = 0; i < batch_; ++i) {
      const auto [spec, bytes] = part(i);
      TIDELINE_TRY(const Tensor made, run_input_step(step, one_, {&spec, bytes}));
      if (i == 0) {
        all.spec = made.spec;
        if (step == InputStep::kNormalize) all.spec.shape.erase(all.spec.shape.begin());
        all.spec.shape.insert(all.spec.shape.begin(), batch_);
        all.data = Buffer(made.data.size() * batch_);
      }
      std::memcpy(all.data.data() + i * made.data.size(), made.data.data(), made.data.size());
    }
    return all;
  }

  InputSection one_;
  const std::uint32_t batch_;
};

}  // namespace

int applied_orientation(const InputSection& section, std::span<const std::byte> file) {
  return section.orientation == Orientation::kAsStored ? 1 : exif_orientation(file);
}

PictureFrame picture_frame(const InputSection& section, std::uint32_t width, std::uint32_t height) {
  if (section.crop) {
    const ResizeWindow window = crop_window(section, *section.crop, width, height);
    return {1 / window.step_x, 1 / window.step_y, -window.left / window.step_x, -window.top / window.step_y};
  }
  const InputSection::Size size = section.size_for(width, height);
  if (section.resize == ResizeMode::kLetterbox) {
    const Inner inner = inner_of(section, size, width, height);
    return {1.0 * inner.size.width / width, 1.0 * inner.size.height / height, 1.0 * inner.left, 1.0 * inner.top};
  }
  PictureFrame frame{.scale_x = 1.0 * size.width / width, .scale_y = 1.0 * size.height / height};
  if (section.resize == ResizeMode::kStretch) return frame;
  // The rectangle that is kept lies around the centre.
  frame.scale_x = frame.scale_y = std::max(frame.scale_x, frame.scale_y);
  frame.offset_x = (size.width - width * frame.scale_x) / 2;
  frame.offset_y = (size.height - height * frame.scale_y) / 2;
  return frame;
}

Result<Tensor> run_input_step(InputStep step, const InputSection& section, const TensorView& in) {
  if (section.batch > 1) {
    const BatchStep batch(section);
    switch (step) {
      case InputStep::kDecode: return batch.decode(in);
      case InputStep::kResize: return batch.resize(in);
      case InputStep::kNormalize: return batch.normalize(in);
      default: break;
    }
  }
  switch (step) {
    case InputStep::kDecode: return decode(section, in);
    case InputStep::kResize: return resize(section, in);
    case InputStep::kNormalize: {
      TIDELINE_TRY(Tensor normalized, normalize(section, in));
      return pad_line(section, std::move(normalized));
    }
    default: break;
  }
  return Error{ErrorCode::kInvalidArgument, fmt::format("there is no input step {}", static_cast<int>(step))};
}

}  // namespace tideline
