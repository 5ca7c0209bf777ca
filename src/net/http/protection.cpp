#include "net/http/protection.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/platform/command_folder.h"
#include "core/platform/own_address.h"
#include "net/authority/https_certificate.h"
#include "net/authority/own_authority.h"
#include "net/http/authenticator.h"
#include "net/http/generated_key.h"
#include "net/http/server_certificate.h"

namespace tideline::http {
namespace {

// Null if neither file is given.
Result<std::shared_ptr<Authenticator>> open_given(const std::string& api_keys, const std::string& logins) {
  if (api_keys.empty() && logins.empty()) return std::shared_ptr<Authenticator>();
  auto authenticator = Authenticator::open(api_keys, logins);
  if (!authenticator) return with_context(authenticator.error(), "credentials");
  return authenticator;
}

// Null if none is given.
Result<std::shared_ptr<ServerCertificate>> open_given_certificate(const SecurityFiles& files) {
  if (files.certificate.empty() != files.key.empty())
    return Error{ErrorCode::kInvalidArgument, "HTTPS needs both --https-certificate and --https-key"};
  if (files.certificate.empty()) return std::shared_ptr<ServerCertificate>();
  auto certificate = ServerCertificate::open(files.certificate, files.key);
  if (!certificate) return with_context(certificate.error(), "HTTPS");
  return certificate;
}

// Absolute, for messages. An error matters only once something has to be generated.
Result<std::string> folder_of(const Protection& protection) {
  if (protection.trust_folder.empty()) return authority::account_trust_folder();
  std::error_code ignored;
  return std::filesystem::absolute(protection.trust_folder, ignored).lexically_normal().string();
}

Status set_gates(const Protection& protection, const Listener& listener, Security& security) {
  const SecurityFiles& files = protection.files;
  const Purpose purpose = listener.purpose;
  const bool is_dashboard = purpose == Purpose::kDashboard;
  TIDELINE_TRY(const auto given,
               open_given(is_dashboard ? "" : files.api_keys, purpose == Purpose::kPictures ? "" : files.logins));
  // A local proxy may run as the owner, and would lend its account to everyone.
  const bool may_have_proxy = given || (is_dashboard && !(files.api_keys.empty() && listener.public_host.empty()));
  const Exempt owner = may_have_proxy ? Exempt::kNobody : Exempt::kOwner;
  const Exempt machine = !may_have_proxy && is_loopback(listener.address) ? Exempt::kEveryone : owner;
  const auto key = [&](const char* name) { return std::make_shared<GeneratedKey>(folder_of(protection), name); };
  const auto gate = [&](Exempt exempt, const char* name) {
    return given ? Gate{.exempt = exempt, .given = given} : Gate{.exempt = exempt, .generated = {key(name)}};
  };
  switch (purpose) {
    case Purpose::kMetrics: security.gate = gate(machine, "metrics"); return {};
    case Purpose::kPictures:
      security.gate = gate(owner, "pictures");
      security.side_gate = gate(owner, "readings");
      return {};
    case Purpose::kInference: security.gate = gate(machine, "inference"); break;
    case Purpose::kDashboard: security.gate = gate(owner, "dashboard"); break;
  }
  security.is_side_path = [](std::string_view path) { return path == "/metrics"; };
  security.side_gate = security.gate;
  security.side_gate.exempt = machine;
  // No flag gives a dashboard a key for its metrics alone.
  if (!given || is_dashboard) security.side_gate.generated.insert(security.side_gate.generated.begin(), key("metrics"));
  return {};
}

Status generate_certificate(const Protection& protection, const Listener& listener, Security& security) {
  TIDELINE_TRY(const std::string folder, folder_of(protection));
  std::string name = listener.public_host;
  if (name.starts_with('[')) name = name.substr(1, name.size() - 2);
  const authority::HttpsCertificate own(folder, listener.address.host, name);
  TIDELINE_CHECK_OK(own.refresh());
  TIDELINE_TRY(security.certificate, ServerCertificate::open(own.file(), own.file(), [own] { return own.refresh(); }));
  security.authority = own.authority_file();
  return {};
}

// One at which other machines reach the listener.
Address reachable(Address address) {
  if (address.host != "0.0.0.0" && address.host != "::") return address;
  const std::vector<std::string> hosts = own_addresses();
  const auto outer = std::ranges::find_if(hosts, [&](const std::string& host) {
    return !is_loopback({.host = host}) && (address.host == "::" || host.find(':') == std::string::npos);
  });
  address.host = outer == hosts.end() ? "localhost" : *outer;
  return address;
}

}  // namespace

Status check_files(const SecurityFiles& files) {
  TIDELINE_CHECK_OK(open_given_certificate(files));
  TIDELINE_CHECK_OK(open_given(files.api_keys, files.logins));
  return {};
}

Result<Security> protect(const Protection& protection, const Listener& listener) {
  Security security{.open_to = protection.open_to};
  TIDELINE_TRY(security.certificate, open_given_certificate(protection.files));
  TIDELINE_CHECK_OK(set_gates(protection, listener, security));
  if (security.certificate || is_loopback(listener.address)) return security;
  if (const Status made = generate_certificate(protection, listener, security); !made)
    return with_context(made.error(), "cannot generate a certificate for HTTPS, and there is no --https-certificate");
  return security;
}

Result<std::string> prepare_client(const Security& security, const Address& listening, std::string_view path,
                                   std::string_view options) {
  const Gate& gate = security.gate_of(path);
  if (gate.exempt != Exempt::kNobody && is_loopback(listening)) return std::string();
  const std::string authority = security.authority.empty() ? "" : suggested_word(security.authority);
  if (gate.generated.empty()) return authority.empty() ? "" : "clients verify the certificate with " + authority;
  GeneratedKey& key = *gate.generated.front();
  TIDELINE_CHECK_OK(key.create());
  return fmt::format("client: curl{}{} -H @{}{}{} {}", authority.empty() ? "" : " --cacert ", authority,
                     suggested_word(key.header_file()), options.empty() ? "" : " ", options,
                     suggested_word(security.url(reachable(listening)) + std::string(path)));
}

}  // namespace tideline::http
