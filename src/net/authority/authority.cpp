#include "net/authority/authority.h"

#include <algorithm>
#include <cctype>
#include <limits>
#include <map>
#include <thread>

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/x509.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/authority/folder_holder.h"
#include "net/trust/certificate.h"
#include "net/trust/credentials.h"

namespace tideline::authority {
namespace {

constexpr std::string_view kIssuerFolder = "issuer";
// The list then fits trust::kPemBytesMax. Certificates that expired first are left out first.
constexpr int kRevocationsMax = 80'000;
// RFC 5280 allows 20 bytes.
constexpr std::size_t kSerialDigitsMax = 40;

Error not_accepted(std::string_view why) { return {ErrorCode::kUnauthenticated, std::string(why)}; }

Error bad_token(std::string_view why) {
  return not_accepted(
      fmt::format("the join token {}; create a new one with `tideline fleet invite` or `tideline trust token`", why));
}

bool is_pair(const X509& certificate, const EVP_PKEY& key) {
  const bool matches = X509_check_private_key(&certificate, &key) == 1;
  ERR_clear_error();
  return matches;
}

// As trust::serial_text() writes it.
Result<std::string> parse_serial(const std::string& text) {
  std::string serial = text;
  std::erase(serial, ':');
  std::ranges::transform(serial, serial.begin(), [](unsigned char c) { return static_cast<char>(std::toupper(c)); });
  if (serial.starts_with("0X")) serial.erase(0, 2);
  serial.erase(0, serial.find_first_not_of('0'));
  if (serial.empty() || serial.size() > kSerialDigitsMax || serial.find_first_not_of("0123456789ABCDEF") != std::string::npos)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' is not a serial number: expected up to {} hexadecimal digits, as `tideline trust show` "
                             "prints them",
                             printable(text), kSerialDigitsMax)};
  return serial.size() % 2 == 0 ? serial : "0" + serial;
}

// The revocation of a name covers all that is issued to it up to the end of that second.
Status wait_past_revocation(Ledger& ledger, const std::string& name) {
  TIDELINE_TRY(const std::optional<WallTime> revoked, ledger.revocation_time(trust::name_serial(name)));
  if (!revoked) return {};
  constexpr std::chrono::milliseconds kPastTheSecond{1010};
  if (trust::wall_now() == *revoked) std::this_thread::sleep_for(*revoked + kPastTheSecond - std::chrono::system_clock::now());
  if (const WallTime now = trust::wall_now(); now <= *revoked)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' was revoked at {}, but this host's clock says {}; correct it, or choose another name", name,
                             trust::format_time(*revoked), trust::format_time(now))};
  return {};
}

// Too early for a certificate that the end of the root has shortened.
WallTime issue_time(const CertificateRecord& record) { return record.identity.not_after - record.grant.lifetime; }

// Whether `next` is the reply to an earlier request to renew `held` after its expiry, and is still valid.
bool is_late_renewal_of(const CertificateRecord& next, const CertificateRecord& held) {
  return next.key_id == held.key_id && next.identity.role == held.identity.role && !next.revoked &&
         issue_time(next) >= held.identity.not_after && trust::wall_now() < next.identity.not_after;
}

Result<std::vector<Revocation>> unknown_to(Ledger& ledger, std::vector<Revocation> listed) {
  TIDELINE_TRY(const auto recorded, ledger.revocations(std::numeric_limits<int>::max()));
  std::map<std::string, WallTime> times;
  for (const Revocation& each : recorded) times.emplace(each.serial, each.time);
  std::erase_if(listed, [&](const Revocation& each) {
    const auto known = times.find(each.serial);
    return known != times.end() && known->second >= each.time;
  });
  return listed;
}

Status revoke_unused_tokens(Ledger& ledger) {
  TIDELINE_TRY(auto tokens, ledger.tokens());
  for (TokenRecord& token : tokens) {
    if (token.revoked || !token.serial.empty() || trust::wall_now() > token.expires) continue;
    token.revoked = true;
    TIDELINE_CHECK_OK(ledger.add(token));
    log(LogLevel::kWarning,
        fmt::format("the ledger lacks a revoked certificate, as after a restore, so the token for '{}' may have been used or "
                    "revoked; it is revoked now. Create another with `tideline trust token`",
                    token.grant.subject.name));
  }
  return {};
}

}  // namespace

Result<Authority> Authority::create(const std::string& folder) {
  TIDELINE_CHECK_OK(make_private_folder(folder));
  TIDELINE_TRY(FolderLock lock, FolderLock::take(folder));
  for (const std::string_view name : {kAuthorityKeyFile, trust::kAuthorityFile, kLedgerFile, trust::kRevokedFile})
    if (has_file(folder, name))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("'{}' already exists, and an authority is never overwritten; name an empty folder",
                               printable(file_in(folder, name), 400))};
  TIDELINE_TRY(Root root, make_root(kRootLifetime));
  TIDELINE_TRY(const std::string key, private_key_pem(*root.key));
  TIDELINE_TRY(std::string pem, to_pem(*root.certificate));
  TIDELINE_TRY(Ledger ledger, Ledger::create(folder, std::move(lock)));
  Authority authority(folder, std::move(root), std::move(pem));
  TIDELINE_CHECK_OK(authority.publish(ledger));
  TIDELINE_CHECK_OK(write_private_file(file_in(folder, trust::kAuthorityFile), authority.root_pem_));
  TIDELINE_CHECK_OK(write_private_file(file_in(folder, kAuthorityKeyFile), key));
  return authority;
}

Result<Authority> Authority::open(const std::string& folder) {
  if (!has_file(folder, kAuthorityKeyFile))
    return Error{ErrorCode::kNotFound, fmt::format("'{}' has no readable {}; name the folder that `tideline trust init` created",
                                                   printable(folder, 400), kAuthorityKeyFile)};
  Root root;
  TIDELINE_TRY(root.key, read_key(file_in(folder, kAuthorityKeyFile)));
  TIDELINE_TRY(auto certificates, read_certificates(file_in(folder, trust::kAuthorityFile)));
  root.certificate = std::move(certificates.front());
  if (!is_pair(*root.certificate, *root.key))
    return Error{ErrorCode::kInvalidArgument, fmt::format("in '{}', {} is not the key of {}", printable(folder, 400),
                                                          kAuthorityKeyFile, trust::kAuthorityFile)};
  TIDELINE_TRY(std::string pem, to_pem(*root.certificate));
  return Authority(folder, std::move(root), std::move(pem));
}

WallTime Authority::end() const { return trust::to_wall_time(*X509_get0_notAfter(root_.certificate.get())); }

Result<std::string> Authority::revocation_list_pem() const {
  return read_file(file_in(folder_, trust::kRevokedFile), trust::kPemBytesMax);
}

Status Authority::check(const Grant& grant) const {
  TIDELINE_CHECK_OK(check_subject(grant.subject));
  if (grant.subject.role == trust::Role::kIssuer)
    return Error{ErrorCode::kInvalidArgument, "only `tideline trust serve` has the role issuer"};
  if (grant.lifetime < Seconds(1)) return Error{ErrorCode::kInvalidArgument, "a certificate is valid for at least a second"};
  if (trust::wall_now() + grant.lifetime > end())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the certificate would outlive the authority, which expires at {}; shorten --valid",
                             trust::format_time(end()))};
  return {};
}

Result<CertificateRecord> Authority::sign(Ledger& ledger, const Grant& grant, EVP_PKEY& key,
                                          const std::string& token_hash) const {
  TIDELINE_CHECK_OK(wait_past_revocation(ledger, grant.subject.name));
  Validity validity = valid_for(grant.lifetime);
  // A host without a clock would issue certificates that expired long ago.
  if (const WallTime start = trust::to_wall_time(*X509_get0_notBefore(root_.certificate.get())), now = trust::wall_now();
      now < start || now >= end())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the authority is valid from {} to {}, but its host's clock says {}", trust::format_time(start),
                             trust::format_time(end()), trust::format_time(now))};
  validity.not_after = std::min(validity.not_after, end());
  TIDELINE_TRY(const trust::Certificate certificate, sign_certificate(root_, grant.subject, key, validity));
  TIDELINE_TRY(trust::Identity identity, trust::identity_of(*certificate));
  TIDELINE_TRY(std::string id, key_id(key));
  TIDELINE_TRY(std::string pem, to_pem(*certificate));
  CertificateRecord record{grant, std::move(identity), std::move(id), std::move(pem)};
  TIDELINE_CHECK_OK(ledger.add(record, token_hash));
  return record;
}

Result<trust::Identity> Authority::issue(const Grant& grant, const std::string& out, const std::optional<Address>& issuer) const {
  TIDELINE_CHECK_OK(check(grant));
  TIDELINE_CHECK_OK(make_trust_folder(out));
  TIDELINE_TRY(const trust::Key key, make_key());
  TIDELINE_TRY(const std::string key_pem, private_key_pem(*key));
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  if (!has_file(folder_, trust::kRevokedFile)) TIDELINE_CHECK_OK(publish(ledger));
  TIDELINE_TRY(const std::string revoked, revocation_list_pem());
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(out));
  TIDELINE_CHECK_OK(check_holder(out, grant.subject.name, grant.subject.role));
  TIDELINE_TRY(const CertificateRecord record, sign(ledger, grant, *key));
  TIDELINE_CHECK_OK(write_folder(out, {root_pem_, record.pem, key_pem, revoked, issuer}));
  return record.identity;
}

Result<Token> Authority::make_token(const Grant& grant, Seconds expires_in) const {
  TIDELINE_CHECK_OK(check(grant));
  TIDELINE_TRY(std::string secret, random_hex(kSecretBytes));
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  // Now, because later it would revoke this token too.
  TIDELINE_CHECK_OK(adopt_listed(ledger));
  TIDELINE_CHECK_OK(ledger.set_invitation_file(sha256(secret).hex(), ""));
  TIDELINE_CHECK_OK(ledger.add(TokenRecord{sha256(secret).hex(), grant, trust::wall_now() + expires_in}));
  return Token{trust::fingerprint(root()), std::move(secret)};
}

// After a restore from a backup, the list can be newer than the ledger.
Status Authority::adopt_listed(Ledger& ledger) const {
  for (const trust::RevocationList& list : stored_lists(folder_)) {
    if (!is_signed_by(*list, root())) continue;
    TIDELINE_TRY(const auto lost, unknown_to(ledger, trust::entries_of(*list)));
    if (lost.empty()) continue;
    // A list does not say whose certificates it revokes, and their holders still have their tokens. First, so that a crash
    // repeats it.
    TIDELINE_CHECK_OK(revoke_unused_tokens(ledger));
    TIDELINE_CHECK_OK(ledger.revoke(lost));
  }
  return {};
}

Status Authority::publish(Ledger& ledger) const {
  TIDELINE_CHECK_OK(adopt_listed(ledger));
  TIDELINE_TRY(const auto revoked, ledger.revocations(kRevocationsMax));
  TIDELINE_TRY(const std::int64_t number, ledger.next_list_number());
  TIDELINE_TRY(const trust::RevocationList list, sign_revocation_list(root_, revoked, number));
  TIDELINE_TRY(const std::string pem, to_pem(*list));
  TIDELINE_CHECK_OK(write_private_file(file_in(folder_, trust::kRevokedFile), pem));
  if (!has_file(folder_, kIssuerFolder)) return {};
  return write_private_file(file_in(file_in(folder_, kIssuerFolder), trust::kRevokedFile), pem);
}

Status Authority::publish_revocations() const {
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  return publish(ledger);
}

Result<Revoked> Authority::revoke(Ledger& ledger, Ledger::By by, const std::string& value) const {
  Revoked revoked;
  TIDELINE_TRY(const auto records, ledger.certificates(by, value));
  for (const CertificateRecord& record : records) revoked.certificates.push_back(record.identity);
  TIDELINE_TRY(revoked.tokens, ledger.revoke(by, value));
  // After a restore, a revoked token may be all that the ledger has of a host that has joined.
  TIDELINE_TRY(const auto tokens, ledger.tokens());
  const auto is_of_name = [&](const TokenRecord& token) { return token.grant.subject.name == value; };
  if (records.empty() && std::ranges::none_of(tokens, is_of_name))
    return Error{ErrorCode::kNotFound, fmt::format("'{}' has no certificate and no unused token; `tideline trust show "
                                                   "{}` lists them. Revoke a certificate that the ledger lacks with --serial",
                                                   printable(value), printable(folder_, 400))};
  if (by == Ledger::By::kName)
    TIDELINE_CHECK_OK(ledger.revoke(std::vector{Revocation{trust::name_serial(value), trust::wall_now()}}));
  TIDELINE_CHECK_OK(publish(ledger));
  return revoked;
}

Result<Revoked> Authority::revoke_name(const std::string& name) const {
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  return revoke(ledger, Ledger::By::kName, name);
}

Result<Revoked> Authority::revoke_serial(const std::string& text) const {
  TIDELINE_TRY(const std::string serial, parse_serial(text));
  if (serial == trust::serial_text(*X509_get0_serialNumber(&root())))
    return Error{ErrorCode::kInvalidArgument,
                 "that is the serial number of the authority itself; to replace it, create another with `trust init`"};
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  TIDELINE_TRY(const auto records, ledger.certificates(Ledger::By::kSerial, serial));
  if (!records.empty()) return revoke(ledger, Ledger::By::kKey, records.front().key_id);
  // The ledger may be from a backup, in which the holder's token is still unused.
  TIDELINE_TRY(const auto revoked_at, ledger.revocation_time(serial));
  if (!revoked_at) TIDELINE_CHECK_OK(revoke_unused_tokens(ledger));
  TIDELINE_CHECK_OK(ledger.revoke(std::vector{Revocation{serial, trust::wall_now()}}));
  TIDELINE_CHECK_OK(publish(ledger));
  return Revoked{.certificates = {}, .unknown_serial = serial};
}

Result<CertificateRecord> Authority::redeem(const Application& application) const {
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  TIDELINE_TRY(auto tokens, ledger.tokens(sha256(application.secret).hex()));
  if (!tokens.empty()) {
    // The list may have been restored while the issuer runs.
    TIDELINE_CHECK_OK(adopt_listed(ledger));
    TIDELINE_TRY(tokens, ledger.tokens(tokens.front().hash));
  }
  if (tokens.empty()) return bad_token("is unknown");
  const TokenRecord& token = tokens.front();
  const Subject& subject = token.grant.subject;
  TIDELINE_TRY(auto invitations, ledger.invitation_files());
  if (const std::string& file = invitations[token.hash]; !file.empty() && !has_file(folder_, file))
    return not_accepted(
        "the join token was revoked: its invitation was withdrawn; ask for a new one from `tideline fleet invite`. If it is from "
        "`trust token` of release 1.0.0, it cannot be told from a withdrawn invitation; create it again");
  if (token.revoked) return bad_token("was revoked");
  if ((!application.name.empty() && application.name != subject.name) || application.role.value_or(subject.role) != subject.role)
    return Error{ErrorCode::kPermissionDenied,
                 fmt::format("the join token is for the {} '{}', not for the {} '{}'", to_string(subject.role), subject.name,
                             to_string(application.role.value_or(subject.role)),
                             printable(application.name.empty() ? subject.name : application.name))};
  const auto proven = key_of_signing_request(application.signing_request);
  if (!proven) return Error{ErrorCode::kUnauthenticated, proven.error().message};
  const trust::Key& key = *proven;
  const WallTime now = trust::wall_now();
  if (token.serial.empty()) {
    if (now > token.expires) return bad_token("expired at " + trust::format_time(token.expires));
    return sign(ledger, token.grant, *key, token.hash);
  }
  TIDELINE_TRY(const std::string id, key_id(*key));
  TIDELINE_TRY(const auto issued, ledger.certificates(Ledger::By::kSerial, token.serial));
  if (issued.empty() || issued.front().key_id != id || issued.front().revoked || now >= issued.front().identity.not_after)
    return bad_token("was already used");
  return issued.front();
}

Result<CertificateRecord> Authority::renew(const std::string& serial) const {
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  TIDELINE_CHECK_OK(adopt_listed(ledger));
  TIDELINE_TRY(const auto found, ledger.certificates(Ledger::By::kSerial, serial));
  if (found.empty())
    return not_accepted("the certificate is not in the authority's ledger, as after a restore; join again with a new token");
  const CertificateRecord& held = found.front();
  const WallTime now = trust::wall_now();
  if (held.revoked) return not_accepted("the certificate was revoked");
  if (now >= held.identity.not_after) return not_accepted("the certificate has expired");
  // Repeated requests get the same answer, so a holder cannot fill the ledger.
  TIDELINE_TRY(const auto same_key, ledger.certificates(Ledger::By::kKey, held.key_id));
  for (const CertificateRecord& other : same_key)
    if (other.identity.name == held.identity.name && other.identity.role == held.identity.role && !other.revoked &&
        (now < renewal_time(other.identity) || other.identity.not_after >= std::min(end(), now + held.grant.lifetime)))
      return other;
  TIDELINE_TRY(const auto certificates, trust::parse_certificates(held.pem));
  const trust::Key key(X509_get_pubkey(certificates.front().get()));
  if (!key) return Error{ErrorCode::kCorrupt, "a certificate in the ledger has no key: " + trust::openssl_reason()};
  return sign(ledger, held.grant, *key);
}

Result<std::optional<CertificateRecord>> Authority::renew_late(const LateRenewal& request,
                                                               const MemberCheck& check_member) const {
  const auto key = key_of_signing_request(request.signing_request);
  if (!key) return Error{ErrorCode::kUnauthenticated, key.error().message};
  TIDELINE_TRY(const std::string id, key_id(**key));
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  TIDELINE_CHECK_OK(adopt_listed(ledger));
  TIDELINE_TRY(const auto found, ledger.certificates(Ledger::By::kSerial, request.serial));
  // One message for both, so that a sender without the key learns nothing about the ledger.
  if (found.empty() || found.front().key_id != id)
    return not_accepted("the authority's ledger has no such certificate with this key; join again with a new token");
  const CertificateRecord& held = found.front();
  const trust::Identity& holder = held.identity;
  const WallTime now = trust::wall_now();
  if (now < holder.not_after) return std::optional<CertificateRecord>();
  const auto refuse = [&](std::string_view why) {
    return not_accepted(fmt::format("the certificate of '{}' expired on {} and {}; join again with a new token", holder.name,
                                    trust::format_time(holder.not_after), why));
  };
  TIDELINE_TRY(const auto name_revoked, ledger.revocation_time(trust::name_serial(holder.name)));
  if (held.revoked || (name_revoked && *name_revoked >= issue_time(held))) return refuse("was revoked");
  if (now > holder.not_after + kLateRenewalPeriod)
    return refuse(fmt::format("could be renewed for only {} days after that", kLateRenewalPeriod / kDay));
  TIDELINE_TRY(const auto successors, ledger.certificates(Ledger::By::kSuccessorOf, holder.serial));
  if (successors.size() > 1 || (successors.size() == 1 && !is_late_renewal_of(successors.front(), held)))
    return refuse("has been replaced by a newer one");
  if (check_member) TIDELINE_CHECK_OK(check_member(holder));
  if (!successors.empty()) return std::optional(successors.front());
  TIDELINE_TRY(CertificateRecord renewed, sign(ledger, held.grant, **key));
  return std::optional(std::move(renewed));
}

Result<std::string> Authority::refresh_issuer_folder() const {
  const std::string out = file_in(folder_, kIssuerFolder);
  TIDELINE_TRY(Ledger ledger, Ledger::open(folder_));
  TIDELINE_CHECK_OK(make_private_folder(out));
  auto key = read_key(file_in(out, trust::kKeyFile));
  const auto chain = read_certificates(file_in(out, trust::kCertificateFile));
  if (chain) {
    TIDELINE_TRY(const auto revoked_at,
                 ledger.revocation_time(trust::serial_text(*X509_get0_serialNumber(chain->front().get()))));
    if (revoked_at) key = make_key();
  }
  const WallTime now = trust::wall_now();
  if (key && chain && is_pair(*chain->front(), **key) && X509_cmp(chain->back().get(), &root()) == 0 &&
      trust::to_wall_time(*X509_get0_notAfter(chain->front().get())) >= std::min(end(), now + kRenewedLifetime / 3))
    return out;
  if (!key) key = make_key();
  if (!key) return key.error();
  // It begins with the root, so that a host whose clock is behind can still renew.
  const Validity validity{trust::to_wall_time(*X509_get0_notBefore(&root())), std::min(end(), now + kRenewedLifetime)};
  TIDELINE_TRY(const trust::Certificate certificate, sign_certificate(root_, {"issuer", trust::Role::kIssuer}, **key, validity));
  TIDELINE_TRY(const std::string pem, to_pem(*certificate));
  TIDELINE_TRY(const std::string key_pem, private_key_pem(**key));
  TIDELINE_TRY(const std::string revoked, revocation_list_pem());
  // Joining hosts know only the root's fingerprint, so the chain includes the root.
  TIDELINE_CHECK_OK(write_folder(out, {root_pem_, pem + root_pem_, key_pem, revoked}));
  return out;
}

}  // namespace tideline::authority
