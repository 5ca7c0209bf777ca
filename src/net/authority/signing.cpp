#include "net/authority/signing.h"

#include <algorithm>
#include <array>
#include <cctype>

#include <arpa/inet.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include "core/base/hash.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "net/trust/certificate.h"

namespace tideline::authority {
namespace {

using SigningRequest = trust::Owned<X509_REQ, X509_REQ_free>;
using Asn1Integer = trust::Owned<ASN1_INTEGER, ASN1_INTEGER_free>;
using Asn1Time = trust::Owned<ASN1_TIME, ASN1_TIME_free>;
using Extension = trust::Owned<X509_EXTENSION, X509_EXTENSION_free>;

// Keeps a certificate within a few kilobytes.
constexpr std::size_t kHostsMax = 16;

Error openssl_failure(std::string_view action) {
  return {ErrorCode::kInternal, fmt::format("cannot {}: {}", action, trust::openssl_reason())};
}

// RFC 1123. A last label of digits would read as an address.
bool is_dns_name(std::string_view text) {
  if (text.empty() || text.size() > 253 || text.back() == '.') return false;
  const std::vector<std::string> labels = split(text, '.');
  const auto is_label = [](const std::string& label) {
    return !label.empty() && label.size() <= 63 && label.front() != '-' && label.back() != '-' &&
           std::ranges::all_of(label, [](unsigned char c) { return c < 128 && (std::isalnum(c) != 0 || c == '-'); });
  };
  return std::ranges::all_of(labels, is_label) && !is_digits(labels.back());
}

// In the syntax of OpenSSL's configuration files; check_subject() keeps its separators out.
std::string alternative_names(const Subject& subject) {
  std::string names = is_dns_name(subject.name) ? ",DNS:" + subject.name : "";
  for (const std::string& host : subject.hosts)
    if (host != subject.name || is_ip_address(host)) names += (is_ip_address(host) ? ",IP:" : ",DNS:") + host;
  return names.empty() ? names : names.substr(1);
}

Asn1Time to_asn1(WallTime time) { return Asn1Time(ASN1_TIME_set(nullptr, time.time_since_epoch().count())); }

Asn1Integer serial_from_hex(const std::string& hex) { return Asn1Integer(s2i_ASN1_INTEGER(nullptr, ("0x" + hex).c_str())); }

bool add_name_part(X509& certificate, int nid, std::string_view text) {
  return X509_NAME_add_entry_by_NID(X509_get_subject_name(&certificate), nid, MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(text.data()), static_cast<int>(text.size()), -1,
                                    0) == 1;
}

bool add_extension(X509& certificate, X509& issuer, int nid, const std::string& value) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, &issuer, &certificate, nullptr, nullptr, 0);
  const Extension extension(X509V3_EXT_nconf_nid(nullptr, &context, nid, value.c_str()));
  return extension && X509_add_ext(&certificate, extension.get(), -1) == 1;
}

// With a serial number, a key and a validity period.
Result<trust::Certificate> blank_certificate(EVP_PKEY& key, const Validity& validity) {
  TIDELINE_TRY(std::string digits, random_hex(16));
  digits[0] = '4';  // positive, and always 32 digits
  const Asn1Integer serial = serial_from_hex(digits);
  const Asn1Time from = to_asn1(validity.not_before), until = to_asn1(validity.not_after);
  trust::Certificate certificate(X509_new());
  X509* made = certificate.get();
  if (!made || !serial || !from || !until || X509_set_version(made, X509_VERSION_3) != 1 ||
      X509_set_serialNumber(made, serial.get()) != 1 || X509_set1_notBefore(made, from.get()) != 1 ||
      X509_set1_notAfter(made, until.get()) != 1 || X509_set_pubkey(made, &key) != 1)
    return openssl_failure("create a certificate");
  return certificate;
}

template <class Write>
Result<std::string> written_text(const Write& write) {
  const trust::Bio memory(BIO_new(BIO_s_mem()));
  if (!memory || write(memory.get()) != 1) return openssl_failure("encode a key or certificate");
  char* data = nullptr;
  const long size = BIO_ctrl(memory.get(), BIO_CTRL_INFO, 0, static_cast<void*>(&data));
  return std::string(data, static_cast<std::size_t>(size));
}

}  // namespace

bool is_ip_address(const std::string& text) {
  in6_addr address{};
  return ::inet_pton(AF_INET, text.c_str(), &address) == 1 || ::inet_pton(AF_INET6, text.c_str(), &address) == 1;
}

Status check_subject(const Subject& subject) {
  if (!is_node_name(subject.name))
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}': a name is {}", printable(subject.name), kNodeNameRule)};
  if (subject.hosts.size() > kHostsMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("a certificate has at most {} hosts", kHostsMax)};
  for (const std::string& host : subject.hosts)
    if (!is_dns_name(host) && !is_ip_address(host))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("host '{}' is neither a DNS name nor an IP address", printable(host))};
  return {};
}

Validity valid_for(Seconds lifetime) {
  const WallTime now = trust::wall_now();
  return {now - std::min(trust::kBackdateMax, lifetime / 10), now + lifetime};
}

WallTime renewal_time(const trust::Identity& identity) {
  return identity.not_after - (identity.not_after - identity.not_before + Seconds(2)) / 3;
}

Result<std::string> random_hex(std::size_t bytes) {
  std::vector<unsigned char> random(bytes);
  if (RAND_bytes(random.data(), static_cast<int>(bytes)) != 1) return openssl_failure("generate random bytes");
  std::string hex;
  for (const unsigned char byte : random) hex += fmt::format("{:02x}", byte);
  return hex;
}

Result<trust::Key> make_key() {
  trust::Key key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  if (!key) return openssl_failure("generate a key");
  return key;
}

Result<Root> make_root(Seconds lifetime) {
  Root root;
  TIDELINE_TRY(root.key, make_key());
  TIDELINE_TRY(root.certificate, blank_certificate(*root.key, valid_for(lifetime)));
  // Distinct names let one folder trust two authorities.
  TIDELINE_TRY(const std::string suffix, random_hex(4));
  X509& made = *root.certificate;
  if (!add_name_part(made, NID_commonName, "Tideline authority " + suffix) ||
      X509_set_issuer_name(&made, X509_get_subject_name(&made)) != 1 ||
      !add_extension(made, made, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") ||
      !add_extension(made, made, NID_key_usage, "critical,keyCertSign,cRLSign") ||
      !add_extension(made, made, NID_subject_key_identifier, "hash") || X509_sign(&made, root.key.get(), EVP_sha256()) <= 0)
    return openssl_failure("sign the authority's certificate");
  return root;
}

Result<trust::Certificate> sign_certificate(const Root& root, const Subject& subject, EVP_PKEY& key, const Validity& validity) {
  TIDELINE_CHECK_OK(check_subject(subject));
  TIDELINE_TRY(trust::Certificate certificate, blank_certificate(key, validity));
  X509& made = *certificate;
  X509& issuer = *root.certificate;
  const bool serves = subject.role == trust::Role::kNode || subject.role == trust::Role::kIssuer || !subject.hosts.empty();
  const std::string names = alternative_names(subject);
  if (!add_name_part(made, NID_organizationalUnitName, to_string(subject.role)) ||
      !add_name_part(made, NID_commonName, subject.name) || X509_set_issuer_name(&made, X509_get_subject_name(&issuer)) != 1 ||
      !add_extension(made, issuer, NID_basic_constraints, "critical,CA:FALSE") ||
      !add_extension(made, issuer, NID_key_usage, "critical,digitalSignature") ||
      !add_extension(made, issuer, NID_ext_key_usage, serves ? "serverAuth,clientAuth" : "clientAuth") ||
      !add_extension(made, issuer, NID_subject_key_identifier, "hash") ||
      !add_extension(made, issuer, NID_authority_key_identifier, "keyid:always") ||
      (!names.empty() && !add_extension(made, issuer, NID_subject_alt_name, names)) ||
      X509_sign(&made, root.key.get(), EVP_sha256()) <= 0)
    return openssl_failure("sign a certificate");
  return certificate;
}

Result<trust::Certificate> sign_https_certificate(const Root& root, std::span<const std::string> hosts, EVP_PKEY& key,
                                                  const Validity& validity) {
  TIDELINE_TRY(trust::Certificate certificate, blank_certificate(key, validity));
  X509& made = *certificate;
  X509& issuer = *root.certificate;
  if (!add_name_part(made, NID_commonName, "Tideline HTTPS") ||
      X509_set_issuer_name(&made, X509_get_subject_name(&issuer)) != 1 ||
      !add_extension(made, issuer, NID_basic_constraints, "critical,CA:FALSE") ||
      !add_extension(made, issuer, NID_key_usage, "critical,digitalSignature") ||
      !add_extension(made, issuer, NID_ext_key_usage, "serverAuth") ||
      !add_extension(made, issuer, NID_subject_key_identifier, "hash") ||
      !add_extension(made, issuer, NID_authority_key_identifier, "keyid:always") ||
      !add_extension(made, issuer, NID_subject_alt_name,
                     alternative_names({.name = "", .hosts = {hosts.begin(), hosts.end()}})) ||
      X509_sign(&made, root.key.get(), EVP_sha256()) <= 0)
    return openssl_failure("sign a certificate");
  return certificate;
}

Result<trust::RevocationList> sign_revocation_list(const Root& root, std::span<const Revocation> revoked, std::int64_t number) {
  trust::RevocationList list(X509_CRL_new());
  const Asn1Time from = to_asn1(trust::wall_now() - trust::kBackdateMax);
  const Asn1Integer sequence(ASN1_INTEGER_new());
  X509V3_CTX context{};
  X509V3_set_ctx(&context, root.certificate.get(), nullptr, nullptr, list.get(), 0);
  const Extension signer(X509V3_EXT_nconf_nid(nullptr, &context, NID_authority_key_identifier, "keyid:always"));
  if (!list || !from || !sequence || !signer || X509_CRL_set_version(list.get(), X509_CRL_VERSION_2) != 1 ||
      X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(root.certificate.get())) != 1 ||
      X509_CRL_set1_lastUpdate(list.get(), from.get()) != 1 ||
      X509_CRL_set1_nextUpdate(list.get(), X509_get0_notAfter(root.certificate.get())) != 1 ||
      ASN1_INTEGER_set_int64(sequence.get(), number) != 1 ||
      X509_CRL_add1_ext_i2d(list.get(), NID_crl_number, sequence.get(), 0, 0) != 1 ||
      X509_CRL_add_ext(list.get(), signer.get(), -1) != 1)
    return openssl_failure("create a revocation list");
  for (const Revocation& each : revoked) {
    trust::Owned<X509_REVOKED, X509_REVOKED_free> entry(X509_REVOKED_new());
    const Asn1Integer serial = serial_from_hex(each.serial);
    const Asn1Time time = to_asn1(each.time);
    if (!entry || !serial || !time || X509_REVOKED_set_serialNumber(entry.get(), serial.get()) != 1 ||
        X509_REVOKED_set_revocationDate(entry.get(), time.get()) != 1 || X509_CRL_add0_revoked(list.get(), entry.get()) != 1)
      return openssl_failure("add to a revocation list");
    [[maybe_unused]] const X509_REVOKED* owned_by_list = entry.release();
  }
  if (X509_CRL_sort(list.get()) != 1 || X509_CRL_sign(list.get(), root.key.get(), EVP_sha256()) <= 0)
    return openssl_failure("sign a revocation list");
  return list;
}

Result<std::string> make_signing_request(EVP_PKEY& key) {
  const SigningRequest request(X509_REQ_new());
  if (!request || X509_REQ_set_pubkey(request.get(), &key) != 1 || X509_REQ_sign(request.get(), &key, EVP_sha256()) <= 0)
    return openssl_failure("create a certificate request");
  return written_text([&](BIO* into) { return PEM_write_bio_X509_REQ(into, request.get()); });
}

Result<trust::Key> key_of_signing_request(std::string_view pem) {
  const auto refused = [](std::string_view why) {
    ERR_clear_error();
    return Error{ErrorCode::kInvalidArgument, fmt::format("the certificate request {}", why)};
  };
  if (pem.empty() || pem.size() > trust::kPemBytesMax) return refused("is empty or too large");
  const trust::Bio text(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  // Without a callback, an encrypted block makes OpenSSL prompt on the terminal.
  const auto no_passphrase = [](char*, int, int, void*) { return -1; };
  const SigningRequest request(text ? PEM_read_bio_X509_REQ(text.get(), nullptr, no_passphrase, nullptr) : nullptr);
  if (!request) return refused("is not PKCS#10 in PEM");
  // Checked before the key is used: explicit curve parameters and large keys can be made expensive.
  X509_ALGOR* algorithm = nullptr;
  const ASN1_OBJECT* kind = nullptr;
  const void* curve = nullptr;
  int parameter_type = V_ASN1_UNDEF;
  if (X509_PUBKEY_get0_param(nullptr, nullptr, nullptr, &algorithm, X509_REQ_get_X509_PUBKEY(request.get())) == 1)
    X509_ALGOR_get0(&kind, &parameter_type, &curve, algorithm);
  if (parameter_type != V_ASN1_OBJECT || OBJ_obj2nid(kind) != NID_X9_62_id_ecPublicKey ||
      OBJ_obj2nid(static_cast<const ASN1_OBJECT*>(curve)) != NID_X9_62_prime256v1)
    return refused("needs a P-256 key");
  trust::Key key(X509_REQ_get_pubkey(request.get()));
  if (!key || X509_REQ_verify(request.get(), key.get()) != 1) return refused("is not signed by its key");
  return key;
}

Result<std::string> to_pem(const X509& certificate) {
  return written_text([&](BIO* into) { return PEM_write_bio_X509(into, &certificate); });
}

Result<std::string> to_pem(const X509_CRL& list) {
  return written_text([&](BIO* into) { return PEM_write_bio_X509_CRL(into, &list); });
}

Result<std::string> private_key_pem(const EVP_PKEY& key) {
  return written_text([&](BIO* into) { return PEM_write_bio_PrivateKey(into, &key, nullptr, nullptr, 0, nullptr, nullptr); });
}

Result<std::string> key_id(const EVP_PKEY& key) {
  TIDELINE_TRY(const std::string der, written_text([&](BIO* into) { return i2d_PUBKEY_bio(into, &key); }));
  return sha256(der).hex();
}

std::vector<std::string> hosts_of(const X509& certificate) {
  const trust::Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> hosts;
  const auto* stack = reinterpret_cast<const OPENSSL_STACK*>(names.get());
  for (int i = 0; i < OPENSSL_sk_num(stack); ++i) {
    int type = 0;
    const void* value = GENERAL_NAME_get0_value(static_cast<const GENERAL_NAME*>(OPENSSL_sk_value(stack, i)), &type);
    if (type != GEN_DNS && type != GEN_IPADD) continue;
    const auto* text = static_cast<const ASN1_STRING*>(value);
    const std::string_view bytes(reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
                                 static_cast<std::size_t>(ASN1_STRING_length(text)));
    std::array<char, INET6_ADDRSTRLEN> address{};
    if (type == GEN_DNS)
      hosts.push_back(printable(bytes, 253));
    else if ((bytes.size() == 4 || bytes.size() == 16) &&
             ::inet_ntop(bytes.size() == 4 ? AF_INET : AF_INET6, bytes.data(), address.data(), address.size()) != nullptr)
      hosts.emplace_back(address.data());
  }
  return hosts;
}

}  // namespace tideline::authority
