// BufferPool: the memory of requests under way. A buffer that is given back is lent again, so that large tensors do not fault
// their pages in each time; what has been idle for a while goes back to the system. Thread-safe; buffers may outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

#include "core/base/buffer.h"
#include "core/base/memory_budget.h"
#include "core/base/units.h"

namespace tideline {

class BufferPool {
 public:
  // `budget`: where its memory is taken; null: it takes what the system has.
  explicit BufferPool(std::shared_ptr<MemoryBudget> budget = nullptr);
  struct Lent {
    std::span<std::byte> bytes;   // exactly as many as asked for
    std::shared_ptr<void> owner;  // given back when the last copy goes
  };
  // The caller has checked `bytes` against a limit. Throws std::bad_alloc, also when the budget has no more.
  Lent take(std::size_t bytes);
  // Frees what nobody has asked for since the trim before.
  void trim();
  // Writes over what is not lent: a test then sees whether an answer has bytes that nobody wrote.
  void fill_idle(std::byte value);

  struct Figures {
    std::size_t in_use = 0;  // buffers
    Bytes in_use_bytes = 0;
    std::size_t in_use_max = 0;  // the most there ever were
    Bytes in_use_bytes_max = 0;
  };
  Figures figures() const;

 private:
  // Memory that is counted as long as it lives.
  struct Counted {
    std::shared_ptr<MemoryBudget> budget;
    Buffer buffer;
    Counted() = default;
    Counted(std::shared_ptr<MemoryBudget> its_budget, std::size_t bytes);
    Counted(Counted&& other) noexcept = default;
    Counted& operator=(Counted&& other) noexcept;
    ~Counted();
  };
  // With room for all that are kept, so that giving back cannot fail.
  static std::vector<Counted> places();
  struct State {
    mutable std::mutex mutex;
    // Guarded by mutex:
    std::vector<Counted> free = places();
    bool asked = false;
    Figures figures;
  };
  // Shared with what is lent.
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  const std::shared_ptr<MemoryBudget> budget_;
  std::shared_ptr<void> keeper_;
};

}  // namespace tideline
