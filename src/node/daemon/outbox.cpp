#include "node/daemon/outbox.h"

#include <algorithm>
#include <system_error>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "net/transport/idle_sockets.h"

namespace tideline {
namespace {

const Error kGone{ErrorCode::kDisconnected, "the connection was closed"};

}  // namespace

bool Outbox::may_send(const Outgoing& message) const {
  if (!limited_) return true;
  const auto bytes = message.bytes_of_credit();
  if (!bytes) return true;
  // One that is larger than everything goes alone.
  return credit_requests_ > 0 && (*bytes <= credit_bytes_ || credit_bytes_ == granted_bytes_);
}

void Outbox::take_credit(const Outgoing& message) {
  const auto bytes = message.bytes_of_credit();
  if (!limited_ || !bytes) return;
  --credit_requests_;
  credit_bytes_ -= std::min(*bytes, credit_bytes_);
}

void Outbox::send(std::unique_ptr<Outgoing> message) {
  take_credit(*message);
  sending_ = true;
  sending_since_ = std::chrono::steady_clock::now();
  bool is_sent = false;
  {
    const MutexPause pause(mutex_);
    guarded("sending a message", [&] { is_sent = message->write(channel_).has_value(); });
    message.reset();
  }
  if (!is_sent) channel_.shutdown();  // close() waits for us
  sending_ = false;
  wake();
}

void Outbox::post(std::unique_ptr<Outgoing> message) {
  MutexLock lock(mutex_);
  if (!closed_ && !sending_ && queue_.empty() && may_send(*message) && !message->held_until()) return send(std::move(message));
  if (!closed_) {
    try {
      if (!is_running_) {
        if (thread_.joinable()) thread_.join();
        thread_ = std::thread([this] { run(); });
        is_running_ = true;
      }
      queue_.push_back(std::move(message));
      wake();
      return;
    } catch (const std::exception&) {
      report_exception("queuing a message");
      // No thread or no memory to wait with.
    }
  }
  const bool closed = closed_;
  lock.unlock();
  if (message) message->dropped(closed ? kGone : Error{ErrorCode::kOverloaded, "out of memory or threads"});
}

void Outbox::run() {
  MutexLock lock(mutex_);
  while (true) {
    while (!closed_ && (sending_ || queue_.empty() || !may_send(*queue_.front()))) {
      is_running_ = queued_.wait_until(lock, deadline_in(kThreadIdleTime)) || !queue_.empty();
      if (!is_running_) return;
    }
    if (closed_) return;
    if (const auto until = queue_.front()->held_until()) {
      changed_.wait_until(lock, *until);
      continue;
    }
    std::unique_ptr<Outgoing> message = std::move(queue_.front());
    queue_.pop_front();
    send(std::move(message));
  }
}

void Outbox::wake() {
  if (closed_ || !queue_.empty()) queued_.notify_one();
  changed_.notify_all();
}

void Outbox::grant(std::uint32_t requests, std::uint64_t bytes) {
  const MutexLock lock(mutex_);
  // What the other end says must not wrap around.
  requests = std::min(requests, limits::kCreditRequestsMax);
  bytes = std::min(bytes, limits::kCreditBytesMax);
  credit_requests_ = std::min(credit_requests_ + requests, limits::kCreditRequestsMax);
  credit_bytes_ = std::min(credit_bytes_ + bytes, limits::kCreditBytesMax);
  granted_bytes_ = std::min(granted_bytes_ + bytes, limits::kCreditBytesMax);
  wake();
}

void Outbox::give_back(std::uint64_t bytes) {
  const MutexLock lock(mutex_);
  credit_requests_ = std::min(credit_requests_ + 1, limits::kCreditRequestsMax);
  // No more than there was: one that was larger than everything took only that.
  credit_bytes_ = std::min(credit_bytes_ + std::min(bytes, granted_bytes_), granted_bytes_);
  wake();
}

void Outbox::wait_below(std::size_t messages) {
  MutexLock lock(mutex_);
  while (!closed_ && queue_.size() >= messages) changed_.wait(lock);
}

void Outbox::expire(SteadyTime now) {
  std::vector<std::pair<std::unique_ptr<Outgoing>, Error>> over;
  {
    const MutexLock lock(mutex_);
    for (auto it = queue_.begin(); it != queue_.end();) {
      if (auto reason = (*it)->over(now)) {
        over.emplace_back(std::move(*it), std::move(*reason));
        it = queue_.erase(it);
      } else {
        ++it;
      }
    }
    wake();
  }
  for (auto& [message, reason] : over) message->dropped(reason);
}

void Outbox::close() {
  std::deque<std::unique_ptr<Outgoing>> left;
  std::thread thread;
  {
    MutexLock lock(mutex_);
    // Closed before, the channel may be gone.
    if (!std::exchange(closed_, true)) channel_.shutdown();
    left.swap(queue_);
    thread.swap(thread_);
    wake();
    while (sending_) changed_.wait(lock);
  }
  if (thread.joinable()) thread.join();
  for (const auto& message : left) message->dropped(kGone);
}

std::optional<SteadyTime> Outbox::sending_since() const {
  const MutexLock lock(mutex_);
  return sending_ ? std::optional(sending_since_) : std::nullopt;
}

std::size_t Outbox::waiting() const {
  const MutexLock lock(mutex_);
  return queue_.size();
}

}  // namespace tideline
