#include "net/trust/credentials.h"

#include <sys/stat.h>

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
  std::string authority, certificate, key, revoked;
};

bool is_absent(const std::string& path) {
  struct stat state {};
  return ::stat(path.c_str(), &state) != 0 && errno == ENOENT;
}

Paths paths_in(const std::string& folder) {
  const auto in = [&](std::string_view name) { return fmt::format("{}/{}", folder, name); };
  if (is_absent(in(kCertificateFile)) && !is_absent(in("tls.crt")))
    return {in("ca.crt"), in("tls.crt"), in("tls.key"), in("ca.crl")};
  return {in(kAuthorityFile), in(kCertificateFile), in(kKeyFile), in(kRevokedFile)};
}

// Follows symbolic links, which is how Kubernetes swaps a secret.
std::string stamp_of(const Paths& paths) {
  std::string stamp;
  for (const std::string* path : {&paths.authority, &paths.certificate, &paths.key, &paths.revoked}) {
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

Result<std::shared_ptr<const Policy>> load_policy(const Paths& paths) {
  if (is_absent(paths.certificate)) {
    return Error{ErrorCode::kNotFound, fmt::format("{} does not exist; `tideline trust issue` writes a trust folder",
                                                   printable(paths.certificate, 400))};
  }
  Policy::Files files;
  TIDELINE_TRY(files.authorities, load_pem(paths.authority, parse_certificates));
  TIDELINE_TRY(files.chain, load_pem(paths.certificate, parse_certificates));
  TIDELINE_TRY(files.key, load_pem(paths.key, parse_key));
  if (!is_absent(paths.revoked)) {
    TIDELINE_TRY(files.revoked, load_pem(paths.revoked, parse_revocation_lists));
  }
  auto policy = Policy::make(std::move(files));
  if (!policy) return with_context(policy.error(), printable(paths.certificate, 400));
  return policy;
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
    if (const Verdict verdict = after.verify_own(side); !verdict.identity) return refuse(paths.certificate, verdict.reason);
  if (before.revoked_count() > 0 && is_absent(paths.revoked))
    return refuse(paths.revoked, "it has been deleted; accepting revoked certificates again needs a restart");
  return {};
}

}  // namespace

Result<std::shared_ptr<Credentials>> Credentials::open(const std::string& folder) {
  if (folder.empty()) return Error{ErrorCode::kInvalidArgument, "[trust] the name of the trust folder is empty"};
  std::shared_ptr<Credentials> credentials(new Credentials(folder));
  TIDELINE_CHECK_OK(credentials->reload());
  return credentials;
}

Result<std::shared_ptr<Credentials>> Credentials::pinned(const Sha256& authority) {
  std::shared_ptr<Credentials> credentials(new Credentials(""));
  TIDELINE_TRY(credentials->policy_, Policy::pinned(authority));
  return credentials;
}

Identity Credentials::identity() { return *policy()->identity(); }

Status Credentials::check() {
  const std::shared_ptr<const Policy> current = policy();
  if (!current->identity()) return {};
  const Role role = current->identity()->role;
  for (const Side side : {Side::kClient, Side::kServer}) {
    if (side == Side::kClient ? role == Role::kIssuer : role != Role::kNode && role != Role::kIssuer) continue;
    if (const Verdict verdict = current->verify_own(side); !verdict.identity)
      return Error{ErrorCode::kUnauthenticated, fmt::format("[trust] {}: {}", printable(folder_, 400), verdict.reason)};
  }
  return {};
}

Status Credentials::reload() {
  if (folder_.empty()) return {};
  const std::lock_guard lock(reload_mutex_);
  const Paths paths = paths_in(folder_);
  std::string stamp = stamp_of(paths);
  const bool has_changed = stamp != stamp_;
  // A failure is retried, because its cause may have been a lack of descriptors.
  if (!has_changed && last_attempt_) return {};
  auto loaded = load_policy(paths);
  stamp_ = std::move(stamp);
  const std::lock_guard swapping(policy_mutex_);
  if (loaded && policy_) {
    if (const Status fits = check_successor(*policy_, **loaded, paths); !fits)
      loaded = fits.error();
    else if (const Identity& now = *(*loaded)->identity(); now.serial != policy_->identity()->serial)
      log(LogLevel::kInfo, fmt::format("loaded a new certificate, valid until {}", format_time(now.not_after)));
  }
  if (!loaded) {
    if (policy_ && has_changed) log(LogLevel::kWarning, "keeping the previous certificates: " + loaded.error().message);
    last_attempt_ = Error{loaded.error().code, "[trust] " + loaded.error().message};
    return last_attempt_;
  }
  policy_ = std::move(*loaded);
  last_attempt_ = {};
  return {};
}

std::shared_ptr<const Policy> Credentials::policy() {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (SteadyTime due = next_check_.load(); now >= due && next_check_.compare_exchange_strong(due, now + kCheckPeriod))
    (void)reload();
  const std::lock_guard lock(policy_mutex_);
  return policy_;
}

}  // namespace tideline::trust
