#include "core/image/stored_png.h"

#include <string_view>

#include <fmt/format.h>
#include <zlib.h>

#include "core/base/limits.h"

namespace tideline {
namespace {

// Each row is one stored block (RFC 1951, 3.2.4), behind its filter byte.
constexpr std::size_t kStoredBlockBytesMax = 0xffff;
constexpr std::size_t kStoredRowOverhead = 6;
constexpr std::size_t kStoredFileOverhead = 64;

void append_big_endian(std::string& file, std::uint64_t value) {
  for (const unsigned shift : {24U, 16U, 8U, 0U}) file += static_cast<char>(value >> shift & 0xffU);
}

const Bytef* bytes_from(const std::string& file, std::size_t at) { return reinterpret_cast<const Bytef*>(file.data()) + at; }

template <typename Write>
void append_chunk(std::string& file, std::string_view type, std::size_t length, const Write& write) {
  append_big_endian(file, length);
  const std::size_t begin = file.size();
  file += type;
  write();
  append_big_endian(file, ::crc32_z(0, bytes_from(file, begin), file.size() - begin));
}

}  // namespace

Result<std::string> encode_stored_png(const ImageView& image) {
  const std::size_t row = std::size_t{image.width} * image.channels;
  const std::size_t rows_bytes = (row + kStoredRowOverhead) * image.height;
  if (row == 0 || image.height == 0 || (image.channels != 1 && image.channels != 3) || row >= kStoredBlockBytesMax ||
      rows_bytes + kStoredFileOverhead > limits::kImageFileBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("cannot store {}x{} pixels of {} channels as a PNG", image.width, image.height, image.channels)};
  std::string file = "\x89PNG\r\n\x1a\n";
  file.reserve(rows_bytes + kStoredFileOverhead);
  append_chunk(file, "IHDR", 13, [&] {
    append_big_endian(file, image.width);
    append_big_endian(file, image.height);
    file += {8, static_cast<char>(image.channels == 3 ? 2 : 0), 0, 0, 0};
  });
  append_chunk(file, "IDAT", 2 + rows_bytes + 4, [&] {
    file += "\x78\x01";
    const auto low = static_cast<char>((row + 1) & 0xffU), high = static_cast<char>((row + 1) >> 8U);
    uLong checksum = 1;
    for (std::size_t y = 0; y < image.height; ++y) {
      file += {static_cast<char>(y + 1 == image.height), low, high, static_cast<char>(~low), static_cast<char>(~high), 0};
      file.append(reinterpret_cast<const char*>(image.pixels) + y * row, row);
      checksum = ::adler32_z(checksum, bytes_from(file, file.size() - row - 1), row + 1);
    }
    append_big_endian(file, checksum);
  });
  append_chunk(file, "IEND", 0, [] {});
  return file;
}

}  // namespace tideline
