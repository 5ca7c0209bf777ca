// Where the issuer of a site or an account listens. Stateless.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/address.h"
#include "core/base/result.h"

namespace tideline::authority {

inline constexpr std::uint16_t kIssuerPort = 7410;

// [HOST][:PORT], or an IPv6 address without brackets. The host stays empty if the text has none.
Result<Address> with_default_port(const std::string& text, std::uint16_t port);
// The address that --listen names, if this machine can listen there; without it, the one that `folder` has stored.
Result<Address> choose_issuer(const std::string& folder, const std::string& listen);
// Fails if this machine cannot listen at the host of that address, as after a change of its own.
Status check_issuer_host(const Address& issuer);
// As a word of a command that another machine runs.
std::string issuer_word(const Address& issuer);

}  // namespace tideline::authority
