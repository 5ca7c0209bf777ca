#include "net/health/health_monitor.h"

#include <utility>

#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/log.h"

namespace tideline {

HealthMonitor::HealthMonitor(Check check, const HealthSchedule& schedule)
    : check_(std::move(check)), period_(schedule.period), backoff_(schedule.first_retry, schedule.longest_retry) {}

bool HealthMonitor::schedule(Nanos delay) {
  is_scheduled_ =
      !stop_.cancelled() && pool_.post([this, turn = ++turn_] { run(turn); }, std::chrono::steady_clock::now() + delay);
  return is_scheduled_;
}

void HealthMonitor::run(std::uint64_t turn) {
  MutexLock lock(mutex_);
  if (turn != turn_) return;
  is_checking_ = true;
  is_scheduled_ = has_failed_meanwhile_ = false;
  lock.unlock();
  Status status = Error{ErrorCode::kOverloaded, "out of memory or threads"};
  if (!stop_.cancelled()) guarded("checking a node", [&] { status = check_(stop_); });
  lock.lock();
  is_checking_ = false;
  checked_.notify_all();
  if (!status && status.error().reason == ErrorReason::kOtherVersion && failure_ != status.error())
    log(LogLevel::kWarning, status.error().message);
  if (!status)
    failure_ = status.error();
  else if (!has_failed_meanwhile_)
    failure_.reset();
  if (failure_)
    schedule(backoff_.next());
  else if (period_)
    schedule(*period_);
}

bool HealthMonitor::report_failure(Error error) {
  const MutexLock lock(mutex_);
  const bool was_healthy = !std::exchange(failure_, std::move(error));
  has_failed_meanwhile_ = true;
  if (!is_checking_ && !is_scheduled_) schedule(backoff_.next());
  return was_healthy;
}

void HealthMonitor::report_success() {
  const MutexLock lock(mutex_);
  backoff_.reset();
}

bool HealthMonitor::check_now() {
  const MutexLock lock(mutex_);
  is_checking_ = is_checking_ || schedule(Nanos(0));
  return is_checking_;
}

bool HealthMonitor::await(SteadyTime deadline, const CancelToken& cancel) {
  const auto woken = cancel.watch([this] {
    const MutexLock lock(mutex_);
    checked_.notify_all();
  });
  MutexLock lock(mutex_);
  for (bool is_in_time = true; is_in_time && is_checking_ && !cancel.cancelled();)
    is_in_time = checked_.wait_until(lock, deadline);
  return !is_checking_;
}

std::optional<Error> HealthMonitor::failure() const {
  const MutexLock lock(mutex_);
  return failure_;
}

}  // namespace tideline
