#include "control/serve/request_queue.h"

#include <fmt/format.h>

namespace tideline::serve {

Result<RequestQueue::Slot> RequestQueue::enter(SteadyTime deadline) {
  MutexLock lock(mutex_);
  if (running_ < limits_.running) {
    ++running_;
    return Slot(this);
  }
  if (waiting_.size() >= limits_.waiting)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("the model is overloaded: {} requests are running and {} are queued", running_, waiting_.size())};
  Waiter waiter;
  waiting_.push_back(&waiter);
  while (!waiter.has_slot && waiter.woken.wait_until(lock, deadline)) continue;
  if (waiter.has_slot) return Slot(this);
  std::erase(waiting_, &waiter);
  return Error{ErrorCode::kDeadlineExceeded, "the model is overloaded: the request timed out in the queue"};
}

void RequestQueue::leave() noexcept {
  const MutexLock lock(mutex_);
  if (waiting_.empty()) {
    --running_;
    return;
  }
  // The slot is handed over, so that a newcomer cannot overtake the queue.
  waiting_.front()->has_slot = true;
  waiting_.front()->woken.notify_one();
  waiting_.pop_front();
}

RequestQueue::Load RequestQueue::load() const {
  const MutexLock lock(mutex_);
  return {running_, waiting_.size()};
}

}  // namespace tideline::serve
