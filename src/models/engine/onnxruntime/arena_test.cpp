#include "models/engine/onnxruntime/arena.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include <gtest/gtest.h>
#include <malloc.h>

#include "core/base/error_reason.h"
#include "core/platform/host.h"
#include "models/engine/onnxruntime/separate_allocations.h"

namespace tideline::ort {
namespace {

constexpr std::size_t kBlockBytes = std::size_t{4} << 20;

TEST(Arena, AlignsCountedAndUncountedBlocks) {
  Arena arena(std::make_shared<MemoryBudget>(kBlockBytes));
  for (std::size_t bytes = 1; bytes < 5000; bytes += 97) {
    for (void* const data : {arena.Alloc(&arena, bytes), arena.Reserve(&arena, bytes)}) {
      EXPECT_EQ(reinterpret_cast<std::uintptr_t>(data) % 64, 0U) << bytes;
      arena.Free(&arena, data);
    }
  }
  arena.trim();
  EXPECT_EQ(arena.budget()->taken(), 0U);
}

TEST(Arena, LeavesRoomOnAHostWhoseMemoryItsBudgetExceeds) {
#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__)
  GTEST_SKIP() << "a sanitizer's own memory is resident too";
#endif
  constexpr std::size_t kLarge = 16 * kBlockBytes;
  const Bytes host = resident_bytes() + (5 * kLarge);
  MemoryClaims claims(host);
  Arena arena(std::make_shared<MemoryBudget>(4 * host), claims);
  std::vector<void*> taken;
  const auto fill = [&] {
    while (true) taken.push_back(arena.Alloc(&arena, kLarge));
  };
  EXPECT_THROW(fill(), std::bad_alloc);
  EXPECT_GE(taken.size(), 2U);
  EXPECT_LT(taken.size() * kLarge, host);
  taken.push_back(arena.Alloc(&arena, kBlockBytes / 4));
  // A picture fits only once those blocks are idle, and they are then released.
  EXPECT_EQ(claims.claim(kLarge).error().reason, ErrorReason::kMemoryLimit);
  for (void* const data : taken) arena.Free(&arena, data);
  EXPECT_TRUE(claims.claim(kLarge));
  EXPECT_EQ(arena.budget()->taken(), 0U);
}

TEST(Arena, TheHeapDoesNotGrowWhenBlocksAlternateWithSmallAllocations) {
  // Afterwards, blocks of this size come from the heap.
  { const SeparateAllocations loading; }
  Arena arena(std::make_shared<MemoryBudget>(2 * kBlockBytes));
  const std::size_t before = ::mallinfo2().arena;
  std::vector<std::vector<std::byte>> results;
  for (int run = 0; run < 50; ++run) {
    void* const data = arena.Alloc(&arena, kBlockBytes);
    for (std::size_t bytes = 16; bytes <= 4096; bytes *= 2) results.emplace_back(bytes);
    arena.Free(&arena, data);
    arena.trim();
  }
  EXPECT_LE(::mallinfo2().arena, before + (3 * kBlockBytes));
}

}  // namespace
}  // namespace tideline::ort
