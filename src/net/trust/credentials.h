// Credentials: a trust folder, which is the certificate and key of this process and the authorities that it accepts.
//
// The files are checked for changes at most once a second while they are in use. Files that do not load, for example between the
// writes of a certificate and its key, leave the previous ones in force. Thread-safe.
//
//   TIDELINE_TRY(const auto credentials, trust::Credentials::open("/etc/tideline/trust"));
//   const auto transport = make_node_transport(credentials);
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "net/trust/identity.h"

namespace tideline::trust {

// Where kCertificateFile is absent, the names of a Kubernetes TLS secret are read: ca.crt, tls.crt, tls.key and ca.crl.
inline constexpr std::string_view kAuthorityFile = "authority.pem";      // one or more root certificates
inline constexpr std::string_view kCertificateFile = "certificate.pem";  // ours, followed by the rest of its chain
inline constexpr std::string_view kKeyFile = "key.pem";
inline constexpr std::string_view kRevokedFile = "revoked.pem";  // optional: revocation lists

class Policy;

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
  // Whether peers with the same files would accept our certificate now; otherwise kUnauthenticated with the reason and the fix.
  Status check();
  // Reads the files now if they have changed.
  Status reload();
  // The files as last loaded. A new object after each change.
  std::shared_ptr<const Policy> policy();

 private:
  explicit Credentials(std::string folder) : folder_(std::move(folder)) {}

  const std::string folder_;
  std::atomic<SteadyTime> next_check_{};
  std::mutex reload_mutex_;
  std::string stamp_;    // guarded by reload_mutex_: the files' sizes and times at the last attempt
  Status last_attempt_;  // guarded by reload_mutex_
  std::mutex policy_mutex_;
  std::shared_ptr<const Policy> policy_;  // guarded by policy_mutex_
};

}  // namespace tideline::trust
