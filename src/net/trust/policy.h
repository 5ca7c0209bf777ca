// Policy: one version of a trust folder's files. It decides which peers are accepted, and holds the TLS settings. Immutable;
// thread-safe.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "net/trust/identity.h"
#include "net/trust/openssl.h"
#include "net/trust/revocations.h"

namespace tideline::trust {

enum class Side : std::uint8_t { kClient, kServer };

// The result of checking a chain of certificates.
struct Verdict {
  std::optional<Identity> identity = {};  // absent if the chain is rejected
  int error = 0;                          // X509_V_ERR_*, which selects the TLS alert
  std::string reason = {};                // "the certificate of 'edge' expired on ..."
  std::string fix = {};                   // "renew it"; may be empty
  std::string unknown_name = {};          // that a certificate from another authority claims

  // "context: reason; fix"
  Error to_error(ErrorCode code, const std::string& context) const { return with_fix({code, context + ": " + reason}, fix); }
};

class Policy {
 public:
  struct Files {
    std::vector<Certificate> authorities = {};
    std::vector<Certificate> chain = {};  // ours first
    Key key = nullptr;
    std::shared_ptr<const Revocations> revoked = std::make_shared<Revocations>();
  };
  // kInvalidArgument if our certificate has no identity, does not belong to the key, or is too weak.
  static Result<std::shared_ptr<const Policy>> make(Files files);
  static Result<std::shared_ptr<const Policy>> pinned(const Sha256& authority);

  // Absent if pinned.
  const std::optional<Identity>& identity() const { return identity_; }

  // `chain` is what a peer on `side` has presented, its own certificate first. REQUIRES: !chain.empty().
  Verdict verify(const std::vector<Certificate>& chain, Side side) const;
  // The same without validity periods, for a connection that is already established.
  Verdict review(const std::vector<Certificate>& chain, Side side) const;
  // REQUIRES: not pinned.
  Verdict verify_own(Side side) const { return verify(files_.chain, side); }

  // A copy that shares the certificates and the key.
  Files files() const;

  // What a handshake has found out about the peer.
  struct Peer {
    std::vector<Certificate> chain = {};
    Verdict verdict = {};
  };
  // A session for our `side`. Its handshake fills in `peer`. This object and `peer` outlive it.
  TlsSession new_session(Side side, Peer& peer) const;

 private:
  Policy() = default;
  Status make_context();
  Verdict judge(const std::vector<Certificate>& chain, Side side, bool checks_time) const;
  static int on_peer_chain(X509_STORE_CTX* presented, void* policy);

  Files files_;
  std::optional<Identity> identity_;
  std::optional<Sha256> pin_;
  TlsContext context_;
};

}  // namespace tideline::trust
