#include "trust_show.h"

#include <filesystem>
#include <map>

#include <fmt/format.h>
#include <openssl/x509.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "net/authority/authority.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"
#include "net/trust/policy.h"

namespace tideline::app {
namespace {

constexpr auto kTrustColumn = report::Table::kLeft;

std::string validity_state(trust::WallTime not_before, trust::WallTime not_after) {
  const trust::WallTime now = trust::wall_now();
  return now < not_before ? "not yet valid" : now >= not_after ? "expired" : "valid";
}

std::string token_state(const authority::TokenRecord& token) {
  if (!token.serial.empty()) return "used";
  return token.revoked ? "revoked" : trust::wall_now() > token.expires ? "expired" : "unused";
}

// The keys that `document` has, one on each line.
void print_trust_fields(const Context& context, const nlohmann::json& document) {
  if (context.output == Output::kJson) return print_trust_result(context, document, "");
  report::Table table({{"", "field", kTrustColumn}, {"", "value", kTrustColumn}});
  for (const char* key : {"kind", "name", "role", "hosts", "serial", "fingerprint", "not_before", "not_after", "issuer", "renews",
                          "revocations_as_of", "state", "problem"}) {
    if (!document.contains(key) || document[key].empty()) continue;
    std::string text;
    for (const nlohmann::json& part : document[key]) text += (text.empty() ? "" : ", ") + part.get<std::string>();
    table.add({key, text});
  }
  print_table(context, table);
}

nlohmann::json certificate_json(X509& certificate) {
  const trust::WallTime from = trust::to_wall_time(*X509_get0_notBefore(&certificate));
  const trust::WallTime until = trust::to_wall_time(*X509_get0_notAfter(&certificate));
  nlohmann::json document{{"kind", "certificate"},
                          {"fingerprint", trust::fingerprint(certificate).hex()},
                          {"hosts", authority::hosts_of(certificate)},
                          {"not_before", time_json(from)},
                          {"not_after", time_json(until)},
                          {"state", validity_state(from, until)}};
  if (const auto identity = trust::identity_of(certificate))
    document.update(identity_json(*identity));
  else if (X509_self_signed(&certificate, 0) == 1)
    document["kind"] = "root certificate";
  else
    document["problem"] = identity.error().message;
  return document;
}

Status show_trust_folder(const Context& context, const std::string& folder) {
  TIDELINE_TRY(const auto credentials, trust::Credentials::open(folder));
  TIDELINE_TRY(const auto issuer, authority::read_issuer(folder));
  const bool is_ours = authority::has_file(folder, trust::kCertificateFile);
  TIDELINE_TRY(const auto chain,
               authority::read_certificates(authority::file_in(folder, is_ours ? trust::kCertificateFile : "tls.crt")));
  nlohmann::json document = certificate_json(*chain.front());
  document["kind"] = "trust folder";
  document["issuer"] = issuer ? nlohmann::json(to_string(*issuer)) : nlohmann::json();
  document["renews"] = issuer ? nlohmann::json(time_json(authority::renewal_time(credentials->identity()))) : nlohmann::json();
  if (const auto signed_at = credentials->policy()->files().revoked->signed_at())
    document["revocations_as_of"] = time_json(*signed_at);
  if (const Status accepted = credentials->check(); !accepted) {
    if (document["state"] == "valid") document["state"] = "not accepted";
    document["problem"] = accepted.error().message;
  }
  print_trust_fields(context, document);
  return {};
}

Status show_authority(const Context& context, const std::string& folder, bool all) {
  TIDELINE_TRY(const auto roots, authority::read_certificates(authority::file_in(folder, trust::kAuthorityFile)));
  std::vector<authority::CertificateRecord> records;
  std::vector<authority::TokenRecord> tokens;
  {
    // Released before printing, which may block.
    TIDELINE_TRY(auto ledger, authority::Ledger::open(folder));
    TIDELINE_TRY(records, ledger.certificates(authority::Ledger::By::kAll));
    TIDELINE_TRY(tokens, ledger.tokens());
  }
  std::map<std::string, std::string> latest;  // by key
  for (const auto& record : records) latest[record.key_id] = record.identity.serial;

  nlohmann::json document = certificate_json(*roots.front());
  document["kind"] = "authority";
  document["certificates"] = document["tokens"] = nlohmann::json::array();
  report::Table table({{"name", "name", kTrustColumn},
                       {"role", "role", kTrustColumn},
                       {"serial", "serial", kTrustColumn},
                       {"expires", "expires", kTrustColumn},
                       {"state", "state", kTrustColumn}});
  for (const auto& record : records) {
    const trust::Identity& identity = record.identity;
    if (!all && latest[record.key_id] != identity.serial) continue;
    const std::string state = record.revoked ? "revoked" : validity_state(identity.not_before, identity.not_after);
    document["certificates"].emplace_back(identity_json(identity))["state"] = state;
    table.add({identity.name, to_string(identity.role), identity.serial, trust::format_time(identity.not_after), state});
  }
  for (const auto& token : tokens) {
    const authority::Subject& subject = token.grant.subject;
    const std::string state = token_state(token);
    if (!all && state != "unused") continue;
    document["tokens"].push_back(
        {{"name", subject.name}, {"role", to_string(subject.role)}, {"expires", time_json(token.expires)}, {"state", state}});
    table.add({subject.name, to_string(subject.role), "(token)", trust::format_time(token.expires), state});
  }
  print_trust_fields(context, document);
  if (context.output == Output::kJson || (document["certificates"].empty() && document["tokens"].empty())) return {};
  fmt::print("\n");
  print_table(context, table);
  return {};
}

}  // namespace

std::string time_json(trust::WallTime time) { return time_text(time.time_since_epoch().count() * 1000); }

nlohmann::json identity_json(const trust::Identity& identity) {
  return {{"name", identity.name},
          {"role", to_string(identity.role)},
          {"serial", identity.serial},
          {"not_before", time_json(identity.not_before)},
          {"not_after", time_json(identity.not_after)}};
}

void print_trust_result(const Context& context, const nlohmann::json& json, const std::string& text) {
  fmt::print("{}\n", context.output == Output::kJson ? json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace)
                                                     : terminal_safe(text));
}

void print_new_folder(const Context& context, const std::string& folder, const trust::Identity& identity) {
  nlohmann::json json = identity_json(identity);
  json["folder"] = folder;
  print_trust_result(
      context, json,
      fmt::format("{} holds the certificate of the {} '{}': serial {}, valid until {}", folder, to_string(identity.role),
                  identity.name, identity.serial, trust::format_time(identity.not_after)));
}

Status show_trust(const Context& context, const std::string& path, bool all) {
  if (authority::has_file(path, authority::kAuthorityKeyFile)) return show_authority(context, path, all);
  if (all) return Error{ErrorCode::kInvalidArgument, "--all applies only to an authority's folder"};
  if (std::error_code status; std::filesystem::is_directory(path, status)) return show_trust_folder(context, path);
  TIDELINE_TRY(const auto chain, authority::read_certificates(path));
  print_trust_fields(context, certificate_json(*chain.front()));
  return {};
}

}  // namespace tideline::app
