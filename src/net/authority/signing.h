// Creating keys, certificates, certificate requests and revocation lists with OpenSSL. Keys are P-256. Stateless; thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "net/trust/identity.h"
#include "net/trust/openssl.h"
#include "net/trust/revocations.h"

namespace tideline::authority {

using Seconds = std::chrono::seconds;
using trust::Revocation;
using trust::WallTime;

// Whom a certificate is for.
struct Subject {
  std::string name;
  trust::Role role = trust::Role::kNode;
  std::vector<std::string> hosts = {};  // further DNS names and IP addresses, for HTTPS
};
// As opposed to a name.
bool is_ip_address(const std::string& text);
// kInvalidArgument for a bad name or host.
Status check_subject(const Subject& subject);

struct Validity {
  WallTime not_before;
  WallTime not_after;
};
// From now on. It begins a tenth of the lifetime ago, at most an hour, for peers whose clocks are behind.
Validity valid_for(Seconds lifetime);
// When a third of the certificate's lifetime is left.
WallTime renewal_time(const trust::Identity& identity);

struct Root {
  trust::Certificate certificate;
  trust::Key key;
};

// From OpenSSL's generator, as lower-case hexadecimal digits.
Result<std::string> random_hex(std::size_t bytes);
Result<trust::Key> make_key();
Result<Root> make_root(Seconds lifetime);
// `key` needs only its public part.
Result<trust::Certificate> sign_certificate(const Root& root, const Subject& subject, EVP_PKEY& key, const Validity& validity);
// For a web server: without a role, and not for clients. REQUIRES: each host passes check_subject().
Result<trust::Certificate> sign_https_certificate(const Root& root, std::span<const std::string> hosts, EVP_PKEY& key,
                                                  const Validity& validity);
// The list is valid as long as the root, because folders without an issuer cannot refresh it.
Result<trust::RevocationList> sign_revocation_list(const Root& root, std::span<const Revocation> revoked, std::int64_t number);

// A PKCS#10 request in PEM, which proves that its sender has the private key.
Result<std::string> make_signing_request(EVP_PKEY& key);
// The public key of such a request; nothing else in it is used. kInvalidArgument unless it is P-256 and has signed the request.
Result<trust::Key> key_of_signing_request(std::string_view pem);

Result<std::string> to_pem(const X509& certificate);
Result<std::string> to_pem(const X509_CRL& list);
Result<std::string> private_key_pem(const EVP_PKEY& key);
// SHA-256 of the public key's DER encoding, in hexadecimal.
Result<std::string> key_id(const EVP_PKEY& key);
// The DNS names and IP addresses among its alternative names.
std::vector<std::string> hosts_of(const X509& certificate);

}  // namespace tideline::authority
