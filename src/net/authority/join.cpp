#include "net/authority/join.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <openssl/x509.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/authority/folder_holder.h"
#include "net/authority/renewal.h"

namespace tideline::authority {
namespace {

// Stored before the token is sent, so that the certificate of a lost reply can be fetched again, even after a restart.
constexpr std::string_view kPendingKeyFile = "joining-key.pem";
// Identifies the token that the folder joined with, and cannot be used in its place.
constexpr std::string_view kJoinedFile = "joined.txt";

std::string joined_mark(const Token& token) { return sha256(format_token(token)).hex() + "\n"; }

bool has_joined_with(const std::string& folder, const Token& token) {
  const std::string mark = joined_mark(token);
  const auto stored = read_file(file_in(folder, kJoinedFile), mark.size());
  return stored && *stored == mark;
}

Result<trust::Identity> valid_identity(const std::string& folder) {
  TIDELINE_TRY(const auto credentials, trust::Credentials::open(folder));
  TIDELINE_CHECK_OK(credentials->check());
  return credentials->identity();
}

Result<trust::Key> pending_key(const std::string& folder, const Token& token) {
  TIDELINE_CHECK_OK(make_trust_folder(folder));
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(folder));
  const std::string path = file_in(folder, kPendingKeyFile);
  // The key of an earlier token may have been copied with the folder, which may be why its certificate was revoked.
  const std::string mark = joined_mark(token);
  if (const auto stored = read_file(path, trust::kPemBytesMax); stored && stored->starts_with(mark)) return read_key(path);
  TIDELINE_TRY(trust::Key key, make_key());
  TIDELINE_TRY(const std::string pem, private_key_pem(*key));
  TIDELINE_CHECK_OK(write_private_file(path, mark + pem));
  return key;
}

Result<Reply> apply(const Address& issuer, const Sha256& root, const Request& request, SteadyTime until,
                    const CancelToken& cancel) {
  TIDELINE_TRY(const auto credentials, trust::Credentials::pinned(root));
  const std::string failure =
      fmt::format("cannot {} at {}", request.join ? "join" : "renew the expired certificate", to_string(issuer));
  Backoff backoff(std::chrono::milliseconds(250), Seconds(15));
  LogLimit retries;
  for (;;) {
    auto reply = ask_issuer(credentials, issuer, request, cancel);
    if (reply && !reply->error) return reply;
    const Error error = with_context(reply ? *reply->error : reply.error(), failure);
    const SteadyTime now = std::chrono::steady_clock::now();
    if (!cancel.cancelled()) {
      if (!is_temporary(error) || now >= until) return error;
      retries.log(LogLevel::kWarning, error.message + "; retrying");
    }
    if (cancel.wait_for(std::min<std::chrono::nanoseconds>(backoff.next(), until - now)))
      return Error{ErrorCode::kCancelled, "interrupted"};
  }
}

Result<trust::Identity> obtain(const JoinOptions& options, const Token& token, SteadyTime until, const CancelToken& cancel) {
  // Only the issuer knows whom the token is for. It refuses an application for another identity, and the token stays unused.
  JoinOptions expected = options;
  if (const auto holder = folder_holder(options.folder)) {
    TIDELINE_CHECK_OK(
        check_holder(options.folder, options.name.empty() ? holder->name : options.name, options.role.value_or(holder->role)));
    expected.name = holder->name;
    expected.role = holder->role;
  }
  if (const auto roots = read_certificates(file_in(options.folder, trust::kAuthorityFile));
      options.keeps_authority && roots &&
      std::ranges::none_of(*roots, [&](const auto& root) { return trust::fingerprint(*root) == token.authority; }))
    return with_fix(
        {ErrorCode::kInvalidArgument, "this account has joined another cluster, which would lose it"},
        fmt::format("to leave that one, delete {} and join again; the token is still unused", printable(options.folder, 400)));
  TIDELINE_TRY(const trust::Key key, pending_key(options.folder, token));
  TIDELINE_TRY(std::string signing_request, make_signing_request(*key));
  const Request request{.join = Application{token.secret, std::move(signing_request), expected.name, expected.role}};
  TIDELINE_TRY(const Reply reply, apply(options.issuer, token.authority, request, until, cancel));
  const auto roots = trust::parse_certificates(reply.authority);
  const auto chain = trust::parse_certificates(reply.certificate);
  if (!roots || roots->size() != 1 || trust::fingerprint(*roots->front()) != token.authority || !chain ||
      X509_check_private_key(chain->front().get(), key.get()) != 1 || !trust::parse_revocation_lists(reply.revoked))
    return Error{ErrorCode::kCorrupt, "the issuer's reply does not match the token and our key"};
  TIDELINE_TRY(trust::Identity identity, trust::identity_of(*chain->front()));
  TIDELINE_TRY(const std::string key_pem, private_key_pem(*key));

  TIDELINE_TRY(const FolderLock lock, FolderLock::take(options.folder));
  TIDELINE_CHECK_OK(write_folder(options.folder, {reply.authority, reply.certificate, key_pem, reply.revoked, options.issuer}));
  TIDELINE_CHECK_OK(write_private_file(file_in(options.folder, kJoinedFile), joined_mark(token)));
  std::error_code ignored;
  std::filesystem::remove(file_in(options.folder, kPendingKeyFile), ignored);
  return identity;
}

Result<trust::Identity> keep(const JoinOptions& options, trust::Identity identity) {
  if (const auto stored = read_issuer(options.folder); stored && *stored == options.issuer) return identity;
  TIDELINE_TRY(const FolderLock lock, FolderLock::take(options.folder));
  TIDELINE_CHECK_OK(write_issuer(options.folder, options.issuer));
  return identity;
}

bool has_expired(const std::string& folder) {
  const auto credentials = trust::Credentials::open(folder);
  return credentials && trust::wall_now() >= (*credentials)->identity().not_after;
}

Result<trust::Identity> renew_expired(const JoinOptions& options, const CancelToken& cancel) {
  TIDELINE_TRY(const auto holder, trust::Credentials::open(options.folder));
  const trust::Identity expired = holder->identity();
  TIDELINE_CHECK_OK(
      check_holder(options.folder, options.name.empty() ? expired.name : options.name, options.role.value_or(expired.role)));
  TIDELINE_TRY(const trust::Certificate root, own_root(*holder));
  TIDELINE_TRY(const Request request, late_renewal_request(*holder, *root));
  TIDELINE_TRY(const Reply reply,
               apply(options.issuer, trust::fingerprint(*root), request, deadline_in(options.patience), cancel));
  // There is none if this host's clock is ahead.
  if (!reply.certificate.empty()) {
    TIDELINE_CHECK_OK(apply_renewal(*holder, *root, reply.certificate));
    TIDELINE_CHECK_OK(store_certificate(options.folder, reply.certificate));
  }
  if (const Status valid = holder->check(); !valid)
    return Error{ErrorCode::kUnauthenticated,
                 valid.error().message + ". If the clock is right, create a new token with `tideline trust token` to join again"};
  return keep(options, holder->identity());
}

// One line, so that a pasted token needs no end of input. kNotFound for an empty one.
Result<Token> read_token_from_input(bool is_optional, const CancelToken& cancel) {
  constexpr int kPollMs = 100;
  constexpr std::size_t kLineBytesMax = 4096;
  if (::isatty(STDIN_FILENO) != 0)
    log(LogLevel::kInfo,
        is_optional ? "press Enter to keep the present certificate, or paste a new token" : "paste the token and press Enter");
  std::string line;
  for (pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0}; line.size() < kLineBytesMax;) {
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (::poll(&input, 1, kPollMs) <= 0) continue;
    char next = 0;
    if (::read(STDIN_FILENO, &next, 1) != 1 || next == '\n') break;
    line += next;
  }
  if (line.empty()) return Error{ErrorCode::kNotFound, "expected a join token on standard input"};
  return parse_token(line);
}

}  // namespace

Result<trust::Identity> join(const JoinOptions& options, const CancelToken& cancel) {
  const auto held = valid_identity(options.folder);
  const bool may_keep = held && options.keeps_valid_certificate;
  const bool is_expired = !held && has_expired(options.folder);
  const bool may_renew = is_expired && options.keeps_valid_certificate;
  const auto token =
      options.token_file == "-" ? read_token_from_input(may_keep || may_renew, cancel) : read_token(options.token_file);
  if (token && has_joined_with(options.folder, *token)) {
    if (held) return keep(options, *held);
    if (is_expired) return renew_expired(options, cancel);
    return Error{ErrorCode::kUnauthenticated,
                 fmt::format("{}. The token in '{}' was already used: create a new one with `tideline fleet invite` or "
                             "`tideline trust token` to join again",
                             held.error().message, printable(options.token_file, 400))};
  }
  if (!token && may_renew && token.error().code == ErrorCode::kNotFound) return renew_expired(options, cancel);
  if (!token && !may_keep) return token.error();
  if (!token && token.error().code == ErrorCode::kNotFound) return keep(options, *held);

  // A new token is used even with a certificate that looks valid, which may have been revoked while this host was down.
  auto joined = token ? obtain(options, *token, deadline_in(may_keep ? Seconds(0) : options.patience), cancel) : token.error();
  if (joined || cancel.cancelled()) return joined;
  if (may_keep) {
    log(LogLevel::kWarning, joined.error().message + "; keeping the present certificate");
    return keep(options, *held);
  }
  // Another process may have joined with this folder and token meanwhile.
  if (has_joined_with(options.folder, *token)) return valid_identity(options.folder);
  if (!may_renew) return joined;
  log(LogLevel::kWarning, joined.error().message + "; renewing the present certificate instead");
  return renew_expired(options, cancel);
}

}  // namespace tideline::authority
