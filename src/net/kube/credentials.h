// Credentials: where the API server is, and how this process proves its identity to it. A value. No error contains a secret.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/http_client/client.h"

namespace tideline::kube {

using http_client::FileOrData;

struct Credentials {
  std::string server;           // "https://HOST:PORT", possibly with a path; no '/' at the end
  std::string name_space = {};  // the default one; may be empty
  FileOrData authority = {};    // PEM; empty: the system's
  FileOrData token = {};
  FileOrData certificate = {};  // PEM, as the key
  FileOrData key = {};
};

inline constexpr std::string_view kServiceAccountFolder = "/var/run/secrets/kubernetes.io/serviceaccount";

// Of a pod: its service account, and the server that its environment names. kInvalidArgument outside a pod.
Result<Credentials> service_account(const std::string& folder = std::string(kServiceAccountFolder));

// The current context of a kubeconfig. Its paths are relative to `path`. kUnsupported for settings that this client would have to
// ignore, such as plugins and proxies.
Result<Credentials> parse_kubeconfig(std::string_view text, const std::string& path);
Result<Credentials> load_kubeconfig(const std::string& path);

// Without the white space around it. kInvalidArgument if it could not stand in a header.
Result<std::string> read_token(const FileOrData& token);

}  // namespace tideline::kube
