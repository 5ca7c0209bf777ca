// API keys and logins, as requests carry them and as files list them. Pure; thread-safe. No error contains a secret.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline::http {

// Key checks are not rate-limited, so a key must be too long to guess.
inline constexpr std::size_t kKeyBytesMin = 16;
// Of a key or a password. The cost of SHA-crypt grows with the square of the length.
inline constexpr std::size_t kSecretBytesMax = 256;

struct Login {
  std::string user;
  std::string password;
};

// What a request presents. One valid item is enough.
struct Credential {
  std::vector<std::string> keys = {};
  std::optional<Login> login = {};
  bool empty() const { return keys.empty() && !login; }
};

// From the values of the headers `Authorization` (Bearer or Basic) and `X-API-Key`. A Basic password also counts as a key, so
// that a browser can present one. Malformed values are left out.
Credential parse_credential(std::string_view authorization, std::string_view api_key);

// In both kinds of file, empty lines and lines that start with '#' are skipped.
struct KeyFile {
  std::vector<Sha256> digests = {};
  std::string first = {};  // valid key
  Status problem = {};     // the first invalid line, or that the file has no entry
};
KeyFile parse_key_file(std::string_view bytes, std::string_view path);

struct LoginFile {
  std::map<std::string, std::string> hashes = {};  // by user, in the format of crypt(5)
  Status problem = {};
};
LoginFile parse_login_file(std::string_view bytes, std::string_view path);

}  // namespace tideline::http
