// HttpsCertificate: the certificate of an HTTP listener, from an own authority (own_authority.h). It has no role and serves only
// servers, so no node accepts it, and the ledger does not list it. A value; any number of processes may share its file.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::authority {

// Beside the authority: the certificates and API keys of HTTP listeners.
inline constexpr std::string_view kHttpFolder = "http";
// Returns its path in `trust_folder`.
Result<std::string> make_http_folder(const std::string& trust_folder);

class HttpsCertificate {
 public:
  // It covers this machine's names, `listen_host`, and `public_host` unless that is empty. If the listener is not at one IP
  // address, it covers all addresses of the machine. Touches no file.
  HttpsCertificate(std::string trust_folder, std::string listen_host, std::string public_host);

  // Issues it if it is missing, is of another authority, lacks a host or is due. Otherwise it stays, because a browser remembers
  // the certificate that its user has accepted.
  Status refresh() const;
  // The certificate and its key, in PEM.
  const std::string& file() const { return file_; }
  std::string authority_file() const;

 private:
  std::vector<std::string> hosts() const;
  bool is_current(const std::vector<std::string>& wanted) const;

  std::string trust_folder_;
  std::string listen_host_;
  std::string public_host_;
  std::string file_;
};

}  // namespace tideline::authority
