// A join token: the fingerprint of the authority and a random secret. Errors never quote the text. Stateless; thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline::authority {

inline constexpr std::string_view kTokenPrefix = "tljoin1.";
inline constexpr std::size_t kSecretBytes = 32;

struct Token {
  Sha256 authority;
  std::string secret;  // kSecretBytes in hexadecimal
};

// "tljoin1.FINGERPRINT.SECRET"
std::string format_token(const Token& token);
// White space around it and a byte order mark are accepted. kInvalidArgument otherwise.
Result<Token> parse_token(std::string_view text);
// kNotFound if the file cannot be opened.
Result<Token> read_token(const std::string& path);

}  // namespace tideline::authority
