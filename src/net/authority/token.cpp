#include "net/authority/token.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/base/trim.h"
#include "core/platform/files.h"

namespace tideline::authority {

std::string format_token(const Token& token) { return fmt::format("{}{}.{}", kTokenPrefix, token.authority.hex(), token.secret); }

Result<Token> parse_token(std::string_view text) {
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  constexpr std::size_t kDigits = 2 * kSecretBytes;
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  text = trim(text);
  if (!text.starts_with(kTokenPrefix))
    return Error{ErrorCode::kInvalidArgument,
                 "not a join token; create one with `tideline fleet invite` or `tideline trust token`"};
  text.remove_prefix(kTokenPrefix.size());
  if (text.size() == 2 * kDigits + 1 && text[kDigits] == '.') {
    const auto authority = parse_sha256(text.substr(0, kDigits)), secret = parse_sha256(text.substr(kDigits + 1));
    if (authority && secret) return Token{*authority, secret->hex()};
  }
  return Error{ErrorCode::kInvalidArgument, "the join token is incomplete or damaged; copy it again"};
}

Result<Token> read_token(const std::string& path) {
  constexpr std::uint64_t kFileBytesMax = 4096;
  TIDELINE_TRY(const std::string text, read_file(path, kFileBytesMax));
  auto token = parse_token(text);
  if (!token) return with_context(token.error(), fmt::format("'{}'", printable(path)));
  return token;
}

}  // namespace tideline::authority
