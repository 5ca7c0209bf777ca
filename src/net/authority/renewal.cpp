#include "net/authority/renewal.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "net/trust/policy.h"

namespace tideline::authority {

Result<trust::Certificate> own_root(trust::Credentials& holder) {
  trust::Policy::Files files = holder.policy()->files();
  for (trust::Certificate& root : files.authorities)
    if (is_signed_by(*files.chain.front(), *root)) return std::move(root);
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("no root in '{}' has signed its certificate", printable(holder.folder(), 400))};
}

Result<Request> late_renewal_request(trust::Credentials& holder, const X509& root) {
  const auto policy = holder.policy();
  TIDELINE_TRY(std::string signing_request, make_signing_request(*policy->files().key));
  return Request{.late_renewal = LateRenewal{policy->identity()->serial, std::move(signing_request)},
                 .revocation_number = revocation_number(holder.folder(), root)};
}

Result<bool> apply_renewal(trust::Credentials& holder, const X509& root, const std::string& pem) {
  auto chain = trust::parse_certificates(pem);
  if (!chain || !is_signed_by(*chain->front(), root))
    return Error{ErrorCode::kCorrupt, "the issuer sent a certificate that our authority has not signed"};
  return holder.renew(std::move(*chain));
}

}  // namespace tideline::authority
