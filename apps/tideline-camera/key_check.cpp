#include "key_check.h"

#include <memory>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "core/base/address_parts.h"
#include "core/http_client/authorities.h"

namespace tideline::camera {
namespace {

using Certificate = std::unique_ptr<X509, decltype(&X509_free)>;

Certificate parse_certificate(const std::string& bytes) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> input(BIO_new_mem_buf(bytes.data(), static_cast<int>(bytes.size())), BIO_free);
  if (!input) return {nullptr, X509_free};
  return {
      bytes.starts_with("-----") ? PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr) : d2i_X509_bio(input.get(), nullptr),
      X509_free};
}

std::optional<Sha256> fingerprint_of(X509* certificate) {
  unsigned char* der = nullptr;
  const int size = certificate == nullptr ? 0 : i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &der);
  if (size <= 0) return std::nullopt;
  const Sha256 hash = sha256(std::string_view(reinterpret_cast<const char*>(der), static_cast<std::size_t>(size)));
  OPENSSL_free(der);
  return hash;
}

bool is_certified_for(const std::string& host, const std::vector<Certificate>& chain) {
  const auto free_stack = [](STACK_OF(X509) * stack) { sk_X509_free(stack); };
  const std::unique_ptr<STACK_OF(X509), decltype(free_stack)> others(sk_X509_new_null(), free_stack);
  const std::unique_ptr<X509_STORE, decltype(&X509_STORE_free)> store(X509_STORE_new(), X509_STORE_free);
  const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> context(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  if (!others || !store || !context || host.empty()) return false;
  const http_client::Authorities authorities = http_client::default_authorities();
  if (!authorities.file.empty()) X509_STORE_load_file(store.get(), authorities.file.c_str());
  if (!authorities.folder.empty()) X509_STORE_load_path(store.get(), authorities.folder.c_str());
  for (const Certificate& certificate : chain)
    if (certificate) sk_X509_push(others.get(), certificate.get());
  if (X509_STORE_CTX_init(context.get(), store.get(), chain.front().get(), others.get()) != 1 ||
      X509_STORE_CTX_set_default(context.get(), "ssl_server") != 1)
    return false;
  X509_VERIFY_PARAM* const wanted = X509_STORE_CTX_get0_param(context.get());
  return (X509_VERIFY_PARAM_set1_ip_asc(wanted, host.c_str()) == 1 ||
          X509_VERIFY_PARAM_set1_host(wanted, host.c_str(), 0) == 1) &&
         X509_verify_cert(context.get()) == 1;
}

}  // namespace

KeyCheck::KeyCheck(const KeyRule& rule, std::string_view address, Teller& teller) : rule_(rule), teller_(teller) {
  std::string_view host = address_parts(address).rest;
  host = host.substr(0, host.find_first_of("/?#"));
  host_ = host.starts_with('[') ? host.substr(1, host.find(']') - 1) : host.substr(0, host.find(':'));
}

bool KeyCheck::accepts(const std::vector<std::string>& chain) {
  std::vector<Certificate> certificates;
  certificates.reserve(chain.size());
  for (const std::string& bytes : chain) certificates.push_back(parse_certificate(bytes));
  const std::optional<Sha256> key = certificates.empty() ? std::nullopt : fingerprint_of(certificates.front().get());
  const bool is_accepted = key && (!rule_.known || rule_.known == key || is_certified_for(host_, certificates));
  // libcurl would take them for errors of its connection.
  ERR_clear_error();
  if (!is_accepted) {
    refused_ = key;
    return false;
  }
  ++accepted_count_;
  if (std::exchange(rule_.known, key) != key) teller_.key(*key);
  return true;
}

}  // namespace tideline::camera
