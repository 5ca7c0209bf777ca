// Authenticator: checks a request's credential against a key file, a login file, or both. Thread-safe; it never waits for a hash.
//
// The files must be valid when they are opened. On a reload, invalid lines are logged and skipped, so that a typing error cannot
// keep a removed key in force. A file that cannot be read leaves its previous entries in force.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "net/http/credential.h"
#include "net/http/password_checker.h"
#include "net/http/watched_files.h"

namespace tideline::http {

class Authenticator {
 public:
  // One of the paths may be empty.
  static Result<std::shared_ptr<Authenticator>> open(const std::string& key_file, const std::string& login_file);

  // `client`: its network address.
  Verdict check(const Credential& credential, const std::string& client);
  bool has_valid_key(const Credential& credential);
  bool has_key_file() const { return has_key_file_; }
  bool has_login_file() const { return has_login_file_; }

 private:
  Authenticator(const std::string& key_file, const std::string& login_file, std::string salt);

  const bool has_key_file_, has_login_file_;
  PasswordChecker passwords_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::vector<WatchedFiles> files_;
  std::vector<Sha256> keys_;
};

}  // namespace tideline::http
