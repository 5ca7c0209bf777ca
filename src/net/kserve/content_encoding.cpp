#include "net/kserve/content_encoding.h"

#include <algorithm>
#include <array>
#include <limits>
#include <memory>

#include <fmt/format.h>
#include <zlib.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "net/http/form.h"

namespace tideline::kserve {

Result<std::string> decompress_body(std::string_view encoding, std::string_view body, Bytes bytes_max,
                                    const std::function<bool(Bytes)>& take_room) {
  // Added to zlib's window bits, it selects the gzip container.
  constexpr int kGzipContainer = 16;
  constexpr Bytes kDeflateRatioMax = 1032;
  const bool is_gzip = http::is_same_word(encoding, "gzip");
  if (!is_gzip && !http::is_same_word(encoding, "deflate"))
    return Error{ErrorCode::kUnsupported,
                 fmt::format("Content-Encoding '{}' is not supported: use gzip or deflate", printable(encoding))};
  const Error too_large{ErrorCode::kOverloaded,
                        fmt::format("a request may have at most {} bytes after decompression", bytes_max)};
  if (body.size() > std::numeric_limits<uInt>::max()) return too_large;
  z_stream stream{};
  if (inflateInit2(&stream, MAX_WBITS + (is_gzip ? kGzipContainer : 0)) != Z_OK)
    return Error{ErrorCode::kInternal, "cannot start decompressing the request"};
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> end(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(body.data()));
  stream.avail_in = static_cast<uInt>(body.size());
  // Growing would copy it, which `take_room` does not count. Pages take no memory until they are written.
  std::string plain;
  plain.reserve(std::min<Bytes>(bytes_max, kDeflateRatioMax * body.size()));
  std::array<char, 65'536> piece;
  for (int code = Z_OK; code != Z_STREAM_END || stream.avail_in > 0;) {
    // A gzip file may have several members.
    if (code == Z_STREAM_END) inflateReset(&stream);
    stream.next_out = reinterpret_cast<Bytef*>(piece.data());
    stream.avail_out = static_cast<uInt>(piece.size());
    code = inflate(&stream, Z_NO_FLUSH);
    if (code != Z_OK && code != Z_STREAM_END)
      return Error{ErrorCode::kInvalidArgument, fmt::format("the body is not valid {} data: {}", is_gzip ? "gzip" : "deflate",
                                                            stream.msg != nullptr ? stream.msg : "it ends early")};
    const std::size_t made = piece.size() - stream.avail_out;
    if (plain.size() + made > bytes_max) return too_large;
    if (take_room && !take_room(made))
      return Error{ErrorCode::kOverloaded, "no memory is left to decompress the request; try again", ErrorReason::kMemoryLimit};
    plain.append(piece.data(), made);
  }
  return plain;
}

}  // namespace tideline::kserve
