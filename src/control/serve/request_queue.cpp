#include "control/serve/request_queue.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/guard.h"

namespace tideline::serve {
namespace {

// Keeps a limit that means "never" within the range of the clock.
constexpr Millis kQueueTimeMax = std::chrono::hours(24 * 365);

Millis queue_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

Error too_late() { return {ErrorCode::kDeadlineExceeded, "the model is overloaded: the request would not finish in time"}; }

}  // namespace

RequestQueue::RequestQueue(Load limits, Millis time_limit, bool nodes_shed)
    : waiting_max_(limits.waiting), nodes_shed_(nodes_shed), forecast_(limits.running, std::min(time_limit, kQueueTimeMax)) {}

RequestQueue::Slot::~Slot() {
  if (!run_) return;
  const MutexLock lock(queue_.mutex_);
  const Millis now = queue_now();
  queue_.forecast_.end(now, *run_, outcome, busy);
  queue_.advance(now);
}

void RequestQueue::expect(Millis latency, Millis period) {
  const MutexLock lock(mutex_);
  forecast_.expect(latency, period);
  advance(queue_now());
}

// A shared server's queue divides its time better than a caller could, which sees only its own requests.
bool RequestQueue::has_room(Millis now) const {
  return now >= forecast_.opens_at(now) || (nodes_shed_ && waiting_.empty() && forecast_.is_demand_light(now));
}

Status RequestQueue::refusal(Millis now) {
  advance(now);
  if (has_room(now)) return {};
  if (waiting_.size() >= waiting_max_)
    return Error{ErrorCode::kOverloaded, fmt::format("the model is overloaded: {} requests are running and {} are queued",
                                                     forecast_.running(), waiting_.size())};
  return forecast_.spare_time_max() > Millis(0) ? Status() : too_late();
}

Status RequestQueue::check_room() {
  const MutexLock lock(mutex_);
  const Millis now = queue_now();
  Status room = refusal(now);
  if (!room) forecast_.note_arrival(now);
  return room;
}

Result<std::unique_ptr<RequestQueue::Slot>> RequestQueue::enter() {
  auto slot = std::make_unique<Slot>(*this);
  MutexLock lock(mutex_);
  const Millis arrived = queue_now();
  forecast_.note_arrival(arrived);
  TIDELINE_CHECK_OK(refusal(arrived));
  // Also a route that cannot be on time takes what it has room for. That shows when it has recovered.
  if (has_room(arrived)) {
    slot->run_ = forecast_.begin(arrived);
    return slot;
  }
  Waiter waiter{.slot = *slot, .arrived = arrived, .woken = {}};
  waiting_.push_back(&waiter);
  for (Millis now = arrived; !slot->run_ && !waiter.is_late;) {
    // The newest waiter wakes for the next start.
    const Millis until =
        std::min(arrived + forecast_.spare_time_max(), &waiter == waiting_.back() ? forecast_.opens_at(now) : Millis::max());
    (void)waiter.woken.wait_until(lock, SteadyTime(std::chrono::ceil<Nanos>(std::max(until, now))));
    now = queue_now();
    advance(now);
  }
  if (waiter.is_late) return too_late();
  return slot;
}

void RequestQueue::refuse_after(Millis now, Millis wait) {
  for (; !waiting_.empty() && now - waiting_.front()->arrived >= wait; waiting_.pop_front()) {
    waiting_.front()->is_late = true;
    waiting_.front()->woken.notify_one();
  }
}

void RequestQueue::advance(Millis now) {
  refuse_after(now, forecast_.spare_time_max());
  while (!waiting_.empty()) {
    if (const Millis opens_at = forecast_.opens_at(now); now < opens_at) {
      if (opens_at != Millis::max()) waiting_.back()->woken.notify_one();
      return;
    }
    const Millis spare = forecast_.spare_time(now);
    refuse_after(now, spare);
    if (waiting_.empty()) return;
    // In the order of arrival, a standing queue would start each request at its last moment, and every slow run would be late.
    auto next = std::ranges::find_if(waiting_, [&](const Waiter* one) { return now - one->arrived <= spare / 2; });
    if (next == waiting_.end()) --next;
    Waiter& waiter = **next;
    waiting_.erase(next);
    waiter.is_late = !guarded("starting a request", [&, forecast = &forecast_] { waiter.slot.run_ = forecast->begin(now); });
    waiter.woken.notify_one();
  }
}

RequestQueue::Load RequestQueue::load() const {
  const MutexLock lock(mutex_);
  return {forecast_.running(), waiting_.size()};
}

Millis RequestQueue::latency() const {
  const MutexLock lock(mutex_);
  return forecast_.latency();
}

}  // namespace tideline::serve
