#include "control/tasks/send_pool.h"

#include <system_error>
#include <utility>

#include "core/base/guard.h"

namespace tideline::fleet {
namespace {

// A thread that had nothing to do for so long ends.
constexpr std::chrono::seconds kIdleTime{5};

}  // namespace

class SendPool::Stream {
 public:
  explicit Stream(Source source) : asked(std::move(source)), requests(asked.options, asked.begin) {}

  const Source asked;
  // Guarded by the pool:
  StreamSource requests;
  std::uint32_t under_way = 0;
  std::uint64_t dropped = 0;  // that `asked.dropped` was told of
  bool is_stopped = false;
  bool is_full = false;  // as many are under way as may be: the next one begins when one ends
  bool is_last = false;  // nothing more will come
};

SendPool::~SendPool() {
  std::unique_lock lock(mutex_);
  stop_ = true;
  clock_.notify_all();
  free_.notify_all();
  while (!threads_.empty()) over_.wait(lock);
  join_ended(lock);
}

void SendPool::join_ended(std::unique_lock<std::mutex>& lock) {
  std::list<std::thread> ended = std::exchange(ended_, {});
  if (ended.empty()) return;
  lock.unlock();
  for (std::thread& thread : ended) thread.join();
  lock.lock();
}

std::size_t SendPool::threads() const {
  const std::lock_guard lock(mutex_);
  return threads_.size();
}

bool SendPool::add_thread() {
  const auto self = threads_.emplace(threads_.end());
  try {
    // It takes the lock first, and so finds itself in the list.
    *self = std::thread([this, self] { work(self); });
  } catch (const std::system_error&) {
    report_exception("starting a request thread");
    threads_.erase(self);
    return false;
  }
  ++idle_;
  return true;
}

Result<std::shared_ptr<SendPool::Stream>> SendPool::start(Source source) {
  auto stream = std::make_shared<Stream>(std::move(source));
  if (stream->asked.gate) return stream;
  const std::lock_guard lock(mutex_);
  if (threads_.empty() && !add_thread())
    return Error{ErrorCode::kOverloaded, "[fleet] the system gives no thread to send with; it is tried again"};
  plan(stream, stream->requests.next_due());
  return stream;
}

void SendPool::stop(Stream& stream) {
  if (stream.asked.gate) return stream.asked.gate->close();
  const std::lock_guard lock(mutex_);
  stream.is_stopped = stream.is_last = true;
  std::erase_if(due_, [&](const auto& entry) { return entry.second.get() == &stream; });
  over_.notify_all();
}

void SendPool::wait(const Stream& stream) {
  if (stream.asked.gate) return stream.asked.gate->wait();
  std::unique_lock lock(mutex_);
  over_.wait(lock, [&] { return stream.is_last && stream.under_way == 0; });
}

void SendPool::plan(const std::shared_ptr<Stream>& stream, std::optional<SteadyTime> at) {
  if (stream->is_stopped) return;
  if (!at) {
    stream->is_last = true;
    over_.notify_all();
    return;
  }
  const bool is_first = due_.empty() || *at < due_.begin()->first;
  due_.emplace(*at, stream);
  if (is_first) (has_clock_ ? clock_ : free_).notify_one();
}

void SendPool::send_next(std::unique_lock<std::mutex>& lock, const std::shared_ptr<Stream>& stream) {
  const auto frame = stream->requests.take(std::chrono::steady_clock::now());
  const std::uint64_t dropped = stream->requests.dropped() - std::exchange(stream->dropped, stream->requests.dropped());
  if (frame) ++stream->under_way;
  stream->is_full = stream->under_way >= stream->asked.in_flight;
  if (!stream->is_full) plan(stream, stream->requests.next_due());
  if (!frame && dropped == 0) return;
  // Somebody else looks at the clock meanwhile.
  if (--idle_ == 0)
    (void)add_thread();
  else
    free_.notify_one();
  lock.unlock();
  if (dropped > 0 && stream->asked.dropped) stream->asked.dropped(dropped);
  if (frame) stream->asked.send(*frame);
  lock.lock();
  ++idle_;
  if (!frame) return;
  --stream->under_way;
  // What has waited meanwhile is due at once.
  if (std::exchange(stream->is_full, false)) plan(stream, std::chrono::steady_clock::now());
  over_.notify_all();
}

void SendPool::work(std::list<std::thread>::iterator self) {
  std::unique_lock lock(mutex_);
  while (!stop_) {
    join_ended(lock);
    if (has_clock_ || due_.empty()) {
      const bool is_called = free_.wait_for(lock, kIdleTime) == std::cv_status::no_timeout;
      if (!is_called && idle_ > 1) break;
      continue;
    }
    const auto next = due_.begin();
    if (next->first > std::chrono::steady_clock::now()) {
      has_clock_ = true;
      clock_.wait_until(lock, SteadyTime(next->first));
      has_clock_ = false;
      continue;
    }
    // The stream must not end in here, with the lock.
    std::shared_ptr<Stream> stream = std::move(next->second);
    due_.erase(next);
    send_next(lock, stream);
    lock.unlock();
    stream.reset();
    lock.lock();
  }
  --idle_;
  ended_.splice(ended_.end(), threads_, self);
  over_.notify_all();
}

}  // namespace tideline::fleet
