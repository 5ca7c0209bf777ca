#include "net/trust/credentials.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "net/trust/certificate.h"
#include "net/trust/policy.h"

namespace tideline::trust {
namespace {

constexpr std::chrono::seconds kCheckPeriod{1};

struct Paths {
  std::string authority, certificate, key, revoked, other_revoked;
};

bool is_absent(const std::string& path) {
  struct stat state {};
  return ::stat(path.c_str(), &state) != 0 && errno == ENOENT;
}

Paths paths_in(const std::string& folder) {
  const auto in = [&](std::string_view name) { return fmt::format("{}/{}", folder, name); };
  if (is_absent(in(kCertificateFile)) && !is_absent(in("tls.crt")))
    return {in("ca.crt"), in("tls.crt"), in("tls.key"), in("ca.crl"), in(kRevokedFile)};
  return {in(kAuthorityFile), in(kCertificateFile), in(kKeyFile), in(kRevokedFile), in("ca.crl")};
}

// Follows symbolic links, which is how Kubernetes swaps a secret.
std::string stamp_of(const Paths& paths) {
  std::string stamp;
  for (const std::string* path : {&paths.authority, &paths.certificate, &paths.key, &paths.revoked, &paths.other_revoked}) {
    struct stat state {};
    if (::stat(path->c_str(), &state) == 0)
      stamp += fmt::format("{} {} {}.{}", state.st_ino, state.st_size, state.st_ctim.tv_sec, state.st_ctim.tv_nsec);
    stamp += ';';
  }
  return stamp;
}

template <class Parse>
auto load_pem(const std::string& path, Parse parse) -> decltype(parse("")) {
  TIDELINE_TRY(const std::string text, read_file(path, kPemBytesMax));
  auto parsed = parse(text);
  if (!parsed) return with_context(parsed.error(), printable(path, 400));
  return parsed;
}

Result<Revocations> load_revocations(const Paths& paths) {
  Revocations revocations;
  for (const std::string* path : {&paths.revoked, &paths.other_revoked}) {
    if (is_absent(*path)) continue;
    TIDELINE_TRY(const auto lists, load_pem(*path, parse_revocation_lists));
    for (const RevocationList& list : lists) revocations.add(Revocations(*list));
  }
  return revocations;
}

// Without the revocations.
Result<Policy::Files> load_files(const Paths& paths) {
  if (is_absent(paths.certificate)) {
    return Error{ErrorCode::kNotFound, fmt::format("{} does not exist; `tideline trust issue` writes a trust folder",
                                                   printable(paths.certificate, 400))};
  }
  Policy::Files files;
  TIDELINE_TRY(files.authorities, load_pem(paths.authority, parse_certificates));
  TIDELINE_TRY(files.chain, load_pem(paths.certificate, parse_certificates));
  TIDELINE_TRY(files.key, load_pem(paths.key, parse_key));
  return files;
}

// Refuses a change of the files that is most likely a mistake.
Status check_successor(const Policy& before, const Policy& after, const Paths& paths) {
  const auto refuse = [](const std::string& path, std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", printable(path, 400), why)};
  };
  const Identity& was = *before.identity();
  const Identity& is = *after.identity();
  // Sessions, quotas and streams are bound to the identity that the process started with.
  if (was.name != is.name || was.role != is.role)
    return refuse(paths.certificate, fmt::format("it is now for {} '{}' instead of {} '{}', which needs a restart",
                                                 to_string(is.role), is.name, to_string(was.role), was.name));
  const Side side = is.role == Role::kIssuer ? Side::kServer : Side::kClient;
  if (was.serial != is.serial && before.verify_own(side).identity)
    if (const Verdict verdict = after.verify_own(side); !verdict.identity)
      return with_fix(refuse(paths.certificate, verdict.reason), verdict.fix);
  return {};
}

}  // namespace

Result<std::shared_ptr<Credentials>> Credentials::open(const std::string& folder) {
  if (folder.empty()) return Error{ErrorCode::kInvalidArgument, "the name of the trust folder is empty"};
  std::shared_ptr<Credentials> credentials(new Credentials(folder));
  TIDELINE_CHECK_OK(credentials->reload());
  return credentials;
}

Result<std::shared_ptr<Credentials>> Credentials::pinned(const Sha256& authority) {
  std::shared_ptr<Credentials> credentials(new Credentials(""));
  TIDELINE_TRY(auto policy, Policy::pinned(authority));
  const MutexLock lock(credentials->policy_mutex_);
  credentials->policy_ = std::move(policy);
  return credentials;
}

Identity Credentials::identity() { return *policy()->identity(); }

Standing Credentials::standing() {
  const std::shared_ptr<const Policy> in_force = policy();
  Standing standing{.identity = *in_force->identity()};
  std::optional<std::chrono::seconds>& age = standing.revocation_list_age;
  const WallTime now = wall_now();
  if (const auto signed_at = in_force->files().revoked->signed_at(); signed_at && now >= *signed_at - kBackdateMax)
    age = std::max(now - *signed_at, std::chrono::seconds(0));
  const MutexLock lock(policy_mutex_);
  if (confirmed_) age = std::chrono::floor<std::chrono::seconds>(std::chrono::steady_clock::now() - *confirmed_);
  return standing;
}

Status Credentials::check() {
  const std::shared_ptr<const Policy> in_force = policy();
  if (!in_force->identity()) return {};
  const Role role = in_force->identity()->role;
  for (const Side side : {Side::kClient, Side::kServer}) {
    if (side == Side::kClient ? role == Role::kIssuer : role != Role::kNode && role != Role::kIssuer) continue;
    if (const Verdict verdict = in_force->verify_own(side); !verdict.identity)
      return verdict.to_error(ErrorCode::kUnauthenticated, printable(folder_, 400));
  }
  return {};
}

Status Credentials::reload() {
  if (folder_.empty()) return {};
  const MutexLock lock(change_mutex_);
  std::string stamp = stamp_of(paths_in(folder_));
  const bool has_changed = stamp != stamp_;
  // A failure is retried, because its cause may have been a lack of descriptors.
  if (!has_changed && last_attempt_) return {};
  const Status loaded = load(has_changed);
  stamp_ = std::move(stamp);
  last_attempt_ = {};
  if (loaded) return {};
  if (has_changed && current()) log(LogLevel::kWarning, "keeping the previous certificates: " + loaded.error().message);
  last_attempt_ = Error{loaded.error().code, loaded.error().message};
  return last_attempt_;
}

Status Credentials::load(bool has_changed) {
  const Paths paths = paths_in(folder_);
  // First, so that they apply even if another file does not load.
  auto listed = load_revocations(paths);
  if (listed && current()) TIDELINE_CHECK_OK(remember(*listed));
  TIDELINE_TRY(Policy::Files files, load_files(paths));
  if (!listed) return listed.error();

  const std::shared_ptr<const Policy> before = current();
  if (before) {
    Policy::Files held = before->files();
    if (const std::size_t missing = listed->count_missing(*held.revoked); missing > 0 && has_changed)
      log(LogLevel::kWarning,
          fmt::format("{} lacks {} revocation(s), which stay in force until this process ends; install the current list",
                      printable(paths.revoked, 400), missing));
    files.revoked = held.revoked;
    if (before->identity()->serial == renewed_serial_ && is_renewal_of(*held.chain.front(), *files.chain.front()))
      files.chain = std::move(held.chain);
  } else {
    files.revoked = std::make_shared<Revocations>(std::move(*listed));
  }
  auto after = Policy::make(std::move(files));
  if (!after) return with_context(after.error(), printable(paths.certificate, 400));
  if (before) TIDELINE_CHECK_OK(check_successor(*before, **after, paths));
  replace(std::move(*after));
  return {};
}

Result<std::size_t> Credentials::remember(const Revocations& revocations) {
  Policy::Files files = current()->files();
  const std::size_t added = files.revoked->count_missing(revocations);
  if (added == 0 && revocations.signed_at() <= files.revoked->signed_at()) return added;
  auto all = std::make_shared<Revocations>(*files.revoked);
  all->add(revocations);
  files.revoked = std::move(all);
  TIDELINE_TRY(auto policy, Policy::make(std::move(files)));
  replace(std::move(policy));
  return added;
}

Result<std::size_t> Credentials::add_revocations(const Revocations& revocations) {
  const MutexLock lock(change_mutex_);
  return remember(revocations);
}

void Credentials::confirm_revocations() {
  const MutexLock lock(policy_mutex_);
  confirmed_ = std::chrono::steady_clock::now();
}

Result<bool> Credentials::renew(std::vector<Certificate> chain) {
  const MutexLock lock(change_mutex_);
  Policy::Files files = current()->files();
  if (chain.empty() || !has_same_holder(*files.chain.front(), *chain.front()))
    return Error{ErrorCode::kCorrupt, "the issuer sent a certificate that does not renew ours"};
  if (!is_renewal_of(*chain.front(), *files.chain.front())) return false;
  files.chain = std::move(chain);
  TIDELINE_TRY(auto policy, Policy::make(std::move(files)));
  renewed_serial_ = policy->identity()->serial;
  replace(std::move(policy));
  return true;
}

void Credentials::replace(std::shared_ptr<const Policy> policy) {
  const MutexLock lock(policy_mutex_);
  if (const Identity& now = *policy->identity(); policy_ && now.serial != policy_->identity()->serial)
    log(LogLevel::kInfo, fmt::format("loaded a new certificate, valid until {}", format_time(now.not_after)));
  policy_ = std::move(policy);
}

std::shared_ptr<const Policy> Credentials::current() {
  const MutexLock lock(policy_mutex_);
  return policy_;
}

std::shared_ptr<const Policy> Credentials::policy() {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (SteadyTime due = next_check_.load(); now >= due && next_check_.compare_exchange_strong(due, now + kCheckPeriod))
    (void)reload();
  return current();
}

}  // namespace tideline::trust
