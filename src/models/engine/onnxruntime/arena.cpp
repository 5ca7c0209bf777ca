#include "models/engine/onnxruntime/arena.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <memory>
#include <new>

#include "core/platform/memory_ceiling.h"

namespace tideline::ort {

// In front of every piece of memory that the engine gets; as large as the alignment that its kernels like.
struct alignas(64) Arena::Block {
  Block* next = nullptr;  // of the idle ones
  std::size_t size_class = 0;
  void* allocation = nullptr;  // contains this block
  std::byte* data() { return reinterpret_cast<std::byte*>(this + 1); }
  static Block* of(void* data) { return static_cast<Block*>(data) - 1; }

  // `size` includes the header. Returns null without memory. The block is aligned here, because glibc's aligned allocation looks
  // for a hole larger than the request: it does not reuse the one left by a block of the same size, and the heap keeps growing.
  static Block* create(std::size_t size, std::size_t size_class) {
    std::size_t room = size + alignof(Block);
    void* const allocation = ::operator new(room, std::nothrow);
    if (allocation == nullptr) return nullptr;
    void* start = allocation;
    return new (std::align(alignof(Block), size, start, room)) Block{.size_class = size_class, .allocation = allocation};
  }
  void destroy() const { ::operator delete(allocation); }
};

namespace {

constexpr std::size_t kSmallestPower = 9;
constexpr std::size_t kSmallest = std::size_t{1} << kSmallestPower;
constexpr std::size_t kUncounted = ~std::size_t{0};
// Smaller blocks are not worth a look at the process's memory.
constexpr std::size_t kHostCheckedMin = 1 << 20;

// Of up to `bytes`: 512, then eight sizes for each power of two.
constexpr std::size_t class_of(std::size_t bytes) {
  if (bytes <= kSmallest) return 0;
  const auto power = static_cast<std::size_t>(std::bit_width(bytes - 1)) - 1;
  return 1 + 8 * (power - kSmallestPower) + (((bytes - 1) >> (power - 3)) & 7);
}
constexpr std::size_t size_of(std::size_t size_class) {
  if (size_class == 0) return kSmallest;
  const std::size_t power = kSmallestPower + (size_class - 1) / 8;
  return (9 + (size_class - 1) % 8) << (power - 3);
}
static_assert(size_of(class_of(512)) == 512 && size_of(class_of(513)) == 576 && size_of(class_of(1024)) == 1024);
static_assert(size_of(class_of(602112)) >= 602112 && size_of(class_of(602112)) <= 602112 * 9 / 8);

}  // namespace

Arena::Arena(std::shared_ptr<MemoryBudget> budget, MemoryClaims& claims)
    : OrtAllocator{},
      about_(Ort::MemoryInfo::CreateCpu(OrtDeviceAllocator, OrtMemTypeDefault)),
      budget_(std::move(budget)),
      claims_(claims) {
  version = ORT_API_VERSION;
  Alloc = [](OrtAllocator* self, std::size_t bytes) { return static_cast<Arena*>(self)->take(bytes); };
  Free = [](OrtAllocator* self, void* bytes) { static_cast<Arena*>(self)->give_back(bytes); };
  Info = [](const OrtAllocator* self) -> const OrtMemoryInfo* { return static_cast<const Arena*>(self)->about_; };
  Reserve = [](OrtAllocator* self, std::size_t bytes) { return static_cast<Arena*>(self)->take_uncounted(bytes); };
  keepers_ = {budget_->add_keeper([this] { trim(); }), claims_.add_keeper([this] { trim(); })};
}

Arena::~Arena() {
  keepers_ = {};
  trim();
}

void Arena::check_ceiling(std::size_t bytes) {
  if (fits_memory_ceiling(bytes)) return;
  trim();
  if (!fits_memory_ceiling(bytes)) throw std::bad_alloc();
}

Arena::Block* Arena::create_counted(std::size_t size, std::size_t size_class) {
  // A ceiling is the user's own limit, and has been checked.
  const bool is_checked = size >= kHostCheckedMin && memory_ceiling() == 0;
  const Result<MemoryClaim> claim = is_checked ? claims_.claim(size) : MemoryClaim();
  if (!claim) return nullptr;
  Block* const block = Block::create(size, size_class);
  // Both checks count only pages that have been written.
  if (block != nullptr && (is_checked || memory_ceiling() > 0)) std::memset(block->data(), 0, size_of(size_class));
  return block;
}

void* Arena::take(std::size_t bytes) {
  if (bytes == 0) return nullptr;
  const std::size_t size_class = class_of(bytes);
  if (size_class >= kClasses) throw std::bad_alloc();
  const std::size_t size = sizeof(Block) + size_of(size_class);
  {
    const std::lock_guard lock(mutex_);
    if (Block* const block = idle_[size_class]) {
      idle_[size_class] = block->next;
      idle_bytes_ -= size;
      used_bytes_ += size;
      return block->data();
    }
  }
  check_ceiling(size);
  if (!budget_->take(size)) throw std::bad_alloc();
  Block* const block = create_counted(size, size_class);
  if (block == nullptr) {
    budget_->give_back(size);
    throw std::bad_alloc();
  }
  const std::lock_guard lock(mutex_);
  used_bytes_ += size;
  used_most_ = std::max(used_most_, used_bytes_);
  return block->data();
}

void* Arena::take_uncounted(std::size_t bytes) {
  if (bytes == 0) return nullptr;
  if (bytes > SIZE_MAX - sizeof(Block) - alignof(Block)) throw std::bad_alloc();
  // Packing a matrix also makes its mapped original resident.
  check_ceiling(2 * std::min(bytes, SIZE_MAX / 2));
  Block* const block = Block::create(sizeof(Block) + bytes, kUncounted);
  if (block == nullptr) throw std::bad_alloc();
  return block->data();
}

void Arena::give_back(void* bytes) {
  if (bytes == nullptr) return;
  Block* const block = Block::of(bytes);
  if (block->size_class != kUncounted) {
    const std::size_t size = sizeof(Block) + size_of(block->size_class);
    const std::lock_guard lock(mutex_);
    used_bytes_ -= size;
    if (idle_bytes_ + size <= used_most_) {
      block->next = idle_[block->size_class];
      idle_[block->size_class] = block;
      idle_bytes_ += size;
      return;
    }
    budget_->give_back(size);
  }
  block->destroy();
}

void Arena::trim() {
  const std::lock_guard lock(mutex_);
  for (Block*& first : idle_)
    while (Block* const block = first) {
      first = block->next;
      block->destroy();
    }
  budget_->give_back(idle_bytes_);
  idle_bytes_ = 0;
  used_most_ = used_bytes_;
}

}  // namespace tideline::ort
