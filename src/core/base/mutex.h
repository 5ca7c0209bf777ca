// Mutex, MutexLock, Condition: those of the standard library, with what clang needs to find numbers that are used without their
// lock (-Wthread-safety; `make tidy` asks it). They cost what the standard's cost.
//
//   Mutex mutex_;
//   int waiting_ TIDELINE_GUARDED_BY(mutex_) = 0;
//   void drop() TIDELINE_REQUIRES(mutex_);  // the caller holds it
//
// A lambda is a function of its own to clang: with the lock it is written [&]() TIDELINE_REQUIRES(mutex_) { .. }.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#ifdef __clang__
#define TIDELINE_THREAD_ATTRIBUTE(x) __attribute__((x))
#else
#define TIDELINE_THREAD_ATTRIBUTE(x)
#endif
#define TIDELINE_GUARDED_BY(mutex) TIDELINE_THREAD_ATTRIBUTE(guarded_by(mutex))
#define TIDELINE_REQUIRES(...) TIDELINE_THREAD_ATTRIBUTE(requires_capability(__VA_ARGS__))
#define TIDELINE_EXCLUDES(...) TIDELINE_THREAD_ATTRIBUTE(locks_excluded(__VA_ARGS__))

namespace tideline {

class TIDELINE_THREAD_ATTRIBUTE(capability("mutex")) Mutex {
 public:
  void lock() TIDELINE_THREAD_ATTRIBUTE(acquire_capability()) { mutex_.lock(); }
  void unlock() TIDELINE_THREAD_ATTRIBUTE(release_capability()) { mutex_.unlock(); }

 private:
  friend class MutexLock;
  std::mutex mutex_;
};

// Holds a mutex until its end, or until unlock().
class TIDELINE_THREAD_ATTRIBUTE(scoped_lockable) MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) TIDELINE_THREAD_ATTRIBUTE(acquire_capability(mutex)) : lock_(mutex.mutex_) {}
  ~MutexLock() TIDELINE_THREAD_ATTRIBUTE(release_capability()) = default;
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

  void lock() TIDELINE_THREAD_ATTRIBUTE(acquire_capability()) { lock_.lock(); }
  void unlock() TIDELINE_THREAD_ATTRIBUTE(release_capability()) { lock_.unlock(); }

 private:
  friend class Condition;
  std::unique_lock<std::mutex> lock_;
};

// Lets go of a mutex that the caller holds, and takes it again at its end.
class TIDELINE_THREAD_ATTRIBUTE(scoped_lockable) MutexPause {
 public:
  explicit MutexPause(Mutex& mutex) TIDELINE_THREAD_ATTRIBUTE(release_capability(mutex)) : mutex_(mutex) { mutex_.unlock(); }
  ~MutexPause() TIDELINE_THREAD_ATTRIBUTE(release_capability()) { mutex_.lock(); }
  MutexPause(const MutexPause&) = delete;
  MutexPause& operator=(const MutexPause&) = delete;

 private:
  Mutex& mutex_;
};

// The lock is held before and after each wait.
class Condition {
 public:
  void notify_one() noexcept { changed_.notify_one(); }
  void notify_all() noexcept { changed_.notify_all(); }
  void wait(MutexLock& lock) { changed_.wait(lock.lock_); }
  // False when the time has passed. Any time is allowed, also the largest, which overflows inside the standard library.
  bool wait_until(MutexLock& lock, std::chrono::steady_clock::time_point until) {
    if (until != std::chrono::steady_clock::time_point::max())
      return changed_.wait_until(lock.lock_, until) == std::cv_status::no_timeout;
    changed_.wait(lock.lock_);
    return true;
  }

 private:
  std::condition_variable changed_;
};

}  // namespace tideline
