#include "node/daemon/compute_slot.h"

#include <utility>

#include <fmt/format.h>

namespace tideline {

ComputeSlot::Turn ComputeSlot::give(const std::shared_ptr<Shared>& shared, bool beyond_share) {
  shared->busy = true;
  shared->load.set(std::chrono::steady_clock::now(), true);
  Turn turn(shared);
  if (beyond_share) shared->wanted = turn.wanted_ = CancelToken();
  return turn;
}

Result<ComputeSlot::Turn> ComputeSlot::acquire(SteadyTime deadline, const CancelToken& cancel, std::size_t waiting_max,
                                               const std::optional<Beyond>& beyond) {
  QueuePosition place{beyond.has_value(), deadline, 0};
  std::optional<CancelToken> interrupted;
  {
    const std::lock_guard lock(shared_->mutex);
    if (!shared_->busy && shared_->waiting.empty()) return give(shared_, place.beyond_share);
    // Those beyond their share are behind this one if it is within its own: they do not keep it out.
    const auto behind = shared_->waiting.lower_bound(QueuePosition{true, SteadyTime::min(), 0});
    const auto ahead =
        place.beyond_share ? shared_->waiting.size() : static_cast<std::size_t>(std::distance(shared_->waiting.begin(), behind));
    if (ahead >= waiting_max)
      return Error{ErrorCode::kOverloaded,
                   fmt::format("[node] the queue is full ({} requests); send fewer at once", waiting_max)};
    place.ticket = shared_->next_ticket++;
    shared_->waiting.insert(place);
    if (!place.beyond_share) interrupted = shared_->wanted;
  }
  // Without the mutex: what waits for the word may be anybody's.
  if (interrupted) interrupted->cancel();
  const auto watch = cancel.watch([shared = shared_] {
    const std::lock_guard guard(shared->mutex);
    shared->changed.notify_all();
  });
  // After the watch, so that it is given back before the watch waits for a callback that wants it.
  std::unique_lock lock(shared_->mutex);
  const auto is_over = [&] { return cancel.cancelled() || (!shared_->busy && *shared_->waiting.begin() == place); };
  bool in_time = false;
  while (place.beyond_share) {
    const SteadyTime due = beyond->share->due();
    in_time = shared_->changed.wait_until(lock, std::min(deadline, due), is_over);
    if (in_time || due >= deadline) break;
    if (!beyond->share->take(std::chrono::steady_clock::now(), beyond->amount)) continue;  // another of the session's has it
    shared_->waiting.erase(place);
    place.beyond_share = false;
    shared_->waiting.insert(place);
    interrupted = shared_->wanted;
    shared_->changed.notify_all();
    lock.unlock();
    if (interrupted) interrupted->cancel();
    lock.lock();
  }
  if (!place.beyond_share) in_time = shared_->changed.wait_until(lock, deadline, is_over);
  const bool ours = in_time && !cancel.cancelled();
  shared_->waiting.erase(place);
  if (ours) return give(shared_, place.beyond_share);
  if (beyond && !place.beyond_share) beyond->share->correct(std::chrono::steady_clock::now(), -beyond->amount);
  // The turn may have been ours: pass it on.
  shared_->changed.notify_all();
  if (cancel.cancelled())
    return Error{ErrorCode::kCancelled, "[node] the client cancelled the request while it waited for the engine"};
  return Error{ErrorCode::kDeadlineExceeded, "[node] the deadline passed while the request waited for the engine"};
}

double ComputeSlot::load() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->load.at(std::chrono::steady_clock::now());
}

ComputeSlot::Turn::~Turn() {
  if (shared_) end(std::chrono::steady_clock::now());
}

void ComputeSlot::Turn::end(SteadyTime now) {
  const auto shared = std::exchange(shared_, nullptr);
  const std::lock_guard lock(shared->mutex);
  shared->busy = false;
  shared->load.set(now, false);
  shared->wanted.reset();
  shared->changed.notify_all();
}

}  // namespace tideline
