#include "net/http/credential.h"

#include <algorithm>
#include <array>
#include <functional>

#include <crypt.h>
#include <fmt/format.h>

#include "core/base/base64.h"
#include "core/base/file_text.h"
#include "core/base/text.h"
#include "net/http/form.h"

namespace tideline::http {
namespace {

std::optional<Login> parse_basic(std::string_view encoded) {
  const std::string text = from_base64(encoded).value_or("");
  const std::size_t colon = text.find(':');
  // crypt() would ignore what follows a zero byte.
  if (colon == std::string::npos || text.size() - colon - 1 > kSecretBytesMax || text.find('\0') != std::string::npos)
    return std::nullopt;
  return Login{.user = text.substr(0, colon), .password = text.substr(colon + 1)};
}

// Gives every entry to `take`, which returns what is wrong with it, or nothing. Returns the first problem.
Status read_entries(std::string_view bytes, std::string_view path, std::string_view what,
                    const std::function<std::string(std::string_view)>& take) {
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(bytes, path, storage));
  Status first;
  std::size_t number = 0, entries = 0;
  for (const std::string& line : split(text, '\n')) {
    ++number;
    const std::string_view entry = trimmed(line);
    if (entry.empty() || entry.starts_with('#')) continue;
    ++entries;
    if (const std::string problem = take(entry); !problem.empty() && first)
      first = Error{ErrorCode::kInvalidArgument, fmt::format("{}:{}: {}", path, number, problem)};
  }
  if (entries == 0) return Error{ErrorCode::kInvalidArgument, fmt::format("{}: the file has no {}", path, what)};
  return first;
}

struct HashMethod {
  std::string_view prefix;
  std::size_t tail;  // characters after the last '$'
};
// bcrypt, SHA-256-crypt, SHA-512-crypt and yescrypt.
constexpr std::array<HashMethod, 6> kHashMethods{
    {{"$2y$", 53}, {"$2b$", 53}, {"$2a$", 53}, {"$5$", 43}, {"$6$", 86}, {"$y$", 43}}};

std::string hash_problem(const std::string& hash) {
  const auto method = std::ranges::find_if(kHashMethods, [&](const HashMethod& one) { return hash.starts_with(one.prefix); });
  if (method == kHashMethods.end())
    return "the password is not hashed with bcrypt, SHA-crypt or yescrypt: set it with `htpasswd -B` or `openssl passwd -6`";
  if (hash.size() - hash.rfind('$') - 1 != method->tail || ::crypt_checksalt(hash.c_str()) == CRYPT_SALT_INVALID)
    return "the password hash is incomplete or damaged";
  return {};
}

}  // namespace

Credential parse_credential(std::string_view authorization, std::string_view api_key) {
  Credential credential;
  if (!api_key.empty()) credential.keys.emplace_back(api_key);
  const std::string_view scheme = authorization.substr(0, authorization.find(' '));
  const std::string_view value = trimmed(authorization.substr(scheme.size()));
  if (value.empty()) return credential;
  if (is_same_word(scheme, "bearer")) credential.keys.emplace_back(value);
  if (is_same_word(scheme, "basic")) credential.login = parse_basic(value);
  if (credential.login) credential.keys.push_back(credential.login->password);
  return credential;
}

KeyFile parse_key_file(std::string_view bytes, std::string_view path) {
  KeyFile file;
  file.problem = read_entries(bytes, path, "API key", [&](std::string_view key) -> std::string {
    if (key.size() < kKeyBytesMin || key.size() > kSecretBytesMax ||
        !std::ranges::all_of(key, [](char c) { return c > ' ' && c <= '~'; }))
      return fmt::format("an API key has {} to {} ASCII characters and no spaces: create one with `openssl rand -hex 32`",
                         kKeyBytesMin, kSecretBytesMax);
    if (file.digests.empty()) file.first = key;
    file.digests.push_back(sha256(key));
    return {};
  });
  return file;
}

LoginFile parse_login_file(std::string_view bytes, std::string_view path) {
  LoginFile file;
  file.problem = read_entries(bytes, path, "login", [&](std::string_view entry) -> std::string {
    // A third field is a comment.
    const std::vector<std::string> fields = split(entry, ':');
    if (fields.size() < 2 || fields[0].empty()) return "expected USER:HASH, as `htpasswd -B` writes it";
    if (std::string problem = hash_problem(fields[1]); !problem.empty()) return problem;
    return file.hashes.emplace(fields[0], fields[1]).second ? "" : "this user already has an earlier line";
  });
  return file;
}

}  // namespace tideline::http
