// Credentials: a trust folder, which is the certificate and key of this process and the authorities that it accepts.
//
// The files are checked for changes at most once a second while they are in use. Files that do not load, for example between the
// writes of a certificate and its key, leave the previous ones in force. A revocation stays in force as long as this object
// lives, whatever happens to the files. Thread-safe.
//
//   TIDELINE_TRY(const auto credentials, trust::Credentials::open("/etc/tideline/trust"));
//   const auto transport = make_tls_transport(credentials, {});
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "net/trust/identity.h"
#include "net/trust/openssl.h"
#include "net/trust/standing.h"

namespace tideline::trust {

// Where kCertificateFile is absent, the names of a Kubernetes TLS secret are read: ca.crt, tls.crt and tls.key.
inline constexpr std::string_view kAuthorityFile = "authority.pem";      // one or more root certificates
inline constexpr std::string_view kCertificateFile = "certificate.pem";  // ours, followed by the rest of its chain
inline constexpr std::string_view kKeyFile = "key.pem";
inline constexpr std::string_view kRevokedFile = "revoked.pem";  // optional: revocation lists; ca.crl is read too

class Policy;
class Revocations;

class Credentials {
 public:
  // kNotFound or kInvalidArgument name the file to correct. An expired or revoked certificate opens, so that it can be renewed.
  static Result<std::shared_ptr<Credentials>> open(const std::string& folder);
  // For joining: no certificate, and the only authority is the one with this fingerprint, which the server must send in its
  // chain. Validity periods are not checked, because a new board may not know the time.
  static Result<std::shared_ptr<Credentials>> pinned(const Sha256& authority);

  // Empty if pinned.
  const std::string& folder() const { return folder_; }
  // Ours. REQUIRES: not pinned.
  Identity identity();
  // REQUIRES: not pinned.
  Standing standing();
  // Whether peers with the same files would accept our certificate now; otherwise kUnauthenticated with the reason and the fix.
  Status check();
  // Reads the files now if they have changed.
  Status reload();
  // The files as last loaded. A new object after each change.
  std::shared_ptr<const Policy> policy();

  // What the issuer has sent applies at once, whether or not the folder can store it. The caller has verified the signatures.
  // REQUIRES: not pinned.
  //
  // Returns the number of entries that are new.
  Result<std::size_t> add_revocations(const Revocations& revocations);
  // The issuer has no revocations beyond those in force.
  void confirm_revocations();
  // False if ours lasts as long. kCorrupt unless it has our key, name and role. It stays in force until the folder has a
  // certificate that lasts longer, or another key.
  Result<bool> renew(std::vector<Certificate> chain);

 private:
  explicit Credentials(std::string folder) : folder_(std::move(folder)) {}

  std::shared_ptr<const Policy> current() TIDELINE_EXCLUDES(policy_mutex_);
  void replace(std::shared_ptr<const Policy> policy) TIDELINE_REQUIRES(change_mutex_);
  Result<std::size_t> remember(const Revocations& revocations) TIDELINE_REQUIRES(change_mutex_);
  Status load(bool has_changed) TIDELINE_REQUIRES(change_mutex_);

  const std::string folder_;
  std::atomic<SteadyTime> next_check_{};
  Mutex change_mutex_;
  std::string stamp_ TIDELINE_GUARDED_BY(change_mutex_);  // the files' sizes and times at the last attempt
  Status last_attempt_ TIDELINE_GUARDED_BY(change_mutex_);
  std::string renewed_serial_ TIDELINE_GUARDED_BY(change_mutex_);  // of the last renew()
  Mutex policy_mutex_;
  std::shared_ptr<const Policy> policy_ TIDELINE_GUARDED_BY(policy_mutex_);
  std::optional<SteadyTime> confirmed_ TIDELINE_GUARDED_BY(policy_mutex_);
};

}  // namespace tideline::trust
