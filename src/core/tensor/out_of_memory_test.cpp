// Goal: functions that make tensors free their memory once, wherever memory ends on the way. Method: each allocation of a call
// fails in turn, and every block says whether it is freed a second time. A program of its own, because it replaces the allocator.
#include <cstdlib>
#include <functional>
#include <new>

#include <gtest/gtest.h>

#include "core/codec/codec.h"
#include "models/data/data_set.h"
#include "models/output/output_steps.h"

namespace {

// In front of every block; as large as the largest alignment that is asked for.
struct alignas(64) Head {
  std::size_t state = 0;
};
constexpr std::size_t kLive = 0x11fe11fe;
constexpr std::size_t kFreed = 0xdeaddead;

long fails_after = -1;  // allocations; below 0: never
long freed_twice = 0;

void* allocate(std::size_t size) {
  if (fails_after == 0) throw std::bad_alloc();
  if (fails_after > 0) --fails_after;
  void* const memory =
      std::aligned_alloc(alignof(Head), (sizeof(Head) + size + alignof(Head) - 1) / alignof(Head) * alignof(Head));
  if (memory == nullptr) throw std::bad_alloc();
  return new (memory) Head{kLive} + 1;
}

// What is freed stays with its mark, so that a second time is seen: the program is short.
[[gnu::noinline]] void release(void* block) noexcept {
  if (block == nullptr) return;
  Head* const head = static_cast<Head*>(block) - 1;
  if (head->state != kLive) ++freed_twice;
  head->state = kFreed;
}

}  // namespace

void* operator new(std::size_t size) { return allocate(size); }
void* operator new(std::size_t size, std::align_val_t) { return allocate(size); }
void operator delete(void* block) noexcept { release(block); }
void operator delete(void* block, std::size_t) noexcept { release(block); }
void operator delete(void* block, std::align_val_t) noexcept { release(block); }
void operator delete(void* block, std::size_t, std::align_val_t) noexcept { release(block); }

namespace tideline {
namespace {

// Calls it with one allocation more each time, until it needs no more.
void fail_everywhere(const std::function<bool()>& call) {
  long failed = 0;
  for (bool is_done = false; !is_done; ++failed) {
    ASSERT_LT(failed, 10'000);
    fails_after = failed;
    try {
      is_done = call();
    } catch (const std::bad_alloc&) {
    }
    fails_after = -1;
    ASSERT_EQ(freed_twice, 0) << "after " << failed << " allocations";
  }
  EXPECT_GT(failed, 2) << "nothing failed, so nothing was tried";
}

Tensor ramp(std::vector<std::int64_t> shape) {
  std::size_t count = 1;
  for (const std::int64_t dim : shape) count *= static_cast<std::size_t>(dim);
  Buffer data(count * sizeof(float));
  for (std::size_t i = 0; i < count; ++i) reinterpret_cast<float*>(data.data())[i] = 0.01F * static_cast<float>(i);
  return {{"a name that is too long to lie in the string itself", DType::kFloat32, std::move(shape)}, std::move(data)};
}

TEST(OutOfMemory, OutputStepsFreeOnce) {
  const Tensor rows = ramp({1, 4, 7});
  for (const char* step :
       {R"(["sigmoid"])", R"(["softmax"])", R"([{"topk": {"k": 2}}])", R"([{"boxes": {"format": "rows", "score": 0}}])"}) {
    const auto steps = parse_output_steps(step);
    ASSERT_TRUE(steps) << steps.error().message;
    const TensorView read = view(rows);
    fail_everywhere([&] {
      const auto made = run_output_step(steps->front(), {&read, 1});
      return made.has_value() || made.error().code != ErrorCode::kOverloaded;
    });
  }
}

TEST(OutOfMemory, DecodingFreesOnce) {
  const Tensor tensor = ramp({2, 3, 4});
  const auto encoded = encode(*find_codec("fp16"), view(tensor));
  ASSERT_TRUE(encoded) << encoded.error().message;
  fail_everywhere(
      [&] { return decode(encoded->span(), "a name that is too long to lie in the string itself", Bytes{1} << 20).has_value(); });
}

TEST(OutOfMemory, ABatchFreesOnce) {
  train::DataSet data{.samples = ramp({5, 2, 3}), .labels = {0, 1, 2, 0, 1}};
  const std::uint32_t rows[] = {4, 0, 2};
  fail_everywhere([&] { return train::make_batch(data, rows, {.shape = {2, 3}}).has_value(); });
}

}  // namespace
}  // namespace tideline
