#include "models/engine/onnxruntime/separate_allocations.h"

#include <mutex>

#include <malloc.h>

namespace tideline::ort {
namespace {

constexpr int kMapWhileLoadingBytes = 512 << 10;
// Setting a threshold ends glibc's own adjustment for good. This is the highest value that it reaches, at which the buffers of
// requests are reused without page faults.
constexpr int kMapOtherwiseBytes = 32 << 20;

void count_loads(int change) {
  static std::mutex mutex;
  static int loads = 0;
  const std::lock_guard lock(mutex);
  loads += change;
  const int threshold = loads > 0 ? kMapWhileLoadingBytes : kMapOtherwiseBytes;
  ::mallopt(M_MMAP_THRESHOLD, threshold);
  ::mallopt(M_TRIM_THRESHOLD, 2 * threshold);
}

}  // namespace

SeparateAllocations::SeparateAllocations() { count_loads(1); }
SeparateAllocations::~SeparateAllocations() { count_loads(-1); }

}  // namespace tideline::ort
