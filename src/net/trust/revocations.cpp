#include "net/trust/revocations.h"

#include <algorithm>
#include <cctype>

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "core/base/hash.h"
#include "net/trust/certificate.h"

namespace tideline::trust {
namespace {

// Of the canonical form, by which OpenSSL compares names.
unsigned long hash_of(const X509_NAME* name) { return X509_NAME_hash_ex(name, nullptr, nullptr, nullptr); }

Revocation revocation_of(const X509_REVOKED& entry) {
  return {serial_text(*X509_REVOKED_get0_serialNumber(&entry)), to_wall_time(*X509_REVOKED_get0_revocationDate(&entry))};
}

// A delta list uses such an entry to end a hold.
bool is_removal(const X509_REVOKED& entry) {
  const Owned<ASN1_ENUMERATED, ASN1_ENUMERATED_free> reason(
      static_cast<ASN1_ENUMERATED*>(X509_REVOKED_get_ext_d2i(&entry, NID_crl_reason, nullptr, nullptr)));
  return reason && ASN1_ENUMERATED_get(reason.get()) == CRL_REASON_REMOVE_FROM_CRL;
}

// In an indirect list, an entry can name another issuer for itself and those that follow (RFC 5280, section 5.3.3).
std::optional<unsigned long> named_issuer(const X509_REVOKED& entry) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(
      static_cast<GENERAL_NAMES*>(X509_REVOKED_get_ext_d2i(&entry, NID_certificate_issuer, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i)
    if (const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i); name->type == GEN_DIRNAME)
      return hash_of(name->d.directoryName);
  return std::nullopt;
}

// The built-in authority backdates thisUpdate, and numbers a list with the time of signing.
WallTime signing_time(const X509_CRL& list) {
  const WallTime update = to_wall_time(*X509_CRL_get0_lastUpdate(&list));
  const WallTime number{std::chrono::seconds(number_of(list))};
  return number > update && number <= update + 2 * kBackdateMax ? std::min(number, update + kBackdateMax) : update;
}

// Undoes the backdating: a tenth of the lifetime is an eleventh of the validity period.
WallTime issuing_time(const Identity& identity) {
  return identity.not_before + std::min(kBackdateMax, (identity.not_after - identity.not_before) / 11);
}

}  // namespace

std::vector<Revocation> entries_of(X509_CRL& list) {
  std::vector<Revocation> found;
  const STACK_OF(X509_REVOKED)* entries = X509_CRL_get_REVOKED(&list);
  for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) found.push_back(revocation_of(*sk_X509_REVOKED_value(entries, i)));
  return found;
}

std::int64_t number_of(const X509_CRL& list) {
  const Owned<ASN1_INTEGER, ASN1_INTEGER_free> found(
      static_cast<ASN1_INTEGER*>(X509_CRL_get_ext_d2i(&list, NID_crl_number, nullptr, nullptr)));
  std::int64_t number = 0;
  if (found && ASN1_INTEGER_get_int64(&number, found.get()) == 1) return number;
  ERR_clear_error();
  return 0;
}

std::string name_serial(std::string_view name) {
  std::string serial = "7" + sha256(name).hex().substr(0, 39);
  std::ranges::transform(serial, serial.begin(), [](unsigned char c) { return static_cast<char>(std::toupper(c)); });
  return serial;
}

Revocations::Revocations(X509_CRL& list) : signed_at_(signing_time(list)) {
  unsigned long issuer = hash_of(X509_CRL_get_issuer(&list));
  const STACK_OF(X509_REVOKED)* entries = X509_CRL_get_REVOKED(&list);
  for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
    const X509_REVOKED& entry = *sk_X509_REVOKED_value(entries, i);
    issuer = named_issuer(entry).value_or(issuer);
    if (is_removal(entry)) continue;
    const Revocation revocation = revocation_of(entry);
    entries_[{issuer, revocation.serial}] = revocation.time;
  }
  ERR_clear_error();
}

void Revocations::add(const Revocations& other) {
  for (const auto& [key, time] : other.entries_) {
    WallTime& known = entries_.try_emplace(key, time).first->second;
    known = std::max(known, time);
  }
  signed_at_ = std::max(signed_at_, other.signed_at_);
}

std::size_t Revocations::count_missing(const Revocations& other) const {
  return static_cast<std::size_t>(std::ranges::count_if(other.entries_, [&](const auto& entry) {
    const auto known = entries_.find(entry.first);
    return known == entries_.end() || known->second < entry.second;
  }));
}

bool Revocations::contains(const X509& certificate) const {
  if (entries_.empty()) return false;
  const unsigned long issuer = hash_of(X509_get_issuer_name(&certificate));
  if (entries_.contains({issuer, serial_text(*X509_get0_serialNumber(&certificate))})) return true;
  // A node or a caller may have the same name as the issuer.
  const auto identity = identity_of(certificate);
  if (!identity || identity->role == Role::kIssuer) return false;
  const auto named = entries_.find({issuer, name_serial(identity->name)});
  return named != entries_.end() && issuing_time(*identity) <= named->second;
}

}  // namespace tideline::trust
