#include "net/authority/succession.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/platform/private_file.h"
#include "net/authority/own_authority.h"
#include "net/trust/credentials.h"

namespace tideline::authority {
namespace {

Result<std::vector<CertificateRecord>> certificates_of(const Authority& own, const std::string& name) {
  TIDELINE_TRY(auto ledger, Ledger::open(own.folder()));
  return ledger.certificates(Ledger::By::kName, name);
}

Status revoke_earlier_tokens(const Authority& own, const std::string& name) {
  TIDELINE_TRY(auto ledger, Ledger::open(own.folder()));
  TIDELINE_TRY(auto records, ledger.tokens());
  for (TokenRecord& record : records) {
    if (record.grant.subject.name != name || !record.serial.empty() || std::exchange(record.revoked, true)) continue;
    TIDELINE_CHECK_OK(ledger.add(record));
  }
  return {};
}

}  // namespace

Result<Token> invite_by_token(const Authority& own, const std::string& node, trust::Role role) {
  TIDELINE_CHECK_OK(revoke_earlier_tokens(own, node));
  return own.make_token({{node, role}, kRenewedLifetime}, kTokenLifetime);
}

Result<trust::Identity> invite_by_folder(const Authority& own, const std::string& node, const std::string& out) {
  TIDELINE_TRY(trust::Identity issued, own.issue({{node, trust::Role::kNode}, kManualLifetime}, out));
  TIDELINE_CHECK_OK(revoke_earlier_tokens(own, node));
  TIDELINE_CHECK_OK(revoke_predecessors(own, issued));
  // The folder has no issuer, from which it could fetch the newer list.
  TIDELINE_TRY(const std::string revoked, own.revocation_list_pem());
  TIDELINE_CHECK_OK(write_private_file(file_in(out, trust::kRevokedFile), revoked));
  return issued;
}

Status revoke_predecessors(const Authority& own, const trust::Identity& successor) {
  if (successor.role != trust::Role::kNode && successor.role != trust::Role::kSite) return {};
  TIDELINE_TRY(const auto records, certificates_of(own, successor.name));
  const auto kept = std::ranges::find_if(records, [&](const auto& record) { return record.identity.serial == successor.serial; });
  // A predecessor may repeat its join.
  if (kept == records.end() || kept->revoked) return {};
  for (const CertificateRecord& record : records) {
    const bool is_invited_node = record.identity.role == successor.role && record.grant.lifetime != kOwnLifetime;
    if (is_invited_node && record.key_id != kept->key_id && !record.revoked)
      TIDELINE_CHECK_OK(own.revoke_serial(record.identity.serial));
  }
  return {};
}

}  // namespace tideline::authority
