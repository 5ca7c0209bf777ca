// Renewer: keeps a trust folder current on a thread of its own. If the folder names an issuer, it fetches the revocation list and
// the renewed certificate. It warns in the log when the certificate is near its expiry or no longer accepted.
//
//   TIDELINE_TRY(const auto credentials, authority::open_renewing("/etc/tideline/trust"));
#pragma once

#include <memory>
#include <string>

#include "core/base/result.h"
#include "net/trust/credentials.h"

namespace tideline::authority {

// Credentials::open, with a Renewer that runs until the last copy of the pointer is released. A short command may release it
// before the first exchange with the issuer has ended; that waits for up to a second, or five if a renewal is due.
Result<std::shared_ptr<trust::Credentials>> open_renewing(const std::string& folder);

}  // namespace tideline::authority
