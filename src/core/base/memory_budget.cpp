#include "core/base/memory_budget.h"

namespace tideline {

bool MemoryBudget::try_take(Bytes bytes) noexcept {
  Bytes now = taken_.load(std::memory_order_relaxed);
  do {
    if (now > limit_ || bytes > limit_ - now) return false;
  } while (!taken_.compare_exchange_weak(now, now + bytes, std::memory_order_relaxed));
  return true;
}

bool MemoryBudget::take(Bytes bytes) {
  if (try_take(bytes)) return true;
  if (bytes > limit_) return false;
  const std::lock_guard lock(mutex_);
  for (const auto& give_up : keepers_) give_up();
  return try_take(bytes);
}

std::shared_ptr<void> MemoryBudget::add_keeper(std::function<void()> give_up) {
  const std::lock_guard lock(mutex_);
  const auto place = keepers_.insert(keepers_.end(), std::move(give_up));
  return std::shared_ptr<void>(nullptr, [this, place](void*) {
    const std::lock_guard removing(mutex_);
    keepers_.erase(place);
  });
}

}  // namespace tideline
