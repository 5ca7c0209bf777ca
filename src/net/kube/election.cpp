#include "net/kube/election.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/platform/wall_time.h"

namespace tideline::kube {
namespace {

constexpr std::chrono::milliseconds kElectionTick{100};
// A Lease that claims more was not written by a candidate.
constexpr std::int64_t kLeaseSecondsMax = 3'600;

const std::string& holder_of(const Json& lease) { return text_at(lease, {"spec", "holderIdentity"}); }

std::uint64_t term_of(const Json& lease) {
  if (lease.is_null()) return 0;
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, integer_at(lease, {"spec", "leaseTransitions"}))) + 1;
}

// The API's MicroTime has exactly six decimals.
std::string micro_time() {
  std::string text = time_text(wall_ms());
  return text.insert(text.size() - 1, "000");
}

}  // namespace

Election::Election(Client& client, Settings settings)
    : client_(client), settings_(std::move(settings)), thread_([this] { run(); }) {}

Election::~Election() {
  stop_.cancel();
  thread_.join();
  // After a failure the Lease expires.
  guarded("releasing a lease", [this] {
    const std::uint64_t own = term();
    if (own == 0 || lease_.is_null()) return;
    const CancelToken never;
    if (const Result<bool> freed = write("", own, never); !freed || *freed) return;
    // The renewal that was interrupted has taken effect.
    Result<Reply> reply = client_.send({.path = settings_.path + "/" + name_of(lease_), .timeout = period()}, never);
    if (!reply || holder_of(reply->body) != settings_.identity || term_of(reply->body) != own) return;
    lease_ = std::move(reply->body);
    (void)write("", own, never);
  });
}

std::uint64_t Election::term() const {
  const std::lock_guard lock(mutex_);
  return term_;
}

bool Election::is_confirmed(std::uint64_t term) const {
  const std::lock_guard lock(mutex_);
  return term == term_ && std::chrono::steady_clock::now() < confirmed_until_;
}

void Election::outbid(std::uint64_t term) {
  const std::lock_guard lock(mutex_);
  outbid_ = std::max(outbid_, term);
}

void Election::set_term(std::uint64_t term) {
  {
    const std::lock_guard lock(mutex_);
    confirmed_until_ = term == 0 ? SteadyTime() : written_at_ + settings_.duration;
    if (std::exchange(term_, term) == term) return;
  }
  if (settings_.on_term) settings_.on_term(term);
}

void Election::run() {
  Backoff backoff(kElectionTick, period());
  for (std::chrono::milliseconds delay{0}; !stop_.wait_for(delay);) {
    Status done = Error{ErrorCode::kOverloaded, "out of memory"};
    guarded("competing for a lease", [&] { done = term() == 0 ? follow() : lead(); });
    if (done) backoff.reset();
    delay = done ? kElectionTick : std::max<std::chrono::milliseconds>(backoff.next(), std::exchange(retry_after_, {}));
    if (!done && !stop_.cancelled())
      failures_.log(LogLevel::kWarning,
                    fmt::format("lease '{}': {}; retrying", text_at(settings_.metadata, {"name"}), done.error().message));
  }
}

void Election::observe(Json lease) {
  if (value_at(lease, {"spec"}) != value_at(lease_, {"spec"})) {
    changed_at_ = std::chrono::steady_clock::now();
    // The holder of a deleted Lease goes on, and creates it again.
    if (!lease.is_null()) {
      const auto seconds = std::clamp<std::int64_t>(integer_at(lease, {"spec", "leaseDurationSeconds"}), 1, kLeaseSecondsMax);
      occupied_for_ = std::chrono::seconds(holder_of(lease).empty() ? 0 : seconds);
    }
  }
  highest_term_ = std::max(highest_term_, term_of(lease));
  lease_ = std::move(lease);
}

bool Election::is_available(SteadyTime now) const {
  const SteadyTime from = changed_at_ + occupied_for_;
  return now >= from && (!settings_.hesitation || now >= from + settings_.hesitation());
}

Result<Json> Election::read() {
  const std::string path = settings_.path + "/" + text_at(settings_.metadata, {"name"});
  TIDELINE_TRY(Reply reply, client_.send({.path = path, .timeout = period()}, stop_));
  retry_after_ = reply.retry_after;
  if (reply.status == kNotFound) return Json();
  if (!reply.ok()) return reply.error();
  return std::move(reply.body);
}

Result<bool> Election::write(const std::string& holder, std::uint64_t term, const CancelToken& cancel) {
  const bool is_new = lease_.is_null();
  Json lease = is_new ? Json{{"apiVersion", "coordination.k8s.io/v1"}, {"kind", "Lease"}} : lease_;
  lease["metadata"].merge_patch(settings_.metadata);
  const std::string now = micro_time();
  const std::string& acquired = text_at(lease_, {"spec", "acquireTime"});
  lease["spec"] = {{"holderIdentity", holder},
                   {"leaseDurationSeconds", settings_.duration.count()},
                   {"leaseTransitions", term - 1},
                   {"acquireTime", term == term_of(lease_) && !acquired.empty() ? acquired : now},
                   {"renewTime", now}};
  attempted_term_ = term;
  // Others count from when they see the write, which is later.
  const SteadyTime sent = std::chrono::steady_clock::now();
  const Request request{.method = is_new ? "POST" : "PUT",
                        .path = is_new ? settings_.path : settings_.path + "/" + name_of(lease),
                        .body = text_of(lease),
                        .timeout = period()};
  TIDELINE_TRY(Reply reply, client_.send(request, cancel));
  retry_after_ = reply.retry_after;
  if (reply.status == kConflict || (reply.status == kNotFound && !is_new)) return false;
  if (!reply.ok()) return reply.error();
  observe(std::move(reply.body));
  written_at_ = sent;
  return true;
}

Status Election::follow() {
  if (Object watched = settings_.watched(); watched != watched_) {
    watched_ = std::move(watched);
    observe(watched_ ? *watched_ : Json());
  }
  if (!is_out_of_touch_ && !is_available(std::chrono::steady_clock::now())) return {};
  // The watch may have gone silent.
  const bool was_out_of_touch = std::exchange(is_out_of_touch_, true);
  TIDELINE_TRY(Json lease, read());
  is_out_of_touch_ = false;
  observe(std::move(lease));
  // The holder could not renew either.
  if (was_out_of_touch) changed_at_ = std::chrono::steady_clock::now();
  const auto turn = settings_.turn != nullptr ? std::unique_lock(*settings_.turn) : std::unique_lock<std::mutex>();
  if (!is_available(std::chrono::steady_clock::now())) return {};
  const std::uint64_t next = highest_term_ + 1;
  TIDELINE_TRY(const bool has_won, write(settings_.identity, next, stop_));
  if (has_won) set_term(next);
  return {};
}

Status Election::lead() {
  std::unique_lock lock(mutex_);
  const std::uint64_t own = term_, wanted = std::max(term_, outbid_ + 1);
  lock.unlock();
  if (wanted == own && std::chrono::steady_clock::now() < written_at_ + period()) return {};
  TIDELINE_TRY(const bool is_renewed, write(settings_.identity, wanted, stop_));
  if (is_renewed) {
    set_term(wanted);
    return {};
  }
  // A renewal whose reply was lost, an edit of its labels, or another holder.
  TIDELINE_TRY(Json lease, read());
  const bool is_own = holder_of(lease) == settings_.identity && (term_of(lease) == own || term_of(lease) == attempted_term_);
  const bool is_lost = !lease.is_null() && !is_own;
  observe(std::move(lease));
  if (is_lost) {
    // What the watch has is no newer than this, and may be the Lease as it was before this process held it.
    watched_ = settings_.watched();
    set_term(0);
  }
  return {};
}

}  // namespace tideline::kube
