// Certificates that were accepted but will expire, our own, and nodes without any. Rejected ones are in reachability.cpp.
#include <algorithm>

#include <fmt/format.h>
#include <openssl/x509.h>

#include "control/doctor/checks.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"

namespace tideline::doctor {
namespace {

// Renewal begins with the last third of a lifetime, so it is overdue in the last quarter.
constexpr int kLifetimeParts = 4;
constexpr std::chrono::days kExpiryNoticeMax{30};
// Where only the end of the lifetime is known.
constexpr std::chrono::days kExpiryNoticeDefault{7};

void check_expiry(Examination& examination, std::string_view subject, std::string_view what,
                  std::optional<trust::WallTime> not_before, trust::WallTime not_after, std::string_view fix) {
  const std::chrono::seconds left = not_after - trust::wall_now();
  const std::chrono::seconds notice =
      not_before ? std::min<std::chrono::seconds>((not_after - *not_before) / kLifetimeParts, kExpiryNoticeMax)
                 : kExpiryNoticeDefault;
  if (left >= notice) return;
  const bool is_over = left.count() < 0;
  examination.add(is_over ? Severity::kDenied : Severity::kWarning, Check::kCertificate, subject,
                  is_over ? fmt::format("{} expired at {}", what, trust::format_time(not_after))
                          : fmt::format("{} expires in {}, at {}", what, rough_duration(left), trust::format_time(not_after)),
                  fix);
}

std::string reissue(const std::string& name, trust::Role role, std::string_view folder) {
  return fmt::format("renew it: `tideline trust issue DIR {} --role {} --out {}`", name, to_string(role), folder);
}

// The last to expire counts: a folder holds both authorities while one replaces the other.
void check_authority(Examination& examination, const std::string& folder) {
  auto text = read_file(fmt::format("{}/{}", folder, trust::kAuthorityFile), trust::kPemBytesMax);
  if (!text) text = read_file(folder + "/ca.crt", trust::kPemBytesMax);
  if (!text) return;
  const auto authorities = trust::parse_certificates(*text);
  if (!authorities) return;
  const auto end_of = [](const trust::Certificate& each) { return trust::to_wall_time(*X509_get0_notAfter(each.get())); };
  const trust::Certificate& last = *std::ranges::max_element(*authorities, {}, end_of);
  check_expiry(examination, kThisMachine, "the authority", trust::to_wall_time(*X509_get0_notBefore(last.get())), end_of(last),
               "create a new authority, and issue all certificates again (docs/operate/security.md)");
}

}  // namespace

void check_own_certificate(Examination& examination) {
  const auto credentials = shown_credentials(examination.options.access);
  if (!credentials) return;
  const trust::Identity own = credentials->identity();
  const std::string renew = reissue(own.name, own.role, credentials->folder());
  if (const Status valid = credentials->check(); !valid) {
    examination.is_own_certificate_valid = false;
    return examination.add_error(Severity::kDenied, Check::kCertificate, kThisMachine, valid.error(), renew);
  }
  if (own.role == trust::Role::kIssuer) {
    examination.is_own_certificate_valid = false;
    return examination.add(Severity::kDenied, Check::kCertificate, kThisMachine, "nodes accept no certificate of role issuer",
                           "pass --trust with a certificate of role caller or observer");
  }
  check_expiry(examination, kThisMachine, "the certificate", own.not_before, own.not_after, renew);
  check_authority(examination, credentials->folder());
}

void check_node_certificates(Examination& examination) {
  for (std::size_t i = 0; i < examination.cluster.nodes.size(); ++i) {
    const std::string& name = examination.cluster.nodes[i].name;
    const std::optional<NodeReply>& reply = examination.report.survey.nodes[i].reply;
    if (!reply) continue;
    if (!reply->status.open_to.empty())
      examination.add(Severity::kNote, Check::kCertificate, name,
                      fmt::format("is open to {}, unencrypted and without a certificate", printable(reply->status.open_to)),
                      "none if that network is private; otherwise admit its machines (docs/operate/security.md)");
    if (reply->status.certificate_expiry_unix_s == 0) continue;
    const trust::WallTime expiry(std::chrono::seconds(static_cast<std::int64_t>(reply->status.certificate_expiry_unix_s)));
    examination.report.nodes[i].certificate_expiry = expiry;
    const bool is_shared = reply->identity && trust::is_shared(*reply->identity);
    check_expiry(examination, name, "the certificate",
                 reply->identity ? std::optional(reply->identity->not_before) : std::nullopt, expiry,
                 reissue(is_shared ? reply->identity->name : name, trust::Role::kNode, "FOLDER") +
                     ". A node that has joined needs its issuer");
  }
}

}  // namespace tideline::doctor
