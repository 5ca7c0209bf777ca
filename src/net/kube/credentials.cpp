#include "net/kube/credentials.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/address_parts.h"
#include "core/base/base64.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/trim.h"
#include "core/base/yaml.h"
#include "core/platform/files.h"

namespace tideline::kube {
namespace {

// Signed tokens reach several kilobytes.
constexpr std::uint64_t kTokenFileBytesMax = 64 << 10;

Result<std::string> read_base64(const YamlNode& node) {
  TIDELINE_TRY(const std::string text, node.text_or(""));
  std::optional<std::string> bytes = from_base64(text);
  if (!bytes) return node.error("expected base64");
  return std::move(*bytes);
}

Result<std::string> read_path(const YamlNode& node, const std::string& kubeconfig) {
  TIDELINE_TRY(const std::string file, node.text_or(""));
  return file.empty() ? file : (std::filesystem::path(kubeconfig).parent_path() / file).string();
}

// KEY or KEY-data.
Result<FileOrData> read_pem(YamlMap& map, const std::string& key, const std::string& kubeconfig) {
  FileOrData pem;
  TIDELINE_TRY(pem.data, read_base64(map.optional(key + "-data")));
  if (!pem.data.empty()) return pem;
  TIDELINE_TRY(pem.file, read_path(map.optional(key), kubeconfig));
  return pem;
}

// The settings of the entry that `name` refers to, in the list of that kind.
Result<YamlMap> named_entry(YamlMap& root, const std::string& kind, const YamlNode& name) {
  TIDELINE_TRY(const std::string wanted, name.text());
  TIDELINE_TRY(const std::vector<YamlNode> entries, root.required(kind + "s").list());
  for (const YamlNode& entry : entries) {
    TIDELINE_TRY(YamlMap map, entry.map());
    TIDELINE_TRY(const std::string own, map.required("name").text());
    if (own == wanted) return map.required(kind).map();
  }
  return name.error(fmt::format("no {} is named '{}'", kind, printable(wanted)));
}

Status refuse_keys(YamlMap& map, std::initializer_list<std::string_view> keys, std::string_view remedy) {
  for (const std::string_view key : keys)
    if (const YamlNode node = map.optional(key); node.present())
      return Error{ErrorCode::kUnsupported, node.error(fmt::format("this setting is not supported: {}", remedy)).message};
  return {};
}

Status read_cluster_entry(YamlMap& cluster, const std::string& path, Credentials& credentials) {
  TIDELINE_CHECK_OK(refuse_keys(cluster, {"proxy-url", "tls-server-name"}, "name the server as its certificate does"));
  const YamlNode insecure = cluster.optional("insecure-skip-tls-verify");
  TIDELINE_TRY(const bool is_insecure, insecure.boolean_or(false));
  if (is_insecure) return insecure.error("the server's certificate is always verified: give certificate-authority");
  const YamlNode server = cluster.required("server");
  TIDELINE_TRY(credentials.server, server.text());
  while (credentials.server.ends_with('/')) credentials.server.pop_back();
  const AddressParts parts = address_parts(credentials.server);
  const auto address = parse_address(parts.rest.substr(0, parts.rest.find('/')));
  const std::string scheme = scheme_of(credentials.server);
  // `kubectl proxy` serves plain HTTP.
  const bool is_safe = scheme == "https" || (scheme == "http" && address && is_loopback(*address));
  if (!is_safe || !parts.credentials.empty() || credentials.server.find_first_of("?#") != std::string::npos)
    return server.error("expected https://HOST:PORT, or http://HOST:PORT on loopback");
  TIDELINE_TRY(credentials.authority, read_pem(cluster, "certificate-authority", path));
  return {};
}

Status read_user_entry(YamlMap& user, const std::string& path, Credentials& credentials) {
  TIDELINE_CHECK_OK(refuse_keys(user, {"exec", "auth-provider", "username", "as", "as-uid", "as-groups"},
                                "give a token, a tokenFile or a client certificate"));
  TIDELINE_TRY(credentials.token.data, user.optional("token").text_or(""));
  TIDELINE_TRY(credentials.token.file, read_path(user.optional("tokenFile"), path));
  TIDELINE_TRY(credentials.certificate, read_pem(user, "client-certificate", path));
  TIDELINE_TRY(credentials.key, read_pem(user, "client-key", path));
  if (credentials.certificate.empty() != credentials.key.empty())
    return user.required("client-key").error("client-certificate and client-key are needed together");
  return {};
}

}  // namespace

Result<Credentials> service_account(const std::string& folder) {
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr)
    return Error{ErrorCode::kInvalidArgument,
                 "this is not a pod (KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set): give --kubeconfig"};
  const bool is_ipv6 = std::string_view(host).find(':') != std::string_view::npos;
  const auto address = parse_address(is_ipv6 ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port));
  if (!address) return with_context(address.error(), "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT");
  Credentials credentials{.server = "https://" + to_string(*address)};
  credentials.authority.file = folder + "/ca.crt";
  credentials.token.file = folder + "/token";
  if (const auto name = read_file(folder + "/namespace", limits::kNameBytesMax)) credentials.name_space = trim(*name);
  return credentials;
}

Result<Credentials> parse_kubeconfig(std::string_view text, const std::string& path) {
  TIDELINE_TRY(const YamlNode document, parse_yaml(text, path));
  TIDELINE_TRY(YamlMap root, document.map());
  TIDELINE_TRY(YamlMap context, named_entry(root, "context", root.required("current-context")));
  Credentials credentials;
  TIDELINE_TRY(credentials.name_space, context.optional("namespace").text_or(""));
  TIDELINE_TRY(YamlMap cluster, named_entry(root, "cluster", context.required("cluster")));
  TIDELINE_CHECK_OK(read_cluster_entry(cluster, path, credentials));
  TIDELINE_TRY(const std::string user_name, context.optional("user").text_or(""));
  if (user_name.empty()) return credentials;
  TIDELINE_TRY(YamlMap user, named_entry(root, "user", context.required("user")));
  TIDELINE_CHECK_OK(read_user_entry(user, path, credentials));
  return credentials;
}

Result<Credentials> load_kubeconfig(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  return parse_kubeconfig(text, path);
}

Result<std::string> read_token(const FileOrData& token) {
  std::string text = token.data;
  if (!token.file.empty()) {
    TIDELINE_TRY(text, read_file(token.file, kTokenFileBytesMax));
  }
  text = std::string(trim(text));
  if ((text.empty() && !token.empty()) || std::ranges::any_of(text, [](char each) { return each <= ' ' || each > '~'; }))
    return Error{ErrorCode::kInvalidArgument, "the token is empty, or contains characters that no token has"};
  return text;
}

}  // namespace tideline::kube
