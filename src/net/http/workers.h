// Workers: threads that handlers wait on. One is started when a task comes and all others are busy; they stay for the next tasks.
// Thread-safe.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace tideline::http {

class Workers {
 public:
  explicit Workers(std::size_t threads_max) : threads_max_(threads_max) {}
  ~Workers() { finish(); }
  Workers(const Workers&) = delete;
  Workers& operator=(const Workers&) = delete;

  // False: finish() was called, or the system gives no thread at all. `task` must not throw.
  bool run(std::function<void()> task);
  // Waits for all tasks.
  void finish();

 private:
  void work();

  const std::size_t threads_max_;
  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  std::deque<std::function<void()>> tasks_;
  std::vector<std::thread> threads_;
  std::size_t busy_ = 0;
  bool is_over_ = false;
};

}  // namespace tideline::http
