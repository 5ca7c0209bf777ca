// Reading certificates, keys and revocation lists. Stateless; thread-safe. Errors are kInvalidArgument and name no file.
//
// Text around the PEM blocks, a byte order mark and CRLF line ends are accepted.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "net/trust/identity.h"
#include "net/trust/openssl.h"

namespace tideline::trust {

// Of a PEM file. A revocation list of this size has about 80,000 entries.
inline constexpr std::uint64_t kPemBytesMax = std::uint64_t{4} << 20U;

// At least one, in the order of the text.
Result<std::vector<Certificate>> parse_certificates(std::string_view pem);
// Also in DER.
Result<std::vector<RevocationList>> parse_revocation_lists(std::string_view bytes);
// A private key without a passphrase.
Result<Key> parse_key(std::string_view pem);

// The name is the subject's common name, or else the first DNS name. The role is an organisational unit (OU=node) or a URI name
// (urn:tideline:role:node). A certificate with no role, or with several, has no identity.
Result<Identity> identity_of(const X509& certificate);
// Whether both have the same key, name and role.
bool has_same_holder(const X509& one, const X509& other);
// The same, and `later` lasts longer.
bool is_renewal_of(const X509& later, const X509& earlier);
// SHA-256 of the DER encoding.
Sha256 fingerprint(const X509& certificate);
// Hexadecimal, upper case.
std::string serial_text(const ASN1_INTEGER& serial);
WallTime to_wall_time(const ASN1_TIME& time);

}  // namespace tideline::trust
