#include "core/platform/thread_pool.h"

#include <system_error>
#include <utility>

#include "core/base/guard.h"

namespace tideline {
namespace {

// A thread that has had no job for this long ends.
constexpr std::chrono::seconds kPoolIdleTime{5};
// Idle threads take jobs in turn, so a trickle of jobs would keep all threads of a burst. Those beyond this number end too.
constexpr std::size_t kPoolIdleThreadsMax = 2;

}  // namespace

bool ThreadPool::post(std::function<void()> job, SteadyTime at) {
  const std::lock_guard lock(mutex_);
  if (is_finishing_) return false;
  if (idle_ == 0 && threads_max_ > 0 && !add_thread() && threads_.empty()) return false;
  const auto position = jobs_.emplace(std::max(at, std::chrono::steady_clock::now()), std::move(job));
  if (position == jobs_.begin()) (has_timer_ ? timer_ : spare_).notify_one();
  return true;
}

void ThreadPool::serve(const std::function<bool()>& is_done) {
  while (!is_done()) {
    Lock lock(mutex_);
    while (jobs_.empty() || jobs_.begin()->first > std::chrono::steady_clock::now()) {
      if (jobs_.empty())
        spare_.wait(lock);
      else
        spare_.wait_until(lock, SteadyTime(jobs_.begin()->first));
    }
    run_first(lock);
  }
}

void ThreadPool::finish() {
  // Destroyed after the lock is released: a job may own something that posts when it ends.
  std::multimap<SteadyTime, std::function<void()>> dropped;
  Lock lock(mutex_);
  is_finishing_ = true;
  for (auto job = jobs_.upper_bound(std::chrono::steady_clock::now()); job != jobs_.end();) dropped.insert(jobs_.extract(job++));
  timer_.notify_all();
  spare_.notify_all();
  ended_one_.wait(lock, [&] { return threads_.empty(); });
  join_ended(lock);
}

std::size_t ThreadPool::threads() const {
  const std::lock_guard lock(mutex_);
  return threads_.size();
}

bool ThreadPool::add_thread() {
  if (threads_.size() >= threads_max_) return false;
  const auto self = threads_.emplace(threads_.end());
  // It takes the lock first, and so finds itself in the list.
  if (!guarded("starting a worker thread", [&] { *self = std::thread([this, self] { work(self); }); })) {
    threads_.erase(self);
    return false;
  }
  ++idle_;
  return true;
}

void ThreadPool::join_ended(Lock& lock) {
  if (ended_.empty()) return;
  std::list<std::thread> ended = std::exchange(ended_, {});
  lock.unlock();
  for (std::thread& thread : ended) thread.join();
  lock.lock();
}

void ThreadPool::run_first(Lock& lock) {
  std::function<void()> job = std::move(jobs_.extract(jobs_.begin()).mapped());
  lock.unlock();
  guarded("running a job", job);
  job = nullptr;
  lock.lock();
}

void ThreadPool::work(std::list<std::thread>::iterator self) {
  const SteadyTime kept_until = std::chrono::steady_clock::now() + kPoolIdleTime;
  Lock lock(mutex_);
  while (!is_finishing_ || !jobs_.empty()) {
    if (!ended_.empty()) {
      join_ended(lock);
    } else if (!jobs_.empty() && jobs_.begin()->first <= std::chrono::steady_clock::now()) {
      --idle_;
      // Another thread watches the remaining jobs meanwhile.
      if (jobs_.size() > 1 && idle_ > 0) (has_timer_ ? timer_ : spare_).notify_one();
      if (jobs_.size() > 1 && idle_ == 0) guarded("starting a worker thread", [&] { add_thread(); });
      run_first(lock);
      ++idle_;
    } else if (jobs_.empty() || has_timer_) {
      if (idle_ > kPoolIdleThreadsMax && std::chrono::steady_clock::now() >= kept_until) break;
      const bool is_unused = spare_.wait_for(lock, kPoolIdleTime) == std::cv_status::timeout;
      if (is_unused && (jobs_.empty() || has_timer_)) break;
    } else {
      has_timer_ = true;
      timer_.wait_until(lock, SteadyTime(jobs_.begin()->first));
      has_timer_ = false;
    }
  }
  --idle_;
  ended_.splice(ended_.end(), threads_, self);
  ended_one_.notify_all();
}

}  // namespace tideline
