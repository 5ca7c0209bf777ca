// Arena: where ONNX Runtime takes its memory for activations. It takes from a budget that others share, and keeps what a run has
// given back for the next one until somebody else needs the room. Weights pass through without being counted: whoever loads them
// has counted them. Thread-safe. Include only from engine/onnxruntime/*.cpp.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <mutex>

#include "core/base/memory_budget.h"
#include "core/platform/memory_claim.h"
#include "models/engine/onnxruntime/ort.h"

namespace tideline::ort {

class Arena final : public OrtAllocator {
 public:
  // `claims`: for the host's memory, which the budget shares with weights, pictures and requests.
  explicit Arena(std::shared_ptr<MemoryBudget> budget, MemoryClaims& claims = MemoryClaims::of_process());
  // REQUIRES: nothing of it is in use.
  ~Arena();
  Arena(const Arena&) = delete;
  Arena& operator=(const Arena&) = delete;

  const std::shared_ptr<MemoryBudget>& budget() const { return budget_; }
  // Gives back to the system what is not in use.
  void trim();

 private:
  struct Block;
  // Sizes up to 1 TiB in steps of an eighth, so that runs on other sizes find blocks that fit.
  static constexpr std::size_t kClasses = 250;

  // These throw std::bad_alloc, which the engine turns into an error of the run.
  void* take(std::size_t bytes);
  void* take_uncounted(std::size_t bytes);
  void check_ceiling(std::size_t bytes);
  void give_back(void* bytes);
  // Null if the host has no room.
  Block* create_counted(std::size_t size, std::size_t size_class);

  const Ort::MemoryInfo about_;
  const std::shared_ptr<MemoryBudget> budget_;
  MemoryClaims& claims_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::array<Block*, kClasses> idle_{};  // lists, by size
  Bytes idle_bytes_ = 0;
  Bytes used_bytes_ = 0;
  Bytes used_most_ = 0;  // since the last trim: no more than that is kept
  std::array<std::shared_ptr<void>, 2> keepers_;
};

}  // namespace tideline::ort
