// JPEG by libjpeg-turbo, through libjpeg's interface, which reports every warning, segment and scan.
#include <algorithm>
#include <array>
#include <string>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/image/formats.h"
#include "core/image/jpeg_calls.h"
#include "core/image/jpeg_header.h"

namespace tideline {
namespace {

// A small image would otherwise have millions within limits::kImageScanPixelsMax. Encoders write about ten.
constexpr std::uint64_t kScansMax = 500;
// Several times what the decoder reads ahead.
constexpr std::size_t kFillerBytesMin = 32;
constexpr int kExifMarker = JPEG_APP0 + 1, kMpfMarker = JPEG_APP0 + 2;

std::uint32_t reduction_of(const ImageInfo& info, std::uint32_t reduction_max) {
  for (const std::uint32_t divisor : {8U, 4U, 2U})
    if (divisor <= reduction_max && info.width % divisor == 0 && info.height % divisor == 0) return divisor;
  return 1;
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

J_COLOR_SPACE colour_space(PixelOrder order) {
  if (order == PixelOrder::kGrey) return JCS_GRAYSCALE;
  return order == PixelOrder::kRgb ? JCS_EXT_RGB : JCS_EXT_BGR;
}

// Reads one file, which must outlive it. Call read_header() first.
class JpegReader {
 public:
  explicit JpegReader(std::string_view file) : file_(file) {
    decoder_.err = &calls_;
    decoder_.client_data = this;
    calls_.emit_message = [](j_common_ptr codec, int level) {
      if (level < 0 && of(codec).costs_pixels()) codec->err->error_exit(codec);
    };
    progress_.progress_monitor = [](j_common_ptr codec) {
      if (of(codec).has_too_many_scans()) ERREXIT(codec, JERR_BAD_PROG_SCRIPT);
    };
  }
  JpegReader(const JpegReader&) = delete;
  JpegReader& operator=(const JpegReader&) = delete;
  ~JpegReader() { jpeg_destroy_decompress(&decoder_); }

  Result<JpegHeader> read_header() {
    const Status read = calls_.run([&] {
      jpeg_create_decompress(&decoder_);
      jpeg_mem_src(&decoder_, reinterpret_cast<const unsigned char*>(file_.data()), file_.size());
      // jpeg_save_markers() would copy each segment, in a time that grows with the square of their number.
      for (const int marker : {kExifMarker, kMpfMarker})
        jpeg_set_marker_processor(&decoder_, marker, [](j_decompress_ptr codec) { return of(codec).read_metadata(); });
      jpeg_read_header(&decoder_, TRUE);
      has_several_scans_ = jpeg_has_multiple_scans(&decoder_) != FALSE;
    });
    if (!read) return explain(read.error());
    header_.width = decoder_.image_width;
    header_.height = decoder_.image_height;
    header_.bytes = position();
    header_.has_huffman_tables = decoder_.dc_huff_tbl_ptrs[0] != nullptr;
    return header_;
  }

  Bytes decoding_bytes(PixelOrder order, std::uint32_t reduction) const {
    const Bytes pixels = Bytes{header_.width} * header_.height;
    const unsigned pixel_bytes = (order == PixelOrder::kGrey ? 1U : 3U) + (is_cmyk() ? 4U : 0U);
    Bytes bytes = pixels / reduction / reduction * pixel_bytes;
    // With several scans the decoder keeps all coefficients, whatever the reduction.
    if (has_several_scans_)
      for (const jpeg_component_info& component : components())
        bytes += Bytes{component.width_in_blocks} * component.height_in_blocks * sizeof(JBLOCK);
    return bytes;
  }

  Result<Image> decode(PixelOrder order, std::uint32_t reduction) {
    Image image{header_.width / reduction, header_.height / reduction, order == PixelOrder::kGrey ? 1U : 3U, {}};
    const std::size_t pixels = std::size_t{image.width} * image.height;
    image.pixels = Buffer(pixels * image.channels);
    Buffer cmyk(is_cmyk() ? 4 * pixels : 0);
    Buffer& rows = is_cmyk() ? cmyk : image.pixels;
    decoder_.out_color_space = is_cmyk() ? JCS_CMYK : colour_space(order);
    decoder_.scale_denom = reduction;
    decoder_.progress = &progress_;
    const Status read = calls_.run([&] {
      jpeg_start_decompress(&decoder_);
      // A file may lack its last scans and still look whole.
      if (has_ended_ && !has_all_scans()) ERREXIT(&decoder_, JWRN_JPEG_EOF);
      read_rows(rows);
      jpeg_finish_decompress(&decoder_);
    });
    if (!read) return explain(read.error());
    if (is_cmyk()) rgb_from_cmyk(cmyk.span(), order, reinterpret_cast<std::uint8_t*>(image.pixels.data()));
    return image;
  }

 private:
  template <typename Codec>
  static JpegReader& of(Codec* codec) {
    return *static_cast<JpegReader*>(codec->client_data);
  }

  bool is_cmyk() const { return decoder_.num_components == 4; }
  std::span<const jpeg_component_info> components() const {
    return {decoder_.comp_info, static_cast<std::size_t>(decoder_.num_components)};
  }
  // At the end of the file, the library reads an end marker of its own.
  std::size_t position() const { return file_.size() - (has_ended_ ? 0 : decoder_.src->bytes_in_buffer); }

  boolean read_metadata() {
    using namespace std::string_view_literals;
    const std::string_view rest = file_.substr(position());
    if (rest.size() < 2) ERREXIT(&decoder_, JWRN_JPEG_EOF);
    const std::size_t length = std::max(2, static_cast<unsigned char>(rest[0]) << 8 | static_cast<unsigned char>(rest[1]));
    const bool is_exif = decoder_.unread_marker == kExifMarker;
    const std::string_view content = rest.substr(2, length - 2), name = is_exif ? "Exif\0\0"sv : "MPF\0"sv;
    std::string_view& kept = is_exif ? header_.exif : header_.mpf;
    if (kept.empty() && content.starts_with(name)) kept = content.substr(name.size());
    decoder_.src->skip_input_data(&decoder_, static_cast<long>(length));
    return TRUE;
  }

  // Judges the current warning.
  bool costs_pixels() {
    switch (calls_.msg_code) {
      case JWRN_ADOBE_XFORM:
      case JWRN_JFIF_MAJOR:
      case JWRN_NOT_SEQUENTIAL: return false;
      // Cameras pad their data.
      case JWRN_EXTRANEOUS_DATA: return header_.bytes > 0 && has_decoded_filler(static_cast<unsigned>(calls_.msg_parm.i[0]));
      // Cameras omit the end marker. If more is missing, Huffman decoding warns of that next; arithmetic decoding never does.
      case JWRN_JPEG_EOF: has_ended_ = true; return header_.bytes == 0 || decoder_.arith_code != FALSE;
      default: return true;
    }
  }

  // An interrupted download leaves zeros, which are valid codes. The scan then ends amid them, `surplus` bytes before here.
  bool has_decoded_filler(std::size_t surplus) const {
    if (surplus == 0 || position() < surplus + kFillerBytesMin) return false;
    const std::string_view last = file_.substr(position() - surplus - kFillerBytesMin, kFillerBytesMin + 1);
    return last.find_first_not_of(last.front()) == std::string_view::npos;
  }

  bool has_all_scans() const {
    return std::ranges::all_of(components(), [&](const jpeg_component_info& component) {
      if (decoder_.progressive_mode == FALSE) return component.quant_table != nullptr;
      return std::ranges::count(decoder_.coef_bits[component.component_index], 0) == DCTSIZE2;
    });
  }

  bool has_too_many_scans() const {
    const auto scans = static_cast<std::uint64_t>(decoder_.input_scan_number);
    return scans > kScansMax || (scans > 1 && scans * header_.width * header_.height > limits::kImageScanPixelsMax);
  }

  void read_rows(Buffer& into) {
    const std::size_t row_bytes = into.size() / decoder_.output_height;
    std::array<JSAMPROW, 16> rows{};
    while (decoder_.output_scanline < decoder_.output_height) {
      const auto count = std::min<JDIMENSION>(rows.size(), decoder_.output_height - decoder_.output_scanline);
      for (JDIMENSION i = 0; i < count; ++i)
        rows[i] = reinterpret_cast<JSAMPROW>(into.data() + (decoder_.output_scanline + i) * row_bytes);
      jpeg_read_scanlines(&decoder_, rows.data(), count);
    }
  }

  Error explain(const Error& error) const {
    if (has_too_many_scans())
      return {ErrorCode::kInvalidArgument,
              fmt::format("the JPEG has too many scans for its {}x{} pixels", header_.width, header_.height)};
    switch (calls_.msg_code) {
      case JERR_BAD_PRECISION:
      case JERR_CONVERSION_NOTIMPL:
      case JERR_FRACT_SAMPLE_NOTIMPL:
      case JERR_SOF_UNSUPPORTED:
        return {ErrorCode::kUnsupported,
                fmt::format("unsupported JPEG variant ({}): save it again as a standard JPEG", error.message)};
      case JERR_OUT_OF_MEMORY: return {ErrorCode::kOverloaded, "out of memory while decoding a JPEG"};
      case JWRN_EXTRANEOUS_DATA: return {ErrorCode::kCorrupt, "damaged JPEG: filler bytes replace a part of its pixels"};
      default: return {ErrorCode::kCorrupt, "damaged JPEG: " + (has_ended_ ? "the file is truncated" : error.message)};
    }
  }

  const std::string_view file_;
  image::JpegCalls calls_;
  jpeg_progress_mgr progress_{};
  jpeg_decompress_struct decoder_{};
  JpegHeader header_;
  bool has_several_scans_ = false;
  bool has_ended_ = false;  // the decoder has read beyond the file
};

}  // namespace

Result<JpegHeader> read_jpeg_header(std::string_view file) { return JpegReader(file).read_header(); }

Result<Image> image::decode_jpeg(std::string_view file, const ImageInfo& info, PixelOrder order, std::uint32_t reduction_max) {
  JpegReader reader(file);
  if (const auto header = reader.read_header(); !header) return header.error();
  const std::uint32_t reduction = reduction_of(info, reduction_max);
  TIDELINE_TRY(const MemoryClaim claim, claim_for_decoding(info, reader.decoding_bytes(order, reduction)));
  return reader.decode(order, reduction);
}

}  // namespace tideline
