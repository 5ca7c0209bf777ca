#include "node/daemon/compute_slot.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"

namespace tideline {
namespace {

// A request whose share has gone to another one asks again after this time at the earliest.
constexpr std::chrono::milliseconds kShareRetry{2};

}  // namespace

ComputeSlot::Turn ComputeSlot::give(const std::shared_ptr<Shared>& shared, const QueuePosition& position) {
  // What can throw comes first: a Turn that is destroyed here would take the mutex again.
  const std::uint64_t number = shared->next_ticket++;
  std::optional<CancelToken> wanted;
  if (position.beyond_share) {
    wanted = CancelToken();
    shared->preemptible.emplace(number,
                                Preemptible{.wanted = *wanted, .workers = position.workers, .spare_order = position.spare_order});
  }
  shared->free -= position.workers;
  shared->load.set(std::chrono::steady_clock::now(), 1 - static_cast<double>(shared->free) / shared->workers);
  Turn turn(shared);
  turn.wanted_ = std::move(wanted);
  turn.number_ = number;
  turn.workers_ = position.workers;
  return turn;
}

std::vector<CancelToken> ComputeSlot::choose_preempted(Shared& shared) {
  std::vector<CancelToken> chosen;
  while (true) {
    int lacking = -shared.free;
    Preemptible* last = nullptr;
    for (auto& [number, run] : shared.preemptible) {
      if (run.is_preempted)
        lacking -= run.workers;
      else if (last == nullptr || run.spare_order >= last->spare_order)
        last = &run;
    }
    if (last == nullptr) return chosen;
    for (const auto& [position, condition] : shared.waiting)
      if (!position.beyond_share || position.spare_order < last->spare_order) lacking += position.workers;
    // Without memory for the list the run goes on, and the request waits for its end.
    if (lacking <= 0 || !guarded("preempting a run", [&] { chosen.push_back(last->wanted); })) return chosen;
    last->is_preempted = true;
  }
}

Result<ComputeSlot::Turn> ComputeSlot::acquire(SteadyTime deadline, const CancelToken& cancel, std::size_t waiting_max,
                                               const std::optional<Beyond>& beyond, bool is_exclusive) {
  QueuePosition place{.beyond_share = beyond.has_value(), .deadline = deadline, .workers = is_exclusive ? shared_->workers : 1};
  if (beyond && !beyond->share) place.spare_order = (1U << 16U) - beyond->spare_rank;
  std::vector<CancelToken> preempted;
  std::condition_variable changed;
  {
    const std::lock_guard lock(shared_->mutex);
    if (shared_->free >= place.workers && shared_->waiting.empty()) return give(shared_, place);
    // Those beyond their share are behind this one if it is within its own: they do not keep it out.
    const auto behind = shared_->waiting.lower_bound(QueuePosition{.beyond_share = true, .deadline = SteadyTime::min()});
    const auto ahead =
        place.beyond_share ? shared_->waiting.size() : static_cast<std::size_t>(std::distance(shared_->waiting.begin(), behind));
    if (ahead >= waiting_max)
      return Error{ErrorCode::kOverloaded,
                   fmt::format("[node] the queue is full ({} requests); send fewer at once", waiting_max)};
    place.ticket = shared_->next_ticket++;
    shared_->waiting.emplace(place, &changed);
    preempted = choose_preempted(*shared_);
  }
  // Without the mutex: what waits for the word may be anybody's.
  for (const CancelToken& run : preempted) run.cancel();
  const auto watch = cancel.watch([this, &changed] {
    const std::lock_guard guard(shared_->mutex);
    changed.notify_one();
  });
  // After the watch, so that it is given back before the watch waits for a callback that wants it.
  std::unique_lock lock(shared_->mutex);
  const auto is_over = [&] {
    return cancel.cancelled() || (shared_->free >= place.workers && shared_->waiting.begin()->first == place);
  };
  bool in_time = false;
  SteadyTime retry_at;
  while (place.beyond_share) {
    const SteadyTime due = beyond->share ? std::max(retry_at, beyond->share->due()) : deadline;
    in_time = changed.wait_until(lock, std::min(deadline, due), is_over);
    if (in_time || due >= deadline) break;
    const SteadyTime now = std::chrono::steady_clock::now();
    retry_at = now + kShareRetry;
    if (!beyond->share->take(now, beyond->amount, beyond->precedence)) continue;  // another of the session's has it
    shared_->waiting.erase(place);
    place.beyond_share = false;
    shared_->waiting.emplace(place, &changed);
    preempted = choose_preempted(*shared_);
    lock.unlock();
    for (const CancelToken& run : preempted) run.cancel();
    lock.lock();
  }
  if (!place.beyond_share) in_time = changed.wait_until(lock, deadline, is_over);
  const bool ours = in_time && !cancel.cancelled();
  shared_->waiting.erase(place);
  // The next in the queue may find a free worker too, or the one that was ours.
  if (!ours || shared_->free > place.workers) shared_->wake_first();
  if (ours) return give(shared_, place);
  if (beyond && !place.beyond_share) beyond->share->correct(std::chrono::steady_clock::now(), -beyond->amount);
  if (cancel.cancelled())
    return Error{ErrorCode::kCancelled, "[node] the client cancelled the request while it waited for the engine"};
  return Error{ErrorCode::kDeadlineExceeded, "[node] the deadline passed while the request waited for the engine"};
}

double ComputeSlot::load() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->load.at(std::chrono::steady_clock::now());
}

bool ComputeSlot::is_free() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->free > 0 && shared_->waiting.empty();
}

std::size_t ComputeSlot::waiting() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->waiting.size();
}

ComputeSlot::Turn::~Turn() {
  if (shared_) end(std::chrono::steady_clock::now());
}

void ComputeSlot::Turn::end(SteadyTime now) {
  const auto shared = std::exchange(shared_, nullptr);
  const std::lock_guard lock(shared->mutex);
  shared->free += workers_;
  shared->load.set(now, 1 - static_cast<double>(shared->free) / shared->workers);
  shared->preemptible.erase(number_);
  shared->wake_first();
}

}  // namespace tideline
