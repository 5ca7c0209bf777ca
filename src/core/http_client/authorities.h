// The certificate authorities that HTTPS trusts by default, for other TLS clients. Thread-safe.
#pragma once

#include <string>

namespace tideline::http_client {

// Each is empty unless it exists.
struct Authorities {
  std::string file;  // SSL_CERT_FILE, or else the system's bundle
  std::string folder;
};
Authorities default_authorities();

}  // namespace tideline::http_client
