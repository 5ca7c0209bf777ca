#include "net/access/succession.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "net/authority/own_authority.h"

namespace tideline::account {
namespace {

Result<std::vector<authority::CertificateRecord>> certificates_of(const authority::Authority& own, const std::string& name) {
  TIDELINE_TRY(auto ledger, authority::Ledger::open(own.folder()));
  return ledger.certificates(authority::Ledger::By::kName, name);
}

}  // namespace

Status revoke_unused_tokens(const authority::Authority& own, const std::string& name) {
  TIDELINE_TRY(auto ledger, authority::Ledger::open(own.folder()));
  TIDELINE_TRY(auto records, ledger.tokens());
  for (authority::TokenRecord& record : records) {
    if (record.grant.subject.name != name || !record.serial.empty() || std::exchange(record.revoked, true)) continue;
    TIDELINE_CHECK_OK(ledger.add(record));
  }
  return {};
}

Status revoke_predecessors(const authority::Authority& own, const trust::Identity& successor) {
  TIDELINE_TRY(const auto records, certificates_of(own, successor.name));
  const auto kept = std::ranges::find_if(records, [&](const auto& record) { return record.identity.serial == successor.serial; });
  // A predecessor may repeat its join.
  if (kept == records.end() || kept->revoked) return {};
  for (const authority::CertificateRecord& record : records) {
    if (record.key_id == kept->key_id || record.revoked || record.grant.lifetime == authority::kOwnLifetime) continue;
    TIDELINE_CHECK_OK(own.revoke_serial(record.identity.serial));
  }
  return {};
}

}  // namespace tideline::account
