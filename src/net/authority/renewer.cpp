#include "net/authority/renewer.h"

#include <deque>
#include <filesystem>
#include <map>
#include <system_error>
#include <thread>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/mutex.h"
#include "core/base/text.h"
#include "net/authority/issuer_connection.h"
#include "net/authority/renewal.h"
#include "net/trust/policy.h"

namespace tideline::authority {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kPollPeriodMin{250}, kPollPeriodMax{60'000};
constexpr Seconds kWarningPeriod = std::chrono::hours(1);
// An issuer that restarts is not worth a warning.
constexpr int kQuietFailures = 3;
// For the first exchange. A short command should not be slow while the issuer is down.
constexpr Seconds kLongStartWait{5}, kShortStartWait{1};
// Each is tried as the issuer's host while that does not respond.
constexpr std::size_t kCallerHostsMax = 4;
// A refused site asks this rarely, because each attempt costs two handshakes on a link that may be metered.
constexpr std::chrono::minutes kRefusedSitePause{10};

milliseconds poll_period(const trust::Identity& identity) {
  return std::clamp(milliseconds(identity.not_after - identity.not_before) / 10, kPollPeriodMin, kPollPeriodMax);
}

// Later than other authorities' agents renew, which is usually when a third is left.
bool is_near_expiry(const trust::Identity& identity) {
  return identity.not_after - trust::wall_now() <= std::min(30 * kDay, (identity.not_after - identity.not_before) / 6);
}

class Renewer {
 public:
  explicit Renewer(std::shared_ptr<trust::Credentials> credentials, Reporter* reporter = nullptr)
      : credentials_(std::move(credentials)), reporter_(reporter), thread_([this] { run(); }) {}

  ~Renewer() {
    stop_.cancel();
    thread_.join();
  }
  Renewer(const Renewer&) = delete;
  Renewer& operator=(const Renewer&) = delete;

  trust::Credentials* credentials() const { return credentials_.get(); }

  void wait_for_first_round() const {
    if (!first_round_.wait_for(is_node() || is_due() ? kLongStartWait : kShortStartWait) && is_node())
      log(LogLevel::kWarning, fetch_failure(fmt::format("the issuer has not replied within {} s", kLongStartWait.count())));
  }

  void note_caller(const std::string& host) {
    const MutexLock lock(callers_mutex_);
    std::erase(caller_hosts_, host);
    caller_hosts_.push_front(host);
    if (caller_hosts_.size() > kCallerHostsMax) caller_hosts_.pop_back();
  }

 private:
  bool is_node() const { return credentials_->identity().role == trust::Role::kNode; }
  bool is_due() const { return trust::wall_now() >= renewal_time(credentials_->identity()); }

  // False after the stop.
  bool wait(milliseconds pause) const {
    if (reporter_ == nullptr || is_refused_) return !stop_.wait_for(pause);
    for (const SteadyTime until = deadline_in(pause); std::chrono::steady_clock::now() < until && !reporter_->is_due();)
      if (stop_.wait_for(kPollPeriodMin)) return false;
    return !stop_.cancelled();
  }

  void run() {
    Backoff retry(kPollPeriodMin, kPollPeriodMax);
    for (milliseconds pause{0}; wait(pause); first_round_.cancel()) {
      pause = kPollPeriodMax;
      guarded("renewing the certificate", [&] {
        const Status refreshed = refresh();
        if (stop_.cancelled()) return;
        report(refreshed);
        const trust::Identity identity = credentials_->identity();
        const milliseconds until_due = renewal_time(identity) - trust::wall_now();
        pause = poll_period(identity);
        // A lost connection must not delay a revocation.
        if (connection_.is_open()) pause = std::min(pause, kPollPeriodMax - kKeptReplyWait);
        if (until_due > milliseconds(0)) pause = std::min(pause, until_due);
        if (refreshed && until_due > milliseconds(0))
          retry.reset();
        else
          pause = std::min(pause, retry.next());
        if (reporter_ == nullptr) return;
        reporter_->take(refreshed ? Result<std::string>(orders_) : refreshed.error());
        is_refused_ = !refreshed && is_denial(refreshed.error().code);
        if (is_refused_) pause = kRefusedSitePause;
      });
    }
  }

  Status refresh() {
    const std::string& folder = credentials_->folder();
    const std::string own_report = reporter_ != nullptr ? reporter_->report() : "";
    orders_.clear();
    // Another process may have renewed. Files that do not load are reported by Credentials.
    (void)credentials_->reload();
    TIDELINE_TRY(const std::optional<Address> issuer, read_issuer(folder));
    if (!issuer) return {};
    // The folder may have become writable, or have been replaced with an older copy.
    if (!renewed_pem_.empty()) (void)store_certificate(folder, renewed_pem_);
    TIDELINE_TRY(const trust::Certificate root, own_root(*credentials_));
    // For the same reasons this is the folder's number, and not that of the list in force.
    const Request request{.revocation_number = revocation_number(folder, *root), .report = own_report};
    auto reply = is_node() || reporter_ != nullptr ? connection_.ask(*issuer, request, stop_)
                                                   : ask_issuer(credentials_, *issuer, request, stop_);
    if (!reply && is_offline(reply.error()))
      if (auto moved = ask_moved_issuer(*issuer, request)) reply = std::move(*moved);
    Status asked = reply ? Status() : reply.error();
    if (!reply && reply.error().code != ErrorCode::kDeadlineExceeded && !stop_.cancelled()) {
      // The list is public, so a holder whose certificate is refused can still learn why.
      TIDELINE_TRY(auto anonymous, trust::Credentials::pinned(trust::fingerprint(*root)));
      TIDELINE_TRY(const Request late, late_renewal_request(*credentials_, *root));
      reply = ask_issuer(std::move(anonymous), *issuer, late, stop_);
      if (reply && !reply->certificate.empty()) asked = {};
    }
    if (!reply) return asked;
    orders_ = reply->orders;
    const Status listed = reply->revoked.empty() ? Status() : apply_list(*root, reply->revoked);
    // A denial concerns only the certificate.
    if (listed && (!reply->error || is_denial(reply->error->code))) credentials_->confirm_revocations();
    if (!reply->certificate.empty()) TIDELINE_CHECK_OK(apply_certificate(*root, reply->certificate));
    TIDELINE_CHECK_OK(listed);
    return reply->error ? Status(*reply->error) : asked;
  }

  // A site's coordinator runs its issuer, so after a change of address the issuer is where the callers now come from. A host
  // name is left to DNS.
  std::optional<Reply> ask_moved_issuer(const Address& stored, const Request& request) {
    if (!is_ip_address(stored.host)) return std::nullopt;
    for (const std::string& host : caller_hosts()) {
      if (host == stored.host || stop_.cancelled()) continue;
      const Address moved{host, stored.port};
      auto reply = ask_issuer(credentials_, moved, request, stop_);
      if (!reply) continue;
      const auto lock = FolderLock::take(credentials_->folder());
      // A folder that cannot be written finds the issuer in this way each time.
      if (lock) (void)write_issuer(credentials_->folder(), moved);
      if (std::exchange(moved_issuer_, moved) != moved)
        log(LogLevel::kWarning, fmt::format("the issuer has moved from {} to {}; if this node has --join, change that too",
                                            to_string(stored), to_string(moved)));
      return std::move(*reply);
    }
    return std::nullopt;
  }

  std::deque<std::string> caller_hosts() {
    const MutexLock lock(callers_mutex_);
    return caller_hosts_;
  }

  Status apply_list(const X509& root, const std::string& pem) {
    const auto lists = trust::parse_revocation_lists(pem);
    if (!lists || !is_signed_by(*lists->front(), root))
      return Error{ErrorCode::kCorrupt, "the issuer sent a revocation list that our authority has not signed"};
    TIDELINE_TRY(const std::size_t added, credentials_->add_revocations(trust::Revocations(*lists->front())));
    if (const Status stored = store_revocation_list(credentials_->folder(), root, *lists->front()); !stored && added > 0)
      log(LogLevel::kWarning, "new revocations are in force, but a restart must fetch them again: " + stored.error().message);
    return {};
  }

  Status apply_certificate(const X509& root, const std::string& pem) {
    TIDELINE_TRY(const bool is_new, apply_renewal(*credentials_, root, pem));
    if (!is_new) return {};
    renewed_pem_ = pem;
    if (const Status stored = store_certificate(credentials_->folder(), pem); !stored)
      log(LogLevel::kWarning,
          "the renewed certificate is in force, but a restart fails once the stored one has expired: " + stored.error().message);
    return {};
  }

  std::string fetch_failure(std::string_view cause) const {
    const std::optional<Seconds> age = credentials_->standing().revocation_list_age;
    return fmt::format("cannot fetch renewals and revocations for {}: {}; {}", printable(credentials_->folder(), 400), cause,
                       age ? fmt::format("using a revocation list that is {} old", trust::format_age(*age))
                           : "using the stored revocation list, if any, whose age is unknown");
  }

  void report(const Status& refreshed) {
    const trust::Identity identity = credentials_->identity();
    const std::string folder = printable(credentials_->folder(), 400);
    failures_ = refreshed ? 0 : std::min(failures_ + 1, kQuietFailures + 1);
    if (const Status accepted = credentials_->check(); !accepted) {
      // A command that has just started reports this itself.
      if (first_round_.cancelled()) warn(identity.serial + " refused", accepted.error().message);
    } else if (is_near_expiry(identity)) {
      warn(identity.serial + " expires",
           fmt::format(
               "the certificate in {} expires at {} and has not been renewed: {}", folder, trust::format_time(identity.not_after),
               refreshed ? "replace it, for example with `tideline trust issue`" : fetch_failure(refreshed.error().message)));
    } else if (!refreshed && (failures_ > kQuietFailures || is_due() || (is_node() && !first_round_.cancelled()))) {
      warn("failed", fetch_failure(refreshed.error().message));
    } else if (refreshed) {
      last_topic_.clear();
    }
  }

  void warn(const std::string& topic, const std::string& message) {
    if (topic == last_topic_ && std::chrono::steady_clock::now() < next_warning_) return;
    last_topic_ = topic;
    next_warning_ = deadline_in(kWarningPeriod);
    log(LogLevel::kWarning, message);
  }

  const std::shared_ptr<trust::Credentials> credentials_;
  Reporter* const reporter_;  // may be null
  std::string orders_;        // of the last reply
  bool is_refused_ = false;
  IssuerConnection connection_{credentials_};
  const CancelToken stop_;
  const CancelToken first_round_;  // cancelled when it has ended
  std::string renewed_pem_;        // the last renewal
  int failures_ = 0;
  std::string last_topic_;
  SteadyTime next_warning_;
  Address moved_issuer_;  // as last logged
  Mutex callers_mutex_;
  std::deque<std::string> caller_hosts_ TIDELINE_GUARDED_BY(callers_mutex_);  // the newest first
  std::thread thread_;
};

// The deleter of the pointers that open_renewing() returns. It keeps their Renewer, and lets note_caller() find it.
struct RenewerHandle {
  std::shared_ptr<Renewer> renewer;
  void operator()(trust::Credentials* /*credentials*/) { renewer.reset(); }
};

Result<std::shared_ptr<Renewer>> shared_renewer(const std::string& folder) {
  static Mutex mutex;
  // By process too, because the child of a fork lacks the thread.
  static std::map<std::pair<pid_t, std::string>, std::weak_ptr<Renewer>> running;
  std::error_code ignored;
  const std::pair key{::getpid(), std::filesystem::absolute(folder, ignored).string()};
  // Also if it is shared: the folder must be usable now, and may hold another identity.
  TIDELINE_TRY(auto credentials, trust::Credentials::open(folder));
  TIDELINE_CHECK_OK(read_issuer(folder));
  const trust::Identity own = credentials->identity();
  const MutexLock lock(mutex);
  std::erase_if(running, [](const auto& entry) { return entry.second.expired(); });
  if (auto renewer = running[key].lock()) {
    (void)renewer->credentials()->reload();
    if (const trust::Identity held = renewer->credentials()->identity(); held.name == own.name && held.role == own.role)
      return renewer;
  }
  try {
    auto renewer = std::make_shared<Renewer>(std::move(credentials));
    running[key] = renewer;
    return renewer;
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start a thread for renewals: {}", error.what())};
  }
}

}  // namespace

Result<std::shared_ptr<trust::Credentials>> open_renewing(const std::string& folder) {
  TIDELINE_TRY(const std::shared_ptr<Renewer> renewer, shared_renewer(folder));
  renewer->wait_for_first_round();
  return std::shared_ptr<trust::Credentials>(renewer->credentials(), RenewerHandle{renewer});
}

Result<std::shared_ptr<void>> keep_reporting(const std::string& folder, Reporter& reporter) {
  TIDELINE_TRY(auto credentials, trust::Credentials::open(folder));
  try {
    return std::shared_ptr<void>(std::make_shared<Renewer>(std::move(credentials), &reporter));
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start a thread for reports: {}", error.what())};
  }
}

void note_caller(const std::shared_ptr<trust::Credentials>& credentials, const std::string& host) {
  if (const auto* handle = std::get_deleter<RenewerHandle>(credentials)) handle->renewer->note_caller(host);
}

}  // namespace tideline::authority
