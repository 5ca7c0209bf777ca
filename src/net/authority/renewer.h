// Renewer: keeps a trust folder current on a thread of its own. If the folder names an issuer, it fetches the revocation list and
// the renewed certificate, applies them, and stores them if it can. It warns in the log when the certificate is near its expiry
// or no longer accepted.
//
//   TIDELINE_TRY(const auto credentials, authority::open_renewing("/etc/tideline/trust"));
#pragma once

#include <memory>
#include <string>

#include "core/base/result.h"
#include "net/trust/credentials.h"

namespace tideline::authority {

// Credentials::open, with a Renewer that runs until the last copy of the pointer is released. It waits for the first exchange
// with the issuer: up to five seconds for a node or if a renewal is due, otherwise one. Callers in one process share a folder's
// credentials while any of them holds these, so none is without a revocation that another has seen. Thread-safe.
Result<std::shared_ptr<trust::Credentials>> open_renewing(const std::string& folder);

// What a site adds to the refreshes of its certificate. It is called on the Renewer's thread.
class Reporter {
 public:
  virtual ~Reporter() = default;
  // Whether a report should go now, before the next refresh is due.
  virtual bool is_due() = 0;
  // Request::report.
  virtual std::string report() = 0;
  // Reply::orders, which may be empty, or why the refresh has failed.
  virtual void take(const Result<std::string>& orders) = 0;
};
// Runs a Renewer for the trust folder of a site until the result is released. `reporter` must outlive that.
Result<std::shared_ptr<void>> keep_reporting(const std::string& folder, Reporter& reporter);

// A caller has authenticated itself from this host. While the issuer does not respond, the Renewer looks for it there. Does
// nothing unless `credentials` are from open_renewing(). Thread-safe.
void note_caller(const std::shared_ptr<trust::Credentials>& credentials, const std::string& host);

}  // namespace tideline::authority
