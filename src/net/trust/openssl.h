// Owning handles of OpenSSL's objects, and its errors as text.
#pragma once

#include <memory>
#include <string>

#include <openssl/types.h>

namespace tideline::trust {

// For a type that is not listed below: using Request = Owned<X509_REQ, X509_REQ_free>;
template <auto Free>
struct FreeWith {
  template <class Object>
  void operator()(Object* object) const {
    Free(object);
  }
};
template <class Object, auto Free>
using Owned = std::unique_ptr<Object, FreeWith<Free>>;

struct OpenSslFree {
  void operator()(BIO* bio) const;
  void operator()(EVP_PKEY* key) const;
  void operator()(SSL* session) const;
  void operator()(SSL_CTX* context) const;
  void operator()(X509* certificate) const;
  void operator()(X509_CRL* list) const;
};
using Bio = std::unique_ptr<BIO, OpenSslFree>;
using Certificate = std::unique_ptr<X509, OpenSslFree>;
using Key = std::unique_ptr<EVP_PKEY, OpenSslFree>;
using RevocationList = std::unique_ptr<X509_CRL, OpenSslFree>;
using TlsContext = std::unique_ptr<SSL_CTX, OpenSslFree>;
using TlsSession = std::unique_ptr<SSL, OpenSslFree>;

// The reason of this thread's first pending OpenSSL error. Clears the error queue.
std::string openssl_reason();

}  // namespace tideline::trust
