#include "net/authority/renewer.h"

#include <system_error>
#include <thread>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "net/authority/protocol.h"

namespace tideline::authority {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kPollPeriodMin{250}, kPollPeriodMax{60'000};
constexpr Seconds kWarningPeriod = std::chrono::hours(1);
// An issuer that restarts is not worth a warning.
constexpr int kQuietFailures = 3;

milliseconds poll_period(const trust::Identity& identity) {
  return std::clamp(milliseconds(identity.not_after - identity.not_before) / 10, kPollPeriodMin, kPollPeriodMax);
}

// Later than other authorities' agents renew, which is usually when a third is left.
bool is_near_expiry(const trust::Identity& identity) {
  return identity.not_after - trust::wall_now() <= std::min(30 * kDay, (identity.not_after - identity.not_before) / 6);
}

class Renewer {
 public:
  explicit Renewer(std::shared_ptr<trust::Credentials> credentials)
      : credentials_(std::move(credentials)),
        first_round_deadline_(deadline_in(Seconds(is_due() ? 5 : 1))),
        thread_([this] { run(); }) {}

  ~Renewer() {
    first_round_.wait_for(first_round_deadline_ - std::chrono::steady_clock::now());
    stop_.cancel();
    thread_.join();
  }
  Renewer(const Renewer&) = delete;
  Renewer& operator=(const Renewer&) = delete;

  trust::Credentials* credentials() const { return credentials_.get(); }

 private:
  bool is_due() const { return trust::wall_now() >= renewal_time(credentials_->identity()); }

  void run() {
    Backoff retry(kPollPeriodMin, kPollPeriodMax);
    for (milliseconds pause{0}; !stop_.wait_for(pause); first_round_.cancel()) {
      pause = kPollPeriodMax;
      guarded("renewing the certificate", [&] {
        const Status refreshed = refresh();
        if (stop_.cancelled()) return;
        report(refreshed);
        const trust::Identity identity = credentials_->identity();
        const milliseconds until_due = renewal_time(identity) - trust::wall_now();
        pause = poll_period(identity);
        if (until_due > milliseconds(0)) pause = std::min(pause, until_due);
        if (refreshed && until_due > milliseconds(0))
          retry.reset();
        else
          pause = std::min(pause, retry.next());
      });
    }
  }

  Status refresh() {
    const std::string& folder = credentials_->folder();
    // Another process may have renewed. Files that do not load are reported by Credentials.
    (void)credentials_->reload();
    TIDELINE_TRY(const std::optional<Address> issuer, read_issuer(folder));
    if (!issuer) return {};
    TIDELINE_TRY(const trust::Certificate root, own_root(folder));
    const Request request{.revocation_number = revocation_number(folder, *root)};
    auto reply = ask_issuer(credentials_, *issuer, request, stop_);
    if (!reply && reply.error().code != ErrorCode::kDeadlineExceeded && !stop_.cancelled()) {
      // The list is public, so a holder whose certificate is refused can still learn why.
      TIDELINE_TRY(auto anonymous, trust::Credentials::pinned(trust::fingerprint(*root)));
      if (auto list = ask_issuer(std::move(anonymous), *issuer, request, stop_))
        reply = Reply{.revoked = std::move(list->revoked), .error = reply.error()};
    }
    if (!reply) return reply.error();
    const auto list = reply->revoked.empty() ? false : install_revocation_list(folder, *root, reply->revoked);
    const auto certificate = reply->certificate.empty() ? false : install_certificate(folder, *root, reply->certificate);
    TIDELINE_CHECK_OK(credentials_->reload());
    if (!certificate) return certificate.error();
    if (!list) return list.error();
    if (reply->error) return *reply->error;
    return {};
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
           fmt::format("the certificate in {} expires at {} and has not been renewed: {}", folder,
                       trust::format_time(identity.not_after),
                       refreshed ? "replace it, for example with `tideline trust issue`" : refreshed.error().message));
    } else if (!refreshed && (failures_ > kQuietFailures || is_due())) {
      warn("failed", fmt::format("cannot fetch renewals and revocations for {}: {}", folder, refreshed.error().message));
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
  const SteadyTime first_round_deadline_;
  const CancelToken stop_;
  const CancelToken first_round_;  // cancelled when it has ended
  int failures_ = 0;
  std::string last_topic_;
  SteadyTime next_warning_;
  std::thread thread_;
};

}  // namespace

Result<std::shared_ptr<trust::Credentials>> open_renewing(const std::string& folder) {
  TIDELINE_TRY(auto credentials, trust::Credentials::open(folder));
  TIDELINE_CHECK_OK(read_issuer(folder));
  try {
    const auto renewer = std::make_shared<Renewer>(std::move(credentials));
    return std::shared_ptr<trust::Credentials>(renewer, renewer->credentials());
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("[trust] cannot start a thread for renewals: {}", error.what())};
  }
}

}  // namespace tideline::authority
