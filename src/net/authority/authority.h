// Authority: a certificate authority in a folder. Thread-safe, and any number of processes may use one folder at once.
//
//   authority.pem, authority-key.pem   the root certificate and its key
//   ledger.sqlite                      certificates and hashes of tokens (ledger.h)
//   revoked.pem                        the revocation list
//   issuer/                            the trust folder of `tideline trust serve`
//
//   TIDELINE_TRY(const auto authority, Authority::create("ca"));
//   TIDELINE_TRY(const auto identity, authority.issue({{"gateway", trust::Role::kNode}, kRenewedLifetime}, "gateway-trust"));
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/address.h"
#include "core/base/hash.h"
#include "net/authority/ledger.h"
#include "net/authority/token.h"

namespace tideline::authority {

inline constexpr Seconds kDay = std::chrono::hours(24);
// How long after its expiry a certificate can still be renewed: a season, for a machine that is switched off over the winter.
inline constexpr Seconds kLateRenewalPeriod = 90 * kDay;
// Defaults.
inline constexpr Seconds kRenewedLifetime = 90 * kDay;
inline constexpr Seconds kManualLifetime = 365 * kDay;
inline constexpr Seconds kRootLifetime = 20 * 365 * kDay;
inline constexpr Seconds kTokenLifetime = std::chrono::hours(1);

struct Revoked {
  std::vector<trust::Identity> certificates;  // also those that were revoked before
  int tokens = 0;
  std::string unknown_serial = {};  // revoked, although the ledger has no such certificate
};

// A request to exchange a token for a certificate.
struct Application {
  std::string secret;
  std::string signing_request;  // PEM
  // If set, the token must be for them; otherwise it is refused and stays unused.
  std::string name = {};
  std::optional<trust::Role> role = {};
};

// A request to renew a certificate that has expired, and so cannot be presented in a handshake.
struct LateRenewal {
  std::string serial;
  std::string signing_request;  // PEM; it proves that the sender has the certificate's key
};
// Whether the holder of a certificate still belongs to the site. An error, usually kUnauthenticated, refuses it.
using MemberCheck = std::function<Status(const trust::Identity& holder)>;

class Authority {
 public:
  // kInvalidArgument if the folder has any file of an authority.
  static Result<Authority> create(const std::string& folder);
  static Result<Authority> open(const std::string& folder);

  const std::string& folder() const { return folder_; }
  const X509& root() const { return *root_.certificate; }
  const std::string& root_pem() const { return root_pem_; }
  Result<std::string> revocation_list_pem() const;

  // Creates a key and writes the trust folder `out`, in place of what it held.
  Result<trust::Identity> issue(const Grant& grant, const std::string& out, const std::optional<Address>& issuer = {}) const;
  Result<Token> make_token(const Grant& grant, Seconds expires_in) const;
  // Every certificate issued to the name so far, also one that the ledger lacks, and its unused tokens. kNotFound if the ledger
  // has neither.
  Result<Revoked> revoke_name(const std::string& name) const;
  // The certificate and all others with its key, which are its renewals. Colons and lower case are accepted.
  // The ledger need not have it.
  Result<Revoked> revoke_serial(const std::string& text) const;
  // Writes revoked.pem from the ledger. Entries that only the file has are added to the ledger first.
  Status publish_revocations() const;

  // Uses the token up. The same token and key return the same certificate again, in case a reply was lost. kUnauthenticated for
  // a token that is unknown, expired, revoked or used.
  Result<CertificateRecord> redeem(const Application& application) const;
  // The latest certificate with the key of this one; a new one if that is due. kUnauthenticated if this one is unknown, expired
  // or revoked. REQUIRES: the requester has proven that it holds the certificate.
  Result<CertificateRecord> renew(const std::string& serial) const;
  // A new certificate with the same key, name and role; the same one again while it is valid, in case a reply was lost. Nothing
  // if the certificate has not expired. kUnauthenticated unless it is in the ledger, has the request's key, is not revoked, is
  // the newest of its name, expired within kLateRenewalPeriod, and passes `check_member`, which may be null.
  Result<std::optional<CertificateRecord>> renew_late(const LateRenewal& request, const MemberCheck& check_member) const;
  // The issuer's trust folder, whose certificate is created or renewed if needed.
  Result<std::string> refresh_issuer_folder() const;

 private:
  Authority(std::string folder, Root root, std::string root_pem)
      : folder_(std::move(folder)), root_(std::move(root)), root_pem_(std::move(root_pem)) {}
  WallTime end() const;
  Status check(const Grant& grant) const;
  Result<CertificateRecord> sign(Ledger& ledger, const Grant& grant, EVP_PKEY& key, const std::string& token_hash = "") const;
  Result<Revoked> revoke(Ledger& ledger, Ledger::By by, const std::string& value) const;
  Status adopt_listed(Ledger& ledger) const;
  Status publish(Ledger& ledger) const;

  std::string folder_;
  Root root_;
  std::string root_pem_;
};

}  // namespace tideline::authority
