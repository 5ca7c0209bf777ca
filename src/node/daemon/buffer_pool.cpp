#include "node/daemon/buffer_pool.h"

#include <algorithm>
#include <new>

#include "core/platform/memory_ceiling.h"

namespace tideline {
namespace {

constexpr std::size_t kFreeMax = 32;
// A larger buffer may stand in for a smaller one, up to this: one huge request must not hold its memory for ever.
constexpr std::size_t room(std::size_t bytes) { return 4 * bytes + (1u << 20); }

}  // namespace

std::vector<BufferPool::Counted> BufferPool::places() {
  std::vector<Counted> none;
  none.reserve(kFreeMax);
  return none;
}

BufferPool::Counted::Counted(std::shared_ptr<MemoryBudget> its_budget, std::size_t bytes) {
  if (!fits_memory_ceiling(bytes) || (its_budget && !its_budget->take(bytes))) throw std::bad_alloc();
  budget = std::move(its_budget);
  try {
    buffer = Buffer(bytes);
    // The ceiling counts only pages that have been written.
    if (memory_ceiling() > 0) std::ranges::fill(buffer.span(), std::byte{0});
  } catch (...) {
    if (budget) budget->give_back(bytes);
    throw;
  }
}

BufferPool::Counted& BufferPool::Counted::operator=(Counted&& other) noexcept {
  std::swap(budget, other.budget);
  std::swap(buffer, other.buffer);
  return *this;
}

BufferPool::Counted::~Counted() {
  if (budget) budget->give_back(buffer.size());
}

BufferPool::BufferPool(std::shared_ptr<MemoryBudget> budget) : budget_(std::move(budget)) {
  if (!budget_) return;
  keeper_ = budget_->add_keeper([state = state_] {
    std::vector<Counted> idle = places();
    const std::lock_guard lock(state->mutex);
    idle.swap(state->free);
  });
}

BufferPool::Lent BufferPool::take(std::size_t bytes) {
  struct Loan {
    std::shared_ptr<State> state;
    Counted memory;
    bool counted = false;
    ~Loan() {
      const std::lock_guard lock(state->mutex);
      if (counted) {
        --state->figures.in_use;
        state->figures.in_use_bytes -= memory.buffer.size();
      }
      if (!memory.buffer.empty() && state->free.size() < kFreeMax) state->free.push_back(std::move(memory));
    }
  };
  const auto loan = std::make_shared<Loan>();
  loan->state = state_;
  const auto count = [&](Figures& figures) {  // with the mutex
    loan->counted = true;
    figures.in_use_max = std::max(figures.in_use_max, ++figures.in_use);
    figures.in_use_bytes += loan->memory.buffer.size();
    figures.in_use_bytes_max = std::max(figures.in_use_bytes_max, figures.in_use_bytes);
  };
  {
    const std::lock_guard lock(state_->mutex);
    state_->asked = true;
    auto best = state_->free.end();
    for (auto it = state_->free.begin(); it != state_->free.end(); ++it)
      if (it->buffer.size() >= bytes && it->buffer.size() <= room(bytes) &&
          (best == state_->free.end() || it->buffer.size() < best->buffer.size()))
        best = it;
    if (best != state_->free.end()) {
      loan->memory = std::move(*best);
      if (best != state_->free.end() - 1) *best = std::move(state_->free.back());
      state_->free.pop_back();
    }
    if (loan->memory.buffer.size() >= bytes) count(state_->figures);
  }
  if (!loan->counted) {
    loan->memory = Counted(budget_, bytes);
    const std::lock_guard lock(state_->mutex);
    count(state_->figures);
  }
  return {loan->memory.buffer.span().first(bytes), loan};
}

void BufferPool::trim() {
  std::vector<Counted> old = places();
  const std::lock_guard lock(state_->mutex);
  if (!state_->asked) old.swap(state_->free);
  state_->asked = false;
}

void BufferPool::fill_idle(std::byte value) {
  const std::lock_guard lock(state_->mutex);
  for (Counted& idle : state_->free) std::fill_n(idle.buffer.data(), idle.buffer.size(), value);
}

BufferPool::Figures BufferPool::figures() const {
  const std::lock_guard lock(state_->mutex);
  return state_->figures;
}

}  // namespace tideline
