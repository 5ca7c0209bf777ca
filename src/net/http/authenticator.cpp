#include "net/http/authenticator.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>

namespace tideline::http {

Authenticator::Authenticator(const std::string& key_file, const std::string& login_file, std::string salt)
    : has_key_file_(!key_file.empty()), has_login_file_(!login_file.empty()), passwords_(std::move(salt)) {
  if (has_key_file_)
    files_.emplace_back(std::vector{key_file}, [this, key_file](const std::vector<std::string>& contents) {
      KeyFile file = parse_key_file(contents.front(), key_file);
      keys_ = std::move(file.digests);
      return file.problem;
    });
  if (has_login_file_)
    files_.emplace_back(std::vector{login_file}, [this, login_file](const std::vector<std::string>& contents) {
      LoginFile file = parse_login_file(contents.front(), login_file);
      passwords_.set_hashes(std::move(file.hashes));
      return file.problem;
    });
}

Result<std::shared_ptr<Authenticator>> Authenticator::open(const std::string& key_file, const std::string& login_file) {
  constexpr int kSaltBytes = 32;
  std::string salt(kSaltBytes, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(salt.data()), kSaltBytes) != 1)
    return Error{ErrorCode::kUnsupported, "the system provides no random numbers"};
  std::shared_ptr<Authenticator> authenticator(new Authenticator(key_file, login_file, std::move(salt)));
  for (WatchedFiles& file : authenticator->files_) TIDELINE_CHECK_OK(file.read());
  return authenticator;
}

bool Authenticator::has_valid_key(const Credential& credential) {
  const std::lock_guard lock(mutex_);
  for (WatchedFiles& file : files_) file.refresh();
  // Digests have one length, and all are compared: the time depends on no key.
  bool is_valid = false;
  for (const std::string& key : credential.keys) {
    const Sha256 digest = sha256(key);
    for (const Sha256& known : keys_) is_valid |= CRYPTO_memcmp(digest.bytes.data(), known.bytes.data(), known.bytes.size()) == 0;
  }
  return is_valid;
}

Verdict Authenticator::check(const Credential& credential, const std::string& client) {
  if (has_valid_key(credential)) return Verdict::kAccepted;
  return credential.login ? passwords_.check(*credential.login, client) : Verdict::kRefused;
}

}  // namespace tideline::http
