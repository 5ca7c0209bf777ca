// ServerCertificate: the certificate chain and key of an HTTPS server, as an OpenSSL context for TLS 1.2 and later. Files that
// do not load, for example between the writes of a certificate and its key, leave the previous pair in force. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include <openssl/types.h>

#include "core/base/result.h"
#include "net/http/watched_files.h"

namespace tideline::http {

class ServerCertificate {
 public:
  // Both paths may name the same file. A certificate outside its validity period opens, with a warning.
  // `renew` may rewrite the files. Unless it is null, it is called before they are used, at most every ten seconds.
  static Result<std::shared_ptr<ServerCertificate>> open(const std::string& certificate_file, const std::string& key_file,
                                                         std::function<Status()> renew = nullptr);

  // For a new connection.
  std::shared_ptr<SSL_CTX> context();
  // Whether the certificate is valid for this host name.
  bool covers(std::string_view host);

 private:
  ServerCertificate(const std::string& certificate_file, const std::string& key_file);

  std::mutex mutex_;
  // Guarded by mutex_:
  std::function<Status()> renew_;
  SteadyTime next_renewal_{};
  std::string renewal_error_;
  WatchedFiles files_;
  std::shared_ptr<SSL_CTX> context_;
};

}  // namespace tideline::http
