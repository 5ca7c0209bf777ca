#include "net/access/account_invitation.h"

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/text.h"
#include "net/access/account.h"
#include "net/access/account_upkeep.h"
#include "net/authority/issuer_address.h"
#include "net/authority/own_authority.h"
#include "net/authority/succession.h"
#include "net/trust/names.h"

namespace tideline::account {
namespace {

constexpr std::chrono::milliseconds kLedgerPollPeriod{250};
// The ledger has the certificate a moment before the issuer has sent it.
constexpr std::chrono::seconds kReplyTime{1};

Result<std::string> inviting_folder(const std::string& node) {
  if (!is_node_name(node) || node == trust::kCoordinator || node == trust::kAnyNode)
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' cannot name the new node: expected {}, other than {}",
                                                          printable(node), kNodeNameRule, trust::kCoordinator)};
  if (const auto joined = joined_identity())
    return with_fix({ErrorCode::kInvalidArgument, fmt::format("this machine has joined another as '{}'", joined->name)},
                    "invite from that one");
  return authority::account_trust_folder();
}

Result<authority::TokenRecord> record_of(const authority::Token& token) {
  TIDELINE_TRY(const std::string folder, authority::account_trust_folder());
  TIDELINE_TRY(auto ledger, authority::Ledger::open(authority::file_in(folder, authority::kOwnAuthorityFolder)));
  TIDELINE_TRY(auto records, ledger.tokens(sha256(token.secret).hex()));
  if (records.empty() || records.front().revoked) return Error{ErrorCode::kUnauthenticated, "the token has been revoked"};
  return std::move(records.front());
}

}  // namespace

Result<Invitation> invite(const std::string& node, const std::string& listen) {
  TIDELINE_TRY(const std::string folder, inviting_folder(node));
  TIDELINE_TRY(const Address issuer, authority::choose_issuer(folder, listen));
  TIDELINE_TRY(const authority::Authority own, authority::open_own_authority(folder));
  TIDELINE_TRY(authority::Token token, authority::invite_by_token(own, node));
  TIDELINE_TRY(const auto lock, authority::FolderLock::take(folder));
  TIDELINE_CHECK_OK(authority::write_issuer(folder, issuer));
  return Invitation{issuer, std::move(token)};
}

Status invite_by_folder(const std::string& node, const std::string& out) {
  TIDELINE_TRY(const std::string folder, inviting_folder(node));
  TIDELINE_TRY(const authority::Authority own, authority::open_own_authority(folder));
  TIDELINE_CHECK_OK(authority::invite_by_folder(own, node, out));
  return {};
}

Status wait_until_joined(const Invitation& invitation, const CancelToken& cancel) {
  const Upkeep issuer({});
  while (!cancel.wait_for(kLedgerPollPeriod)) {
    TIDELINE_TRY(const authority::TokenRecord record, record_of(invitation.token));
    if (!record.serial.empty()) {
      cancel.wait_for(kReplyTime);
      return {};
    }
    if (trust::wall_now() > record.expires)
      return with_fix({ErrorCode::kDeadlineExceeded, "the token has expired unused"}, "repeat the invitation");
  }
  return Error{ErrorCode::kCancelled, "interrupted; the token stays valid, and works while a node of this account runs"};
}

}  // namespace tideline::account
