#include "net/http/password_checker.h"

#include <algorithm>

#include <crypt.h>
#include <openssl/crypto.h>

#include "core/base/guard.h"
#include "core/platform/host.h"

namespace tideline::http {
namespace {

// Entries of each cache, and clients whose failures are counted.
constexpr std::size_t kRememberedMax = 4096;
// After a failure the thread pauses for three times the processor time that it took, and at least this long.
constexpr std::chrono::milliseconds kFailurePauseMin{50};
constexpr int kPausesPerFailure = 3;
// Failures are forgotten when there has been none for this long.
constexpr std::chrono::minutes kFailureMemory{10};

bool is_valid_login(const PasswordChecker::Hashes& hashes, const Login& login) {
  if (hashes.empty()) return false;
  const auto user = hashes.find(login.user);
  // An unknown user takes as long as a known one.
  const std::string& expected = (user == hashes.end() ? hashes.begin() : user)->second;
  const auto scratch = std::make_unique<crypt_data>();
  const char* const computed = ::crypt_rn(login.password.c_str(), expected.c_str(), scratch.get(), sizeof(crypt_data));
  return computed != nullptr && std::string_view(computed).size() == expected.size() &&
         CRYPTO_memcmp(computed, expected.data(), expected.size()) == 0 && user != hashes.end();
}

}  // namespace

void PasswordChecker::set_hashes(Hashes hashes) {
  const std::lock_guard lock(mutex_);
  hashes_ = std::make_shared<const Hashes>(std::move(hashes));
  accepted_.clear();
  refused_.clear();
}

Verdict PasswordChecker::check(const Login& login, const std::string& client) {
  const Sha256 digest = sha256(salt_ + login.user + ':' + login.password);
  const std::lock_guard lock(mutex_);
  if (accepted_.contains(digest)) return Verdict::kAccepted;
  if (refused_.contains(digest) || hashes_->empty()) return Verdict::kRefused;
  if (std::ranges::find(attempts_, digest, &Attempt::digest) == attempts_.end()) {
    const auto queued = static_cast<std::size_t>(std::ranges::count(attempts_, client, &Attempt::client));
    // The second half of the queue is reserved for the first attempt of clients without failures.
    const bool is_first = queued == 0 && failures_of(client) == 0;
    if (queued >= kAttemptsPerClientMax || attempts_.size() >= (is_first ? kAttemptsMax : kAttemptsMax / 2))
      return Verdict::kBusy;
    attempts_.push_back({.digest = digest, .login = login, .client = client});
  }
  schedule();
  return Verdict::kPending;
}

std::size_t PasswordChecker::failures_of(const std::string& client) const {
  const auto found = failures_.find(client);
  return found == failures_.end() ? 0 : found->second;
}

void PasswordChecker::schedule() {
  if (!is_scheduled_ && !attempts_.empty()) is_scheduled_ = thread_.post([this] { hash_next(); }, paused_until_);
}

void PasswordChecker::hash_next() {
  std::unique_lock lock(mutex_);
  if (std::chrono::steady_clock::now() > paused_until_ + kFailureMemory) failures_.clear();
  // Only this thread removes attempts, so the iterator stays valid without the lock.
  const auto attempt = std::ranges::min_element(attempts_, {}, [this](const Attempt& one) { return failures_of(one.client); });
  const auto hashes = hashes_;
  guarded("checking a password", [&] {
    lock.unlock();
    const Nanos begin = thread_cpu_time();
    const bool is_valid = is_valid_login(*hashes, attempt->login);
    const Nanos cost = thread_cpu_time() - begin;
    lock.lock();
    // After a reload the outcome is stale; the request queues its login again.
    if (hashes == hashes_) {
      std::set<Sha256>& cache = is_valid ? accepted_ : refused_;
      if (cache.size() >= kRememberedMax) cache.erase(cache.begin());
      cache.insert(attempt->digest);
    }
    if (is_valid) return;
    paused_until_ = std::chrono::steady_clock::now() + std::max<Nanos>(kFailurePauseMin, kPausesPerFailure * cost);
    if (failures_.size() >= kRememberedMax) failures_.clear();
    ++failures_[attempt->client];
  });
  if (!lock.owns_lock()) lock.lock();
  attempts_.erase(attempt);
  is_scheduled_ = false;
  schedule();
}

}  // namespace tideline::http
