// The holder's steps of a renewal, which the Renewer and a restart after expiry (join.h) share. Stateless; thread-safe.
#pragma once

#include <string>

#include "net/authority/protocol.h"

namespace tideline::authority {

// The root in the holder's folder that has signed its certificate.
Result<trust::Certificate> own_root(trust::Credentials& holder);

// A request for the revocation list and a late renewal, to send without a certificate. The issuer ignores the renewal unless the
// certificate has expired by its own clock.
Result<Request> late_renewal_request(trust::Credentials& holder, const X509& root);

// Puts the certificate of a reply into force, without storing it. False if the holder's lasts as long. kCorrupt unless `root` has
// signed it and it has the holder's key, name and role.
Result<bool> apply_renewal(trust::Credentials& holder, const X509& root, const std::string& pem);

}  // namespace tideline::authority
