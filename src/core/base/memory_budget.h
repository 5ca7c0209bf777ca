// MemoryBudget: what several parts of a process may take together. Whoever needs memory takes it here first, and gives it back
// when it is freed; what others only keep for later is given back when somebody asks. Thread-safe.
//
//   const auto budget = std::make_shared<MemoryBudget>(Bytes{512} << 20);
//   const auto keeper = budget->add_keeper([&] { cache.clear(); });   // the cache gives back what it took
//   if (!budget->take(bytes)) return Error{ErrorCode::kOverloaded, "..."};
#pragma once

#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>

#include "core/base/units.h"

namespace tideline {

class MemoryBudget {
 public:
  explicit MemoryBudget(Bytes limit) : limit_(limit) {}
  MemoryBudget(const MemoryBudget&) = delete;
  MemoryBudget& operator=(const MemoryBudget&) = delete;

  Bytes limit() const { return limit_; }
  Bytes taken() const { return taken_.load(std::memory_order_relaxed); }

  // False, and nothing is taken, when there is not so much left.
  [[nodiscard]] bool try_take(Bytes bytes) noexcept;
  // The same after everybody has given back what they keep for later. Not for a keeper while it holds what its callback locks.
  [[nodiscard]] bool take(Bytes bytes);
  void give_back(Bytes bytes) noexcept { taken_.fetch_sub(bytes, std::memory_order_relaxed); }

  // `give_up` is called by whoever needs room, until the answer goes.
  [[nodiscard]] std::shared_ptr<void> add_keeper(std::function<void()> give_up);

 private:
  const Bytes limit_;
  std::atomic<Bytes> taken_{0};
  std::mutex mutex_;
  std::list<std::function<void()>> keepers_;  // guarded by mutex_
};

}  // namespace tideline
