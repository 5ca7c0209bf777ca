#include "core/base/base64.h"

#include <openssl/evp.h>

#include "core/base/check.h"

namespace tideline {
namespace {

// OpenSSL counts in int.
constexpr std::size_t kBase64BytesMax = std::size_t{1} << 30;

}  // namespace

std::string to_base64(std::span<const std::byte> bytes) {
  TIDELINE_CHECK(bytes.size() <= kBase64BytesMax);
  // OpenSSL appends a zero byte, where a string has one.
  std::string text((bytes.size() + 2) / 3 * 4, '\0');
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), reinterpret_cast<const unsigned char*>(bytes.data()),
                  static_cast<int>(bytes.size()));
  return text;
}

// EVP_DecodeUpdate() would take a '-' for the end of the data, and so truncate the URL-safe alphabet without an error.
std::optional<std::string> from_base64(std::string_view text) {
  if (text.size() > kBase64BytesMax) return std::nullopt;
  std::string digits(text);
  std::erase_if(digits, [](char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; });
  for (int padding = 0; padding < 2 && digits.ends_with('='); ++padding) digits.pop_back();
  if (digits.size() % 4 == 1 || digits.find('=') != std::string::npos) return std::nullopt;
  const std::size_t size = digits.size() * 3 / 4;
  // It decodes whole groups, so 'A' adds zero bits.
  digits.resize((digits.size() + 3) / 4 * 4, 'A');
  std::string bytes(digits.size() / 4 * 3, '\0');
  if (EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()), reinterpret_cast<const unsigned char*>(digits.data()),
                      static_cast<int>(digits.size())) != std::ssize(bytes))
    return std::nullopt;
  bytes.resize(size);
  return bytes;
}

}  // namespace tideline
