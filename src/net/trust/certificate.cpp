#include "net/trust/certificate.h"

#include <algorithm>
#include <cctype>
#include <ctime>
#include <set>

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "core/base/name.h"
#include "core/base/text.h"

namespace tideline::trust {
namespace {

constexpr std::string_view kRoleUri = "urn:tideline:role:";

Error malformed(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// Without it OpenSSL prompts on the terminal.
int no_passphrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* /*user*/) { return -1; }

// OpenSSL skips a block whose lines are indented, as after a copy from a YAML file, and any block behind a byte order mark.
Result<Bio> open_pem(std::string_view pem) {
  if (pem.size() > kPemBytesMax) return malformed(fmt::format("a PEM file may have at most {} bytes", kPemBytesMax));
  Bio bio(BIO_new(BIO_s_mem()));
  if (!bio) throw std::bad_alloc();
  while (!pem.empty()) {
    std::string_view line = pem.substr(0, pem.find('\n'));
    pem.remove_prefix(std::min(pem.size(), line.size() + 1));
    line.remove_prefix(std::min(line.size(), line.find_first_not_of(" \t\r\xEF\xBB\xBF")));
    if (line.empty()) continue;
    if (BIO_write(bio.get(), line.data(), static_cast<int>(line.size())) <= 0 || BIO_write(bio.get(), "\n", 1) <= 0)
      throw std::bad_alloc();
  }
  BIO_set_mem_eof_return(bio.get(), 0);
  return bio;
}

template <class Handle, class Read>
Result<std::vector<Handle>> parse_all(std::string_view pem, std::string_view what, std::string_view label, Read read) {
  TIDELINE_TRY(const Bio bio, open_pem(pem));
  ERR_clear_error();
  std::vector<Handle> found;
  while (Handle next{read(bio.get(), nullptr, no_passphrase, nullptr)}) found.push_back(std::move(next));
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
    return malformed(fmt::format("{} {} is damaged ({})", what, found.size() + 1, openssl_reason()));
  ERR_clear_error();
  if (found.empty()) return malformed(fmt::format("found no {}; expected UTF-8 text with -----BEGIN {}-----", what, label));
  return found;
}

std::string text_of(const ASN1_STRING* value) {
  unsigned char* bytes = nullptr;
  const int size = ASN1_STRING_to_UTF8(&bytes, value);
  if (size < 0) return {};
  std::string text(reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size));
  OPENSSL_free(bytes);
  return text;
}

std::vector<std::string> subject_values(const X509& certificate, int field) {
  const X509_NAME* subject = X509_get_subject_name(&certificate);
  std::vector<std::string> values;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, field, at)) >= 0;)
    values.push_back(text_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))));
  return values;
}

// `type` is GEN_DNS or GEN_URI.
std::vector<std::string> alternative_names(const X509& certificate, int type) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> values;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i)
    if (const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i); name->type == type)
      values.push_back(text_of(name->d.ia5));
  return values;
}

// Empty unless all of `bytes` are lists in DER.
std::vector<RevocationList> parse_der_lists(std::string_view bytes) {
  std::vector<RevocationList> lists;
  const auto* next = reinterpret_cast<const unsigned char*>(bytes.data());
  for (const unsigned char* const end = next + bytes.size(); next < end;) {
    if (lists.emplace_back(d2i_X509_CRL(nullptr, &next, end - next))) continue;
    ERR_clear_error();
    return {};
  }
  return lists;
}

}  // namespace

Result<std::vector<Certificate>> parse_certificates(std::string_view pem) {
  return parse_all<Certificate>(pem, "certificate", "CERTIFICATE", PEM_read_bio_X509);
}

Result<std::vector<RevocationList>> parse_revocation_lists(std::string_view bytes) {
  if (bytes.size() <= kPemBytesMax)
    if (std::vector<RevocationList> lists = parse_der_lists(bytes); !lists.empty()) return lists;
  return parse_all<RevocationList>(bytes, "revocation list", "X509 CRL", PEM_read_bio_X509_CRL);
}

Result<Key> parse_key(std::string_view pem) {
  TIDELINE_TRY(const Bio bio, open_pem(pem));
  Key key(PEM_read_bio_PrivateKey(bio.get(), nullptr, no_passphrase, nullptr));
  ERR_clear_error();
  if (key) return key;
  if (pem.find("ENCRYPTED") != std::string_view::npos)
    return malformed("the key has a passphrase; remove it with `openssl pkey -in FILE -out key.pem`");
  return malformed("found no intact private key; expected UTF-8 text with -----BEGIN PRIVATE KEY-----");
}

Result<Identity> identity_of(const X509& certificate) {
  std::vector<std::string> names = subject_values(certificate, NID_commonName);
  if (names.size() > 1) return malformed("the certificate has several common names");
  if (names.empty()) names = alternative_names(certificate, GEN_DNS);
  if (names.empty()) return malformed("the certificate has neither a common name nor a DNS name");
  const std::string& name = names.front();
  if (!is_node_name(name))
    return malformed(fmt::format("the certificate's name is '{}'; a name is {}", printable(name), kNodeNameRule));

  std::set<Role> roles;
  for (const std::string& unit : subject_values(certificate, NID_organizationalUnitName))
    if (const auto role = parse_role(unit)) roles.insert(*role);
  for (const std::string& uri : alternative_names(certificate, GEN_URI))
    if (const auto role = uri.starts_with(kRoleUri) ? parse_role(uri.substr(kRoleUri.size())) : std::nullopt) roles.insert(*role);
  if (roles.size() != 1) {
    return malformed(
        fmt::format("the certificate of '{}' has {}; issue it with one of OU=node, OU=caller and OU=observer, or the "
                    "URI name {}ROLE",
                    name, roles.empty() ? "no role" : "several roles", kRoleUri));
  }
  return Identity{.name = name,
                  .role = *roles.begin(),
                  .serial = serial_text(*X509_get0_serialNumber(&certificate)),
                  .not_before = to_wall_time(*X509_get0_notBefore(&certificate)),
                  .not_after = to_wall_time(*X509_get0_notAfter(&certificate))};
}

bool has_same_holder(const X509& one, const X509& other) {
  const auto first = identity_of(one), second = identity_of(other);
  return first && second && first->name == second->name && first->role == second->role &&
         X509_PUBKEY_eq(X509_get_X509_PUBKEY(&one), X509_get_X509_PUBKEY(&other)) == 1;
}

bool is_renewal_of(const X509& later, const X509& earlier) {
  return has_same_holder(later, earlier) &&
         to_wall_time(*X509_get0_notAfter(&later)) > to_wall_time(*X509_get0_notAfter(&earlier));
}

Sha256 fingerprint(const X509& certificate) {
  Sha256 hash;
  if (X509_digest(&certificate, EVP_sha256(), hash.bytes.data(), nullptr) != 1) throw std::bad_alloc();
  return hash;
}

std::string serial_text(const ASN1_INTEGER& serial) {
  std::string text;
  for (int i = 0; i < ASN1_STRING_length(&serial); ++i) text += fmt::format("{:02X}", ASN1_STRING_get0_data(&serial)[i]);
  return text;
}

WallTime to_wall_time(const ASN1_TIME& time) {
  std::tm parts{};
  // Verification rejects a certificate with a malformed time.
  if (ASN1_TIME_to_tm(&time, &parts) != 1) return {};
  return WallTime(std::chrono::seconds(::timegm(&parts)));
}

}  // namespace tideline::trust
