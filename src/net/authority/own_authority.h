// An authority that is created at first use, with the certificates of the processes beside it. A site has one in its folder
// `trust`, and an account has one for all else (docs/internals/authority.md#files). Any number of processes may call at once.
#pragma once

#include <string>

#include "net/authority/authority.h"

namespace tideline::authority {

// In the folder that is given below.
inline constexpr std::string_view kOwnAuthorityFolder = "authority";
inline constexpr Seconds kOwnLifetime = kRootLifetime / 2;

// `trust` in the account's state folder. It is not created.
Result<std::string> account_trust_folder();

Result<Authority> open_own_authority(const std::string& folder);
// The path of the trust folder `name` in `folder`, which is issued to `subject` if it is missing. It needs no issuer: it lasts
// half as long as the authority, and shares its revocation list.
Result<std::string> own_trust_folder(const std::string& folder, std::string_view name, const Subject& subject);

}  // namespace tideline::authority
