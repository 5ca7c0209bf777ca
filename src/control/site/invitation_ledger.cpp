#include "control/site/invitation_ledger.h"

#include <chrono>
#include <filesystem>
#include <utility>
#include <vector>

#include "control/site/folder.h"
#include "net/authority/authority.h"

namespace tideline::site {
namespace {

using authority::Ledger;

// Relative to the authority's folder.
std::string invitation_file(const std::string& name) { return "../invited/" + name + ".txt"; }

bool is_member(const Cluster& cluster, const std::string& name) { return node_index(cluster, name) < cluster.nodes.size(); }

// `fleet invite` writes a file after it has made its token, so a token that is newer than the folder's last change is not from
// it.
bool may_be_of_deleted_invitation(const authority::TokenRecord& token, const std::string& root) {
  std::error_code missing;
  const auto changed = std::filesystem::last_write_time(path_in(root, "../invited"), missing);
  return !missing && token.serial.empty() && token.grant.subject.hosts.empty() &&
         token.grant.lifetime == authority::kRenewedLifetime &&
         token.expires - authority::kTokenLifetime <= std::chrono::file_clock::to_sys(changed);
}

// Releases up to 1.0.0 bound nothing. Their invitations are known by their files, and by unused tokens with the settings of
// `fleet invite`.
Status bind_earlier_invitations(Ledger& ledger, const std::string& root, const Cluster& cluster) {
  TIDELINE_TRY(const auto files, ledger.invitation_files());
  const auto bind = [&](const std::string& credential, const authority::Subject& subject) {
    if (files.contains(credential) || subject.role != trust::Role::kNode) return Status();
    return ledger.set_invitation_file(credential, is_member(cluster, subject.name) ? "" : invitation_file(subject.name));
  };
  TIDELINE_TRY(const auto tokens, ledger.tokens());
  for (const authority::TokenRecord& token : tokens) {
    if (may_be_of_deleted_invitation(token, root) || has(root, invitation_file(token.grant.subject.name)))
      TIDELINE_CHECK_OK(bind(token.hash, token.grant.subject));
    else if (!files.contains(token.hash))
      TIDELINE_CHECK_OK(ledger.set_invitation_file(token.hash, ""));
  }
  TIDELINE_TRY(const auto certificates, ledger.certificates(Ledger::By::kAll));
  for (const authority::CertificateRecord& certificate : certificates)
    if (has(root, invitation_file(certificate.identity.name)))
      TIDELINE_CHECK_OK(bind(certificate.identity.serial, certificate.grant.subject));
  return {};
}

// Returns the serial numbers that remain to be revoked.
Result<std::vector<std::string>> revoke_tokens_without_invitation(const std::string& root, const Cluster& cluster) {
  TIDELINE_TRY(Ledger ledger, Ledger::open(root));
  TIDELINE_CHECK_OK(bind_earlier_invitations(ledger, root, cluster));
  TIDELINE_TRY(const auto files, ledger.invitation_files());
  std::vector<std::string> serials;
  for (const auto& [credential, file] : files) {
    if (file.empty() || has(root, file)) continue;
    TIDELINE_TRY(auto tokens, ledger.tokens(credential));
    if (!tokens.empty() && tokens.front().serial.empty()) {
      // Its entry stays, so that a refusal can give the reason.
      if (!std::exchange(tokens.front().revoked, true)) TIDELINE_CHECK_OK(ledger.add(tokens.front()));
      continue;
    }
    TIDELINE_TRY(const auto issued,
                 ledger.certificates(Ledger::By::kSerial, tokens.empty() ? credential : tokens.front().serial));
    // The entry of a valid certificate stays, so that a failed revocation is repeated.
    if (!issued.empty() && !issued.front().revoked && !is_member(cluster, issued.front().identity.name))
      serials.push_back(issued.front().identity.serial);
    else
      TIDELINE_CHECK_OK(ledger.set_invitation_file(credential, ""));
  }
  return serials;
}

}  // namespace

Status bind_to_invitation(const std::string& folder, const std::string& name, const std::string& credential) {
  TIDELINE_TRY(Ledger ledger, Ledger::open(path_in(folder, kAuthorityFolder)));
  return ledger.set_invitation_file(credential, invitation_file(name));
}

Status release_from_invitation(const std::string& folder, const std::string& name) {
  TIDELINE_TRY(Ledger ledger, Ledger::open(path_in(folder, kAuthorityFolder)));
  TIDELINE_TRY(const auto files, ledger.invitation_files());
  for (const auto& [credential, file] : files)
    if (file == invitation_file(name)) TIDELINE_CHECK_OK(ledger.set_invitation_file(credential, ""));
  return {};
}

Status revoke_without_invitation(const std::string& folder, const Cluster& cluster) {
  const std::string root = path_in(folder, kAuthorityFolder);
  TIDELINE_TRY(const std::vector<std::string> serials, revoke_tokens_without_invitation(root, cluster));
  for (const std::string& serial : serials) {
    TIDELINE_TRY(const auto opened, authority::Authority::open(root));
    TIDELINE_CHECK_OK(opened.revoke_serial(serial));
  }
  return {};
}

Result<std::set<std::string>> names_without_invitation(const std::string& folder, const Cluster& cluster) {
  const std::string root = path_in(folder, kAuthorityFolder);
  TIDELINE_TRY(Ledger ledger, Ledger::open(root));
  TIDELINE_TRY(const auto certificates, ledger.certificates(Ledger::By::kAll));
  std::set<std::string> names;
  for (const authority::CertificateRecord& certificate : certificates) {
    const trust::Identity& identity = certificate.identity;
    const bool is_valid = !certificate.revoked && identity.not_after > trust::wall_now();
    if (is_valid && certificate.grant.subject.role == trust::Role::kNode && !is_member(cluster, identity.name) &&
        !has(root, invitation_file(identity.name)))
      names.insert(identity.name);
  }
  return names;
}

}  // namespace tideline::site
