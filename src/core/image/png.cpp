// PNG by libpng. Metadata is skipped unparsed, so neither gamma nor a compressed text or profile has any effect.
#include <algorithm>
#include <array>
#include <csetjmp>
#include <cstring>

#include <fmt/format.h>
#include <png.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/formats.h"

namespace tideline::image {
namespace {

// Of compressed data after the last row. libpng inflates all of it, to as much as a thousand times its size.
constexpr std::size_t kSurplusBytesMax = 64 << 10;
constexpr png_uint_32 kPixelChunk = 0x49444154;  // IDAT

// ITU-R BT.601, in place, from 8 or 16 bits to 8. libpng's own conversion rounds these two depths differently.
void grey_from_rgb(png_structp /*png*/, png_row_infop row, png_bytep samples) {
  const std::size_t width = row->width;
  const bool is_deep = row->bit_depth == 16;
  const auto sample = [&](std::size_t i) -> unsigned { return is_deep ? png_get_uint_16(samples + 2 * i) : samples[i] << 8U; };
  for (std::size_t x = 0; x < width; ++x)
    samples[x] = static_cast<png_byte>((77 * sample(3 * x) + 150 * sample(3 * x + 1) + 29 * sample(3 * x + 2)) >> 16U);
}

// Reads one file, which must outlive it, with one call.
class PngReader {
 public:
  explicit PngReader(std::string_view file) : rest_(file) {}
  PngReader(const PngReader&) = delete;
  PngReader& operator=(const PngReader&) = delete;
  ~PngReader() { png_destroy_read_struct(&png_, &info_, nullptr); }

  Result<ImageInfo> info() {
    TIDELINE_CHECK_OK(run([&] { png_read_info(png_, info_); }));
    return ImageInfo{ImageFormat::kPng, png_get_image_width(png_, info_), png_get_image_height(png_, info_)};
  }

  // The chunk may follow the pixels, which the library passes over if it treats them as an unknown chunk.
  std::string exif() {
    std::string found;
    skips_pixels_ = true;
    found.reserve(limits::kExifBytesMax);  // so the callback cannot throw
    (void)run([&] {
      png_set_crc_action(png_, PNG_CRC_QUIET_USE, PNG_CRC_QUIET_USE);
      png_set_keep_unknown_chunks(png_, PNG_HANDLE_CHUNK_NEVER, reinterpret_cast<png_const_bytep>("IDAT"), 1);
      png_set_read_user_chunk_fn(png_, &found, [](png_structp png, png_unknown_chunkp chunk) {
        auto& kept = *static_cast<std::string*>(png_get_user_chunk_ptr(png));
        if (kept.empty() && chunk->size > 0 && std::memcmp(chunk->name, "eXIf", 4) == 0)
          kept.append(reinterpret_cast<const char*>(chunk->data), std::min(chunk->size, limits::kExifBytesMax));
        return 1;
      });
      png_read_info(png_, info_);
      png_read_end(png_, info_);
    });
    return found;
  }

  Status decode(Image& image, PixelOrder order) {
    const std::size_t row_bytes = std::size_t{image.width} * image.channels;
    return run([&] {
      png_read_info(png_, info_);
      convert_to(order);
      const int passes = png_set_interlace_handling(png_);
      png_read_update_info(png_, info_);
      if (png_get_rowbytes(png_, info_) != row_bytes) png_error(png_, "unexpected row size");
      height_ = image.height;
      for (int pass = 0; pass < passes; ++pass)
        for (std::size_t y = 0; y < image.height; ++y)
          png_read_row(png_, reinterpret_cast<png_bytep>(image.pixels.data() + y * row_bytes), nullptr);
      png_read_end(png_, nullptr);
    });
  }

 private:
  // Errors are long jumps, so neither `calls` nor a callback may hold an object with a destructor.
  template <typename Calls>
  Status run(const Calls& calls) {
    png_ = png_create_read_struct(PNG_LIBPNG_VER_STRING, this, fail, [](png_structp, png_const_charp) {});
    info_ = png_create_info_struct(png_);
    if (info_ == nullptr) return Error{ErrorCode::kInternal, "the PNG decoder cannot be created"};
    if (setjmp(png_jmpbuf(png_)) != 0)
      return Error{ErrorCode::kCorrupt, fmt::format("damaged PNG: {}", printable(reason_.data()))};
    png_set_read_fn(png_, this, read);
    // image_info() limits the pixels, and no chunk is larger than its file.
    png_set_user_limits(png_, PNG_UINT_31_MAX, PNG_UINT_31_MAX);
    png_set_chunk_malloc_max(png_, rest_.size());
    png_set_keep_unknown_chunks(png_, PNG_HANDLE_CHUNK_NEVER, nullptr, -1);
    // Some encoders write these two wrongly. The checksums of the chunks cover the same data.
    png_set_option(png_, PNG_MAXIMUM_INFLATE_WINDOW, PNG_OPTION_ON);
    png_set_option(png_, PNG_IGNORE_ADLER32, PNG_OPTION_ON);
    calls();
    return {};
  }

  void convert_to(PixelOrder order) {
    png_set_expand(png_);
    png_set_strip_alpha(png_);
    if (order == PixelOrder::kGrey && (png_get_color_type(png_, info_) & PNG_COLOR_MASK_COLOR) != 0) {
      png_set_read_user_transform_fn(png_, grey_from_rgb);
      png_set_user_transform_info(png_, nullptr, 8, 1);
      return;
    }
    png_set_strip_16(png_);
    if (order != PixelOrder::kGrey) png_set_gray_to_rgb(png_);
    if (order == PixelOrder::kBgr) png_set_bgr(png_);
  }

  static void fail(png_structp png, png_const_charp reason) {
    auto& kept = static_cast<PngReader*>(png_get_error_ptr(png))->reason_;
    std::strncpy(kept.data(), reason, kept.size() - 1);
    png_longjmp(png, 1);
  }

  static void read(png_structp png, png_bytep into, std::size_t count) {
    auto& reader = *static_cast<PngReader*>(png_get_io_ptr(png));
    if (count > reader.rest_.size()) png_error(png, "the file is truncated");
    const bool has_all_rows =
        png_get_current_row_number(png) >= reader.height_ || png_get_current_pass_number(png) >= PNG_INTERLACE_ADAM7_PASSES;
    const bool has_pixels = png_get_io_chunk_type(png) == kPixelChunk && (png_get_io_state(png) & PNG_IO_CHUNK_DATA) != 0;
    if (has_all_rows && has_pixels) reader.surplus_ += count;
    if (reader.surplus_ > kSurplusBytesMax) png_error(png, "it has more pixels than its header states");
    if (!has_pixels || !reader.skips_pixels_) std::memcpy(into, reader.rest_.data(), count);
    reader.rest_.remove_prefix(count);
  }

  std::string_view rest_;
  png_structp png_ = nullptr;
  png_infop info_ = nullptr;
  png_uint_32 height_ = PNG_UINT_32_MAX;  // until rows are read
  std::size_t surplus_ = 0;
  bool skips_pixels_ = false;
  std::array<char, 128> reason_{};
};

}  // namespace

Result<ImageInfo> png_info(std::string_view file) { return PngReader(file).info(); }

std::string png_exif(std::string_view file) { return PngReader(file).exif(); }

Result<Image> decode_png(std::string_view file, const ImageInfo& info, PixelOrder order) {
  Image image{info.width, info.height, order == PixelOrder::kGrey ? 1U : 3U, {}};
  const Bytes bytes = Bytes{info.width} * info.height * image.channels;
  // The library keeps two rows, of at most four channels of 16 bits.
  TIDELINE_TRY(const MemoryClaim claim, claim_for_decoding(info, bytes + Bytes{info.width} * 2 * 8));
  image.pixels = Buffer(bytes);
  TIDELINE_CHECK_OK(PngReader(file).decode(image, order));
  return image;
}

}  // namespace tideline::image
