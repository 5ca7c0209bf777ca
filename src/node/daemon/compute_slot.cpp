#include "node/daemon/compute_slot.h"

#include <condition_variable>
#include <utility>

#include <fmt/format.h>

#include "core/base/dropped_frame.h"

namespace tideline {
namespace {

// A request whose share has gone to another one asks again after this time at the earliest.
constexpr std::chrono::milliseconds kShareRetry{2};
// With a shorter memory, a request would mostly measure its own run.
constexpr double kRecentTurns = 8;
constexpr Millis kRecentTimeMin{500};

queue::Standing standing_of(const std::optional<ComputeSlot::Beyond>& beyond) {
  using enum queue::Standing;
  if (!beyond) return kReserved;
  if (!beyond->share) return kSpare;
  return beyond->is_guaranteed ? kGuaranteed : kBeyondShare;
}

}  // namespace

// Each request has its own condition: waking all would make every turn cost more as the queue grows.
class ComputeSlot::Waiter final : public queue::Waiter {
 public:
  enum class State : std::uint8_t { kWaiting, kShed, kRunning, kPreemptible };
  void start(bool is_preemptible) override { set(is_preemptible ? State::kPreemptible : State::kRunning); }
  void shed() override { set(State::kShed); }

  State state = State::kWaiting;
  std::condition_variable changed;

 private:
  void set(State next) {
    state = next;
    changed.notify_one();
  }
};

void ComputeSlot::Shared::step(SteadyTime now) {
  queue.step(now);
  recent_load.set_memory(std::max(kRecentTimeMin, kRecentTurns * turn_time / workers));
  for (LoadMeter* const meter : {&load, &recent_load}) meter->set(now, 1 - static_cast<double>(queue.free_workers()) / workers);
}

void ComputeSlot::preempt(Lock& lock) {
  while (const auto ticket = shared_->queue.take_preempted(std::chrono::steady_clock::now())) {
    // A turn whose thread has not woken yet finds out by itself.
    const auto run = shared_->wanted.extract(ticket->number);
    if (!run) continue;
    // Without the mutex: what waits for the word may be anybody's.
    lock.unlock();
    run.mapped().cancel();
    lock.lock();
  }
}

void ComputeSlot::await(Lock& lock, Waiter& waiter, Turn& turn, SteadyTime deadline, const CancelToken& cancel,
                        const std::optional<Beyond>& beyond) {
  preempt(lock);
  lock.unlock();
  {
    const auto watch = cancel.watch([&] {
      const std::lock_guard guard(shared_->mutex);
      waiter.changed.notify_one();
    });
    // After the watch, so that it is given back before the watch waits for a callback that wants it.
    Lock waiting(shared_->mutex);
    const auto is_over = [&] { return cancel.cancelled() || waiter.state != Waiter::State::kWaiting; };
    for (SteadyTime retry_at; !turn.is_within_share_ && standing_of(beyond) == queue::Standing::kBeyondShare;) {
      const SteadyTime due = std::max(retry_at, beyond->share->due());
      if (due >= deadline || waiter.changed.wait_until(waiting, due, is_over)) break;
      const SteadyTime now = std::chrono::steady_clock::now();
      retry_at = now + kShareRetry;
      if (!beyond->precedence && shared_->queue.is_behind_another_caller(now, turn.ticket_)) continue;
      if (!beyond->share->take(now, beyond->amount, beyond->precedence)) continue;  // another of the session's has it
      turn.is_within_share_ = true;
      turn.ticket_ = shared_->queue.promote(turn.ticket_);
      shared_->step(now);
      preempt(waiting);
    }
    waiter.changed.wait_until(waiting, deadline, is_over);
  }
  lock.lock();
}

Result<ComputeSlot::Turn> ComputeSlot::acquire(SteadyTime deadline, const CancelToken& cancel, std::size_t waiting_max,
                                               const std::optional<Beyond>& beyond, bool is_exclusive, queue::Demand demand) {
  using enum Waiter::State;
  demand.order = deadline;
  demand.workers = is_exclusive ? shared_->workers : 1;
  demand.job.timeout = std::min(demand.job.timeout, deadline);
  demand.job.standing = standing_of(beyond);
  if (demand.job.standing == queue::Standing::kSpare) demand.job.priority = beyond->spare_rank;
  const bool may_drop = demand.job.may_drop;
  // In this order: on every error the turn leaves the queue, after the lock and before its waiter.
  Waiter waiter;
  Turn turn;
  Lock lock(shared_->mutex);
  queue::RunQueue& queue = shared_->queue;
  // The requests of later tiers are behind one of the first: they do not keep it out.
  if (queue.waiting() >= waiting_max && (queue::tier_of(demand.job.standing) > 0 || queue.waiting_in_first_tier() >= waiting_max))
    return Error{ErrorCode::kOverloaded, fmt::format("the queue is full ({} requests); send fewer at once", waiting_max)};
  const SteadyTime now = std::chrono::steady_clock::now();
  turn.ticket_ = queue.add(now, std::move(demand), waiter);
  turn.shared_ = shared_;
  turn.is_within_share_ = !beyond;
  shared_->step(now);
  const bool has_waited = waiter.state == kWaiting;
  if (has_waited) await(lock, waiter, turn, deadline, cancel, beyond);
  turn.started_ = has_waited ? std::chrono::steady_clock::now() : now;
  if (waiter.state == kPreemptible) {
    shared_->wanted.emplace(turn.ticket_.number, turn.wanted_.emplace());
    if (queue.is_preempted(turn.ticket_)) turn.wanted_->cancel();
  }
  if (waiter.state >= kRunning && !(has_waited && cancel.cancelled())) return turn;
  if (beyond && turn.is_within_share_) beyond->share->correct(std::chrono::steady_clock::now(), -beyond->amount);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request while it waited for the engine"};
  if (may_drop) return dropped_frame_error();
  return Error{ErrorCode::kDeadlineExceeded,
               waiter.state == kShed ? "the engine is overloaded: the request would not finish before its timeout"
                                     : "the deadline passed while the request waited for the engine",
               ErrorReason::kShed};
}

double ComputeSlot::load() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->load.at(std::chrono::steady_clock::now());
}

double ComputeSlot::recent_load() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->recent_load.at(std::chrono::steady_clock::now());
}

bool ComputeSlot::is_free() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->queue.free_workers() > 0 && shared_->queue.waiting() == 0;
}

std::size_t ComputeSlot::waiting() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->queue.waiting();
}

ComputeSlot::Turn::~Turn() {
  if (shared_) end(std::chrono::steady_clock::now(), false);
}

void ComputeSlot::Turn::end(SteadyTime now, bool is_complete) {
  const auto shared = std::exchange(shared_, nullptr);
  const std::lock_guard lock(shared->mutex);
  shared->queue.remove(now, ticket_, is_complete);
  if (is_complete) shared->turn_time += (now - started_ - shared->turn_time) / kRecentTurns;
  shared->wanted.erase(ticket_.number);
  shared->step(now);
}

}  // namespace tideline
