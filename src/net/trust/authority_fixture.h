// For tests: a certificate authority that shares no code with `tideline trust`, and can issue what that refuses to.
//
//   trust::TestAuthority authority;
//   const auto transport = make_tls_transport(authority.credentials("edge", trust::Role::kNode), {});
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "core/base/check.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "net/trust/credentials.h"
#include "net/trust/openssl.h"

namespace tideline::trust {

struct TestValidity {
  std::chrono::seconds from{-3600};  // relative to now
  std::chrono::seconds until{86400};
};

class TestAuthority {
 public:
  TestAuthority() : scratch_(TempFolder::make("tideline-trust").value()), key_(new_key()) {
    root_ = sign("test authority", "", *key_, {.from = -std::chrono::days(365), .until = std::chrono::days(365)});
  }

  // A new trust folder.
  std::string folder(const std::string& name, Role role, const TestValidity& validity = {}) {
    std::string path = scratch_.path() + "/" + std::to_string(serial_);
    issue_into(path, name, role, validity);
    return path;
  }
  std::shared_ptr<Credentials> credentials(const std::string& name, Role role, const TestValidity& validity = {}) {
    return Credentials::open(folder(name, role, validity)).value();
  }

  void issue_into(const std::string& path, const std::string& name, Role role, const TestValidity& validity = {}) {
    const Key key = new_key();
    const Certificate certificate = sign(name, std::string(to_string(role)), *key, validity);
    TIDELINE_CHECK(make_folders(path).has_value());
    write(path, kAuthorityFile, [&](BIO* out) { PEM_write_bio_X509(out, root_.get()); });
    write(path, kKeyFile, [&](BIO* out) { PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr); });
    write(path, kCertificateFile, [&](BIO* out) {
      PEM_write_bio_X509(out, certificate.get());
      PEM_write_bio_X509(out, root_.get());
    });
  }

  // Writes a revocation list with this certificate into the trust folder `path`.
  void revoke_in(const std::string& path, const Identity& revoked) {
    const RevocationList list(X509_CRL_new());
    const Owned<ASN1_TIME, ASN1_TIME_free> now(X509_gmtime_adj(nullptr, 0));
    const Owned<ASN1_INTEGER, ASN1_INTEGER_free> serial(ASN1_INTEGER_new());
    ASN1_INTEGER_set(serial.get(), std::stol(revoked.serial, nullptr, 16));
    X509_REVOKED* entry = X509_REVOKED_new();
    X509_REVOKED_set_serialNumber(entry, serial.get());
    X509_REVOKED_set_revocationDate(entry, now.get());
    X509_CRL_add0_revoked(list.get(), entry);
    X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(root_.get()));
    X509_CRL_set1_lastUpdate(list.get(), now.get());
    TIDELINE_CHECK(X509_CRL_sign(list.get(), key_.get(), EVP_sha256()) > 0);
    write(path, kRevokedFile, [&](BIO* out) { PEM_write_bio_X509_CRL(out, list.get()); });
  }

  const X509& root() const { return *root_; }

 private:
  static Key new_key() { return Key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256")); }

  template <class Print>
  static void write(const std::string& folder, std::string_view name, Print print) {
    const Bio out(BIO_new(BIO_s_mem()));
    print(out.get());
    std::string text(BIO_ctrl_pending(out.get()), '\0');
    BIO_read(out.get(), text.data(), static_cast<int>(text.size()));
    TIDELINE_CHECK(write_file_atomic(folder + "/" + std::string(name), text).has_value());
  }

  // The first one is the root.
  Certificate sign(const std::string& name, const std::string& unit, EVP_PKEY& key, const TestValidity& validity) {
    Certificate made(X509_new());
    X509_set_version(made.get(), X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(made.get()), serial_++);
    X509_gmtime_adj(X509_getm_notBefore(made.get()), validity.from.count());
    X509_gmtime_adj(X509_getm_notAfter(made.get()), validity.until.count());
    const auto add = [&](const char* field, const std::string& value) {
      X509_NAME_add_entry_by_txt(X509_get_subject_name(made.get()), field, MBSTRING_UTF8,
                                 reinterpret_cast<const unsigned char*>(value.c_str()), -1, -1, 0);
    };
    add("CN", name);
    if (!unit.empty()) add("OU", unit);
    X509_set_issuer_name(made.get(), X509_get_subject_name(root_ ? root_.get() : made.get()));
    X509_set_pubkey(made.get(), &key);
    const Owned<X509_EXTENSION, X509_EXTENSION_free> constraint(
        X509V3_EXT_conf_nid(nullptr, nullptr, NID_basic_constraints, root_ ? "critical,CA:FALSE" : "critical,CA:TRUE"));
    X509_add_ext(made.get(), constraint.get(), -1);
    TIDELINE_CHECK(X509_sign(made.get(), key_.get(), EVP_sha256()) > 0);
    return made;
  }

  TempFolder scratch_;
  Key key_;
  Certificate root_;
  long serial_ = 1;
};

}  // namespace tideline::trust
