#include "models/cores/elastic_session.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "models/cores/occupancy.h"

namespace tideline::cores {
namespace {

// Shorter runs gain nothing from threads, and do not count as load. One long run may have been a cold one.
constexpr std::chrono::milliseconds kLongRun{1};
constexpr int kLongRunsMin = 2;
// So many weights are taken to mean long runs, until one shows otherwise.
constexpr Bytes kHeavyBytes = 1 << 20;
// While it loads, a session holds its bytes, their parsed form and the engine's tensors.
constexpr Bytes kCopiesWhileLoading = 3;
constexpr std::chrono::seconds kRetryPause{30};
// Of a wide session that was loaded in advance. A standby may never run after its warm-up.
constexpr std::chrono::seconds kUnusedLife{10};

SteadyTime present() { return std::chrono::steady_clock::now(); }

Occupancy& process_occupancy() {
  static Occupancy occupancy;
  return occupancy;
}

class CountedRun {
 public:
  explicit CountedRun(bool counts)
      : counts_(counts), run_(counts ? process_occupancy().begin(present()) : Occupancy::Run{present()}) {}
  ~CountedRun() { end(); }
  CountedRun(const CountedRun&) = delete;
  CountedRun& operator=(const CountedRun&) = delete;

  const Occupancy::Run* operator->() const { return &run_; }
  // Whether it is known to have been alone.
  bool end() { return std::exchange(counts_, false) && process_occupancy().end(present(), run_); }

 private:
  bool counts_;
  const Occupancy::Run run_;
};

}  // namespace

ElasticSession::ElasticSession(Options options)
    : options_(std::move(options)), choice_(options_.cores), long_runs_(options_.bytes >= kHeavyBytes ? kLongRunsMin : 0) {}

Result<std::unique_ptr<ElasticSession>> ElasticSession::open(Options options, SessionOptions first) {
  std::unique_ptr<ElasticSession> session(new ElasticSession(std::move(options)));
  TIDELINE_CHECK_OK(session->start(first));
  return session;
}

Status ElasticSession::start(SessionOptions first) {
  const SteadyTime began = present();
  const bool loads_both =
      options_.start == Start::kBoth && options_.bytes >= kHeavyBytes && process_occupancy().is_idle(began) && has_room(2);
  if (loads_both) {
    const MutexLock lock(mutex_);
    request(options_.cores);
  }
  first.threads = options_.start == Start::kWide ? options_.cores : 1;
  TIDELINE_TRY(std::unique_ptr<Session> session, options_.load(first));
  inputs_ = session->inputs();
  outputs_ = session->outputs();
  MutexLock lock(mutex_);
  if (first.threads > 1)
    wide_ = {std::move(session), first.threads};
  else
    narrow_.session = std::move(session);
  const SteadyTime until = present() + (present() - began) / 2;
  while (loading_)
    if (!has_loaded_.wait_until(lock, until)) break;
  lock.unlock();
  if (options_.memory) keeper_ = options_.memory->add_keeper([this] { drop_copy(); });
  if (loads_both) (void)loader_.post([this] { drop_if_unused(); }, present() + kUnusedLife);
  return {};
}

void ElasticSession::drop_if_unused() {
  if (const MutexLock lock(mutex_); wide_runs_ > 1) return;
  drop_copy();
  trim_heap();
  const MutexLock lock(mutex_);
  retry_at_ = {};
}

ElasticSession::~ElasticSession() {
  keeper_.reset();
  drop_copy();
  loader_.finish();
}

ElasticSession::Loaded ElasticSession::choose(CoreUse use, int concurrent, Bytes input_bytes) {
  const bool is_long = long_runs_ >= kLongRunsMin;
  const bool has_idle_cores = concurrent * choice_.threads() <= options_.cores;
  if (!narrow_.session) {
    if (is_long && !has_idle_cores) request(1);
    return wide_;
  }
  const bool wants_wide =
      use == CoreUse::kAll || (use == CoreUse::kIdle && is_long && has_idle_cores && choice_.prefers_wide(input_bytes));
  if (wants_wide && wide_.threads != choice_.threads()) request(choice_.threads());
  return wants_wide && wide_.session ? wide_ : narrow_;
}

Status ElasticSession::run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) {
  Bytes input_bytes = 0;
  for (const TensorView& input : inputs) input_bytes += input.bytes.size();
  MutexLock lock(mutex_);
  const bool is_long = long_runs_ >= kLongRunsMin, is_only_wide = !narrow_.session;
  CountedRun counted(is_long);
  const Loaded chosen = choose(options.cores, counted->recent_peak, input_bytes);
  wide_runs_ += chosen.threads > 1 ? 1 : 0;
  lock.unlock();
  const Nanos computed_before = is_long && is_only_wide ? thread_cpu_time() : Nanos(0);
  TIDELINE_CHECK_OK(chosen.session->run(inputs, outputs, options));
  const Nanos time = present() - counted->began;
  const bool was_alone = counted.end();
  // Other processes hold the cores, so one thread may be quicker.
  const bool has_waited = is_long && is_only_wide && 3 * (thread_cpu_time() - computed_before) < 2 * time;
  const MutexLock again(mutex_);
  long_runs_ = time * chosen.threads < kLongRun ? 0 : std::min(long_runs_ + 1, kLongRunsMin);
  if (options.cores != CoreUse::kAll && (was_alone || chosen.threads > 1)) choice_.add(input_bytes, chosen.threads, time);
  waiting_runs_ = has_waited ? waiting_runs_ + 1 : 0;
  if (waiting_runs_ > kLongRunsMin && !narrow_.session) request(1);
  return {};
}

Result<std::vector<KernelTime>> ElasticSession::kernel_times() {
  return Error{ErrorCode::kInvalidArgument, "the session was loaded without kernel_profile"};
}

// A third of the limit stays free, so that a copy seldom has to go again.
bool ElasticSession::has_room(Bytes sessions) const {
  const Bytes limit = options_.memory ? options_.memory->limit() : memory_share_bytes();
  const Bytes used = std::max(resident_bytes(), options_.memory ? options_.memory->taken() : 0);
  return used + sessions * kCopiesWhileLoading * options_.bytes <= limit / 3 * 2;
}

void ElasticSession::request(int threads) {
  if (loading_ || present() < retry_at_) return;
  retry_at_ = present() + kRetryPause;
  const CancelToken cancel;
  if (loader_.post([this, threads, cancel] { load(threads, cancel); })) loading_ = cancel;
}

void ElasticSession::load(int threads, const CancelToken& cancel) {
  // One at a time in the process: each needs several times its size.
  static std::atomic<int> loads{0};
  const bool is_its_turn = loads++ == 0;
  Loaded loaded{.threads = threads};
  try {
    if (is_its_turn && has_room(1)) {
      auto session = options_.load({.deadline = std::nullopt, .cancel = &cancel, .threads = threads});
      if (session) loaded.session = std::move(*session);
      log(LogLevel::kDebug, fmt::format("a session with {} threads: {}", threads, session ? "loaded" : session.error().message));
      trim_heap();
    }
  } catch (const std::exception&) {
    report_exception("loading a second session");
    loaded.session = nullptr;
  }
  --loads;
  const MutexLock lock(mutex_);
  loading_.reset();
  has_loaded_.notify_all();
  if (cancel.cancelled()) return;
  if (!is_its_turn) retry_at_ = {};
  if (!loaded.session) return;
  has_memory_ = has_memory_ || !options_.memory || options_.memory->try_take(options_.bytes);
  if (!has_memory_) return;
  retry_at_ = {};
  if (threads == 1)
    std::swap(narrow_, loaded);
  else
    std::swap(wide_, loaded);
}

bool ElasticSession::drop_copy() {
  Loaded dropped;  // It is unloaded after the mutex, or when its last run ends.
  const MutexLock lock(mutex_);
  const bool was_loading = loading_ && !loading_->cancelled();
  if (was_loading) loading_->cancel();
  if (narrow_.session) dropped = std::exchange(wide_, {});
  if (std::exchange(has_memory_, false) && options_.memory) options_.memory->give_back(options_.bytes);
  retry_at_ = present() + kRetryPause;
  return was_loading || dropped.session;
}

}  // namespace tideline::cores
