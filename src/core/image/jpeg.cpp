// JPEG by libjpeg-turbo.
#include <algorithm>
#include <array>
#include <memory>
#include <string>

#include <fmt/format.h>
#include <turbojpeg.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/formats.h"

namespace tideline::image {

namespace {

struct Destroy {
  void operator()(void* handle) const { tjDestroy(handle); }
};
using Decoder = std::unique_ptr<void, Destroy>;

const unsigned char* bytes_of(std::span<const std::byte> file) { return reinterpret_cast<const unsigned char*>(file.data()); }

Error corrupt(const Decoder& decoder) {
  const std::string reason = printable(tjGetErrorStr2(decoder.get()));
  // Such as 12 bits for each colour.
  if (reason.find("nsupported") != std::string::npos)
    return Error{ErrorCode::kUnsupported, fmt::format("unsupported JPEG variant ({}): save it again as a standard JPEG", reason)};
  return Error{ErrorCode::kCorrupt, fmt::format("damaged JPEG: {}", reason)};
}

// An upper bound on the number of passes over the picture. Inside compressed data 0xff is always followed by 0 or a restart
// marker, so only markers (and thumbnails inside metadata) are counted.
std::uint64_t scans_at_most(std::span<const std::byte> file) {
  std::uint64_t scans = 0;
  const std::string_view bytes(reinterpret_cast<const char*>(file.data()), file.size());
  constexpr std::string_view kStartOfScan = "\xff\xda";
  for (std::size_t at = bytes.find(kStartOfScan); at != std::string_view::npos; at = bytes.find(kStartOfScan, at + 2)) ++scans;
  return scans;
}

std::uint32_t reduction_of(const ImageInfo& info, std::uint32_t reduction_max) {
  for (const std::uint32_t divisor : {8U, 4U, 2U})
    if (divisor <= reduction_max && info.width % divisor == 0 && info.height % divisor == 0) return divisor;
  return 1;
}

// One pass over the pixels and nothing after it: what is missing at its end is seen by the decoder. A file of several passes may
// lack the last ones and still look whole.
bool has_one_pass(std::span<const std::byte> file) {
  const auto at = [&](std::size_t i) { return static_cast<unsigned>(file[i]); };
  bool is_sequential = false;
  std::size_t i = 2;
  for (; i + 4 <= file.size() && at(i) == 0xff && at(i + 1) != 0xda; i += 2 + (at(i + 2) << 8 | at(i + 3)))
    is_sequential = is_sequential || at(i + 1) == 0xc0 || at(i + 1) == 0xc1;
  for (i += 2; i + 1 < file.size(); ++i) {
    const bool is_marker = at(i) == 0xff && at(i + 1) != 0 && at(i + 1) != 0xff && (at(i + 1) < 0xd0 || at(i + 1) > 0xd7);
    if (is_marker) return false;
  }
  return is_sequential;
}

// The file with the end marker that cameras forget or cut off; empty when more than that could be missing.
std::string completed(std::span<const std::byte> file) {
  if (file.size() < 4 || !has_one_pass(file)) return {};
  std::string bytes(reinterpret_cast<const char*>(file.data()), file.size());
  if (bytes.back() == '\xff') bytes.pop_back();
  return bytes + "\xff\xd9";
}

struct Header {
  ImageInfo info;
  bool is_cmyk = false;
};

Result<Header> read_header(const Decoder& decoder, std::span<const std::byte> file) {
  if (!decoder) return Error{ErrorCode::kInternal, "the JPEG decoder cannot be created"};
  int width = 0;
  int height = 0;
  int subsampling = -1;
  int colours = -1;
  // The call also fails when the subsampling has no name in this library. The decoder reads such files, and the size is there
  // then.
  const int status = tjDecompressHeader3(decoder.get(), bytes_of(file), file.size(), &width, &height, &subsampling, &colours);
  if (status != 0 && (width <= 0 || height <= 0)) return corrupt(decoder);
  if (width <= 0 || height <= 0) return Error{ErrorCode::kCorrupt, "damaged JPEG: no size"};
  return Header{{ImageFormat::kJpeg, static_cast<std::uint32_t>(width), static_cast<std::uint32_t>(height)},
                colours == TJCS_CMYK || colours == TJCS_YCCK};
}

// Printers' colours as Adobe's programs store them, inverted, which is the only form that is in use.
void rgb_from_cmyk(std::span<const std::byte> cmyk, PixelOrder order, std::uint8_t* to) {
  for (std::size_t i = 0; i + 4 <= cmyk.size(); i += 4) {
    std::array<unsigned, 3> rgb{};
    for (std::size_t c = 0; c < rgb.size(); ++c)
      rgb[c] = (std::to_integer<unsigned>(cmyk[i + c]) * std::to_integer<unsigned>(cmyk[i + 3]) + 127) / 255;
    if (order == PixelOrder::kBgr) std::swap(rgb[0], rgb[2]);
    if (order == PixelOrder::kGrey)
      *to++ = static_cast<std::uint8_t>((299 * rgb[0] + 587 * rgb[1] + 114 * rgb[2] + 500) / 1000);
    else
      to = std::copy(rgb.begin(), rgb.end(), to);
  }
}

int pixel_format(PixelOrder order) {
  switch (order) {
    case PixelOrder::kRgb: return TJPF_RGB;
    case PixelOrder::kBgr: return TJPF_BGR;
    case PixelOrder::kGrey: return TJPF_GRAY;
  }
  return TJPF_RGB;
}

}  // namespace

Result<ImageInfo> jpeg_info(std::span<const std::byte> file) {
  const Decoder decoder(tjInitDecompress());
  TIDELINE_TRY(const Header header, read_header(decoder, file));
  return header.info;
}

Bytes jpeg_decoding_bytes(std::span<const std::byte> file, const ImageInfo& info, PixelOrder order, std::uint32_t reduction_max) {
  constexpr unsigned kStartOfScan = 0xda, kFrameFirst = 0xc0, kFrameLast = 0xcf;
  constexpr std::array kNoFrames{0xc4U, 0xc8U, 0xccU};
  const auto at = [&](std::size_t i) { return i < file.size() ? static_cast<unsigned>(file[i]) : 0; };
  // The samples of all components in the area of `widest` x `tallest` pixels.
  unsigned components = 3, samples = 3, widest = 1, tallest = 1;
  std::size_t i = 2;
  for (; at(i) == 0xff && at(i + 1) != kStartOfScan; i += 2 + (at(i + 2) << 8 | at(i + 3))) {
    if (at(i + 1) < kFrameFirst || at(i + 1) > kFrameLast || std::ranges::count(kNoFrames, at(i + 1)) > 0) continue;
    components = at(i + 9);
    samples = 0;
    for (std::size_t c = 0; c < components; ++c) {
      const unsigned across = at(i + 11 + 3 * c) >> 4, down = at(i + 11 + 3 * c) & 0xf;
      samples += across * down;
      widest = std::max(widest, across);
      tallest = std::max(tallest, down);
    }
  }
  const Bytes pixels = Bytes{info.width} * info.height;
  const std::uint32_t reduction = reduction_of(info, reduction_max);
  const unsigned pixel_bytes = (order == PixelOrder::kGrey ? 1U : 3U) + (components == 4 ? 4U : 0U);
  // With several scans the decoder keeps all coefficients, of two bytes each, whatever the reduction.
  const bool has_one_scan = at(i) == 0xff && scans_at_most(file.subspan(i)) <= 1;
  return pixels / reduction / reduction * pixel_bytes + (has_one_scan ? 0 : 2 * pixels * samples / widest / tallest);
}

Result<Image> decode_jpeg(std::span<const std::byte> file, const ImageInfo& info, PixelOrder order, std::uint32_t reduction_max) {
  const std::uint64_t pixels = std::uint64_t{info.width} * info.height;
  if (scans_at_most(file) > limits::kImageScanPixelsMax / pixels)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the JPEG has too many scans for its {}x{} pixels", info.width, info.height)};
  const Decoder decoder(tjInitDecompress());
  TIDELINE_TRY(const Header header, read_header(decoder, file));
  const std::uint32_t reduction = reduction_of(info, reduction_max);
  Image image{info.width / reduction, info.height / reduction, order == PixelOrder::kGrey ? 1u : 3u, {}};
  const std::size_t decoded_pixels = std::size_t{image.width} * image.height;
  image.pixels = Buffer(decoded_pixels * image.channels);
  Buffer cmyk(header.is_cmyk ? 4 * decoded_pixels : 0);
  std::byte* const out = header.is_cmyk ? cmyk.data() : image.pixels.data();
  const int format = header.is_cmyk ? static_cast<int>(TJPF_CMYK) : pixel_format(order);
  const auto decode = [&](std::span<const std::byte> bytes) {
    return tjDecompress2(decoder.get(), bytes_of(bytes), bytes.size(), reinterpret_cast<unsigned char*>(out),
                         static_cast<int>(image.width), 0, static_cast<int>(image.height), format,
                         TJFLAG_ACCURATEDCT | TJFLAG_LIMITSCANS);
  };
  const auto warning_is = [&](std::string_view text) {
    return tjGetErrorCode(decoder.get()) == TJERR_WARNING &&
           std::string_view(tjGetErrorStr2(decoder.get())).find(text) != std::string_view::npos;
  };
  int status = decode(file);
  // Where nothing but the end marker is missing, the decoder has no complaint once it is there; where pixels are, it has.
  if (status != 0 && warning_is("Premature end")) {
    const std::string whole = completed(file);
    if (!whole.empty()) status = decode(std::as_bytes(std::span(whole)));
  }
  // Cheap cameras pad their data; every pixel is there all the same. Any other warning means that some are guessed.
  if (status != 0 && !warning_is("extraneous bytes")) return corrupt(decoder);
  if (header.is_cmyk) rgb_from_cmyk(cmyk.span(), order, reinterpret_cast<std::uint8_t*>(image.pixels.data()));
  return image;
}

}  // namespace tideline::image
