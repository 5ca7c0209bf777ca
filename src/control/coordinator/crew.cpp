#include "control/coordinator/crew.h"

#include <system_error>
#include <utility>

#include "core/base/guard.h"

namespace tideline::fleet {

Crew::~Crew() {
  std::unique_lock lock(mutex_);
  ended_one_.wait(lock, [&] { return threads_.empty(); });
  lock.unlock();
  for (std::thread& thread : ended_) thread.join();
}

bool Crew::take(std::function<void()> work) {
  std::list<std::thread> ended;
  {
    const std::lock_guard lock(mutex_);
    ended = std::exchange(ended_, {});
    waiting_.push_back(std::move(work));
    if (threads_.size() < at_once_) {
      const auto self = threads_.emplace(threads_.end());
      try {
        // It takes the lock first, and so finds itself in the list.
        *self = std::thread([this, self] { go_on(self); });
      } catch (const std::system_error&) {
        report_exception("starting a worker thread");
        threads_.erase(self);
        // Those that are there will do.
        if (threads_.empty()) waiting_.pop_back();
      }
    }
    if (waiting_.empty()) return false;
  }
  for (std::thread& thread : ended) thread.join();
  return true;
}

void Crew::go_on(std::list<std::thread>::iterator self) {
  std::unique_lock lock(mutex_);
  while (!waiting_.empty()) {
    std::function<void()> work = std::move(waiting_.front());
    waiting_.pop_front();
    lock.unlock();
    work();
    work = nullptr;
    lock.lock();
  }
  ended_.splice(ended_.end(), threads_, self);
  ended_one_.notify_all();
}

}  // namespace tideline::fleet
