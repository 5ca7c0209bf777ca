// ThreadPool: runs jobs that may block, each at or after its time. It has as many threads as jobs are running, and one more while
// jobs are waiting; idle threads end. Thread-safe.
//
//   ThreadPool pool;
//   if (!pool.post([task] { task->deploy(); })) task->fail("cannot start a thread");
#pragma once

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <limits>
#include <list>
#include <map>
#include <mutex>
#include <thread>

#include "core/base/units.h"

namespace tideline {

class ThreadPool {
 public:
  // With 0 it starts no thread, and jobs run in serve().
  explicit ThreadPool(std::size_t threads_max = std::numeric_limits<std::size_t>::max()) : threads_max_(threads_max) {}
  ~ThreadPool() { finish(); }
  ThreadPool(const ThreadPool&) = delete;
  ThreadPool& operator=(const ThreadPool&) = delete;

  // Jobs with the same time start in the order of their posting. An exception that leaves a job is logged. False after finish(),
  // or when not even one thread can be started; with fewer threads than needed, jobs wait for one.
  bool post(std::function<void()> job, SteadyTime at = {});
  // Runs jobs on the calling thread until `is_done`, which is asked before each. REQUIRES: `threads_max` is 0.
  void serve(const std::function<bool()>& is_done);
  // Drops the jobs whose time has not come, and waits for all others.
  void finish();
  std::size_t threads() const;

 private:
  using Lock = std::unique_lock<std::mutex>;
  bool add_thread();
  void join_ended(Lock& lock);
  void work(std::list<std::thread>::iterator self);
  void run_first(Lock& lock);

  const std::size_t threads_max_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable timer_;  // the one thread that waits for the time of the first job
  std::condition_variable spare_;  // the other idle threads
  std::condition_variable ended_one_;
  std::multimap<SteadyTime, std::function<void()>> jobs_;
  std::list<std::thread> threads_;
  std::list<std::thread> ended_;  // to be joined
  std::size_t idle_ = 0;
  bool has_timer_ = false;
  bool is_finishing_ = false;
};

}  // namespace tideline
