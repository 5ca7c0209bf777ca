// Joining: a host creates its key and exchanges a token for a certificate. The key never leaves its trust folder.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/trust/identity.h"

namespace tideline::authority {

struct JoinOptions {
  Address issuer;
  std::string token_file;
  std::string folder;
  // If set, a token for another name or role is refused and stays unused.
  std::string name = {};
  std::optional<trust::Role> role = {};
  // How long an unreachable issuer is retried.
  std::chrono::nanoseconds patience = std::chrono::nanoseconds::max();
  // For a daemon, which must start whenever it can: if the folder has a valid certificate, a missing token file is no error, and
  // a new token is tried once. An expired certificate is renewed if there is no token that works.
  bool keeps_valid_certificate = false;
  // Refuse a token of another authority than the folder has, because the machines of that one would lose this host.
  bool keeps_authority = false;
};

// Returns the folder's identity. If it has a valid certificate from this token, only the issuer's address is updated.
// If that certificate has expired, it is renewed (Authority::renew_late).
// kUnauthenticated or kPermissionDenied for a refused token or a wrong server, kCancelled, or the last error of the connection.
Result<trust::Identity> join(const JoinOptions& options, const CancelToken& cancel);

}  // namespace tideline::authority
