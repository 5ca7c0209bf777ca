#include "net/http/new_login.h"

#include <array>
#include <memory>
#include <string_view>

#include <crypt.h>
#include <openssl/rand.h>

namespace tideline::http {

Result<NewPassword> new_password() {
  constexpr std::string_view kSigns = "abcdefghijkmnpqrstuvwxyz23456789";
  const Error failure{ErrorCode::kUnsupported, "cannot generate a password on this system: give --login-file"};
  std::array<unsigned char, 16> random{};
  std::array<char, CRYPT_GENSALT_OUTPUT_SIZE> salt{};
  if (RAND_bytes(random.data(), random.size()) != 1 ||
      ::crypt_gensalt_rn("$2b$", 0, nullptr, 0, salt.data(), salt.size()) == nullptr)
    return failure;
  std::string text;
  for (const unsigned char each : random) {
    if (text.size() % 5 == 4) text += '-';
    text += kSigns[each % kSigns.size()];
  }
  const auto scratch = std::make_unique<crypt_data>();
  const char* const hash = ::crypt_rn(text.c_str(), salt.data(), scratch.get(), sizeof(crypt_data));
  if (hash == nullptr) return failure;
  return NewPassword{text, hash};
}

}  // namespace tideline::http
