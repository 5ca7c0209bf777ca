#include "net/http/workers.h"

#include <system_error>
#include <utility>

#include "core/base/guard.h"

namespace tideline::http {

bool Workers::run(std::function<void()> task) {
  const std::lock_guard lock(mutex_);
  if (is_over_) return false;
  if (threads_.size() <= busy_ + tasks_.size() && threads_.size() < threads_max_) {
    try {
      threads_.emplace_back([this] { work(); });
    } catch (const std::system_error&) {
      report_exception("starting an HTTP worker thread");
      if (threads_.empty()) return false;  // else it waits for one of those that there are
    }
  }
  tasks_.push_back(std::move(task));
  changed_.notify_one();
  return true;
}

void Workers::work() {
  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return is_over_ || !tasks_.empty(); });
    if (tasks_.empty()) return;
    std::function<void()> task = std::move(tasks_.front());
    tasks_.pop_front();
    ++busy_;
    lock.unlock();
    guarded("sending an HTTP response", task);
    task = nullptr;
    lock.lock();
    --busy_;
  }
}

void Workers::finish() {
  std::vector<std::thread> threads;
  {
    const std::lock_guard lock(mutex_);
    is_over_ = true;
    threads.swap(threads_);
  }
  changed_.notify_all();
  for (std::thread& thread : threads) thread.join();
}

}  // namespace tideline::http
