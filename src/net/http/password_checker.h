// PasswordChecker: verifies logins against password hashes on a thread of its own, and caches the outcomes. Failed attempts take
// at most a quarter of one core, and the client with the fewest recent failures goes first. Thread-safe; no call blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "core/base/hash.h"
#include "core/base/units.h"
#include "core/platform/thread_pool.h"
#include "net/http/credential.h"

namespace tideline::http {

enum class Verdict : std::uint8_t {
  kAccepted,
  kRefused,
  kPending,  // the password is queued for hashing: ask again shortly
  kBusy      // too many passwords are queued
};

// Distinct passwords that wait to be hashed.
inline constexpr std::size_t kAttemptsPerClientMax = 32;
inline constexpr std::size_t kAttemptsMax = 256;

class PasswordChecker {
 public:
  using Hashes = std::map<std::string, std::string>;  // by user

  // `salt`: random bytes, so that the cache holds no plain digests of passwords.
  explicit PasswordChecker(std::string salt) : salt_(std::move(salt)) {}
  // Replaces the users and empties the cache.
  void set_hashes(Hashes hashes);
  // `client`: its network address.
  Verdict check(const Login& login, const std::string& client);

 private:
  struct Attempt {
    Sha256 digest;
    Login login;
    std::string client;
  };
  void hash_next();
  // With mutex_:
  void schedule();
  std::size_t failures_of(const std::string& client) const;

  const std::string salt_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::shared_ptr<const Hashes> hashes_ = std::make_shared<const Hashes>();
  std::set<Sha256> accepted_, refused_;          // apart, so that failures evict no valid login
  std::list<Attempt> attempts_;                  // including the one being hashed
  std::map<std::string, std::size_t> failures_;  // by client
  SteadyTime paused_until_{};
  bool is_scheduled_ = false;
  ThreadPool thread_{1};  // last, so that it ends first
};

}  // namespace tideline::http
