// Admitting another machine to the account's authority, for clusters that are no site. Stateless.
#pragma once

#include <string>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/authority/token.h"

namespace tideline::account {

struct Invitation {
  Address issuer;
  authority::Token token;
};

// `listen`: HOST[:PORT] of the issuer from now on; empty: as before. Revokes the unused tokens of that name.
// kInvalidArgument if the account has joined another.
Result<Invitation> invite(const std::string& node, const std::string& listen);
// For a machine that cannot reach this one: writes its trust folder, which does not renew.
Status invite_by_folder(const std::string& node, const std::string& out);
// Runs the issuer, unless a service of the account does, until the token has been used. kDeadlineExceeded once it has expired,
// kUnauthenticated if it is revoked, kCancelled.
Status wait_until_joined(const Invitation& invitation, const CancelToken& cancel);

}  // namespace tideline::account
