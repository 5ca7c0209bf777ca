#include "net/authority/https_certificate.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "core/base/hash.h"
#include "core/platform/host.h"
#include "core/platform/own_address.h"
#include "core/platform/private_file.h"
#include "net/authority/folder.h"
#include "net/authority/own_authority.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"

namespace tideline::authority {
namespace {

// Browsers refuse more than 398 days.
constexpr Seconds kHttpsLifetime = 397 * kDay;
constexpr Seconds kHttpsRenewalMargin = 30 * kDay;
// Keeps a certificate within a few kilobytes on a host with many containers.
constexpr std::size_t kHttpsHostsMax = 100;
constexpr std::size_t kFileNameDigits = 8;

bool covers_host(X509& certificate, const std::string& host) {
  return (is_ip_address(host) ? X509_check_ip_asc(&certificate, host.c_str(), 0)
                              : X509_check_host(&certificate, host.data(), host.size(), 0, nullptr)) == 1;
}

}  // namespace

Result<std::string> make_http_folder(const std::string& trust_folder) {
  std::string folder = file_in(trust_folder, kHttpFolder);
  TIDELINE_CHECK_OK(make_private_folder(trust_folder));
  TIDELINE_CHECK_OK(make_private_folder(folder));
  return folder;
}

HttpsCertificate::HttpsCertificate(std::string trust_folder, std::string listen_host, std::string public_host)
    : trust_folder_(std::move(trust_folder)),
      listen_host_(std::move(listen_host)),
      public_host_(std::move(public_host)),
      // Listeners with other hosts, also on machines that share a home folder, must not replace each other's certificate.
      file_(fmt::format(
          "{}/{}/certificate-{}.pem", trust_folder_, kHttpFolder,
          sha256(fmt::format("{} {} {}", host_name(), listen_host_, public_host_)).hex().substr(0, kFileNameDigits))) {}

std::string HttpsCertificate::authority_file() const {
  return file_in(file_in(trust_folder_, kOwnAuthorityFolder), trust::kAuthorityFile);
}

std::vector<std::string> HttpsCertificate::hosts() const {
  const std::string name = host_name();
  const bool is_ipv4 = listen_host_ == "0.0.0.0", is_everywhere = is_ipv4 || listen_host_ == "::";
  std::vector<std::string> all{is_everywhere ? "localhost" : listen_host_, public_host_, name,
                               name.substr(0, name.find('.')) + ".local"};
  if (is_everywhere || !is_ip_address(listen_host_))
    for (std::string& address : own_addresses())
      if (!is_ipv4 || address.find(':') == std::string::npos) all.push_back(std::move(address));
  std::vector<std::string> hosts;
  for (const std::string& host : all)
    if (hosts.size() < kHttpsHostsMax && check_subject({.name = "https", .hosts = {host}}) &&
        std::ranges::count(hosts, host) == 0)
      hosts.push_back(host);
  return hosts;
}

bool HttpsCertificate::is_current(const std::vector<std::string>& wanted) const {
  const auto chain = read_certificates(file_), roots = read_certificates(authority_file());
  const auto key = read_key(file_);
  if (!chain || !roots || !key) return false;
  X509& own = *chain->front();
  const WallTime now = trust::wall_now();
  const bool is_usable = is_signed_by(own, *roots->front()) && X509_check_private_key(&own, key->get()) == 1 &&
                         std::ranges::all_of(wanted, [&](const std::string& host) { return covers_host(own, host); });
  ERR_clear_error();
  return is_usable && trust::to_wall_time(*X509_get0_notBefore(&own)) <= now &&
         now + kHttpsRenewalMargin < trust::to_wall_time(*X509_get0_notAfter(&own));
}

Status HttpsCertificate::refresh() const {
  const std::vector<std::string> wanted = hosts();
  if (is_current(wanted)) return {};
  TIDELINE_TRY(const Authority authority, open_own_authority(trust_folder_));
  TIDELINE_TRY(const std::string folder, make_http_folder(trust_folder_));
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(folder));
  if (is_current(wanted)) return {};
  TIDELINE_TRY(auto roots, read_certificates(authority_file()));
  Root root{.certificate = std::move(roots.front()), .key = nullptr};
  TIDELINE_TRY(root.key, read_key(file_in(authority.folder(), kAuthorityKeyFile)));
  TIDELINE_TRY(const trust::Key key, make_key());
  TIDELINE_TRY(const trust::Certificate certificate, sign_https_certificate(root, wanted, *key, valid_for(kHttpsLifetime)));
  TIDELINE_TRY(const std::string certificate_pem, to_pem(*certificate));
  TIDELINE_TRY(const std::string key_pem, private_key_pem(*key));
  return write_private_file(file_, certificate_pem + key_pem);
}

}  // namespace tideline::authority
