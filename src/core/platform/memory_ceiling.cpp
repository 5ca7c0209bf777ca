#include "core/platform/memory_ceiling.h"

#include <atomic>
#include <span>
#include <string>

#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/platform/heap.h"
#include "core/platform/resident.h"

namespace tideline {
namespace {

// For small allocations, and for growth between two looks of a watcher.
constexpr Bytes kMarginBytes = 6'000'000;
constexpr Bytes kCheckedBytesMin = 64 << 10;
// About twice what one thread faults in.
constexpr Bytes kGrowthBytesPerMs = 4'000'000;
constexpr Bytes kSleepMsMax = 100;

std::atomic<Bytes> ceiling_bytes{0};
std::atomic<Bytes> code_bytes{0};

// Most resident code ran only at the start or while a model loaded. Needed pages are reloaded from the page cache.
int release_code(dl_phdr_info* library, std::size_t /*size*/, void* /*data*/) {
  for (const auto& part : std::span(library->dlpi_phdr, library->dlpi_phnum)) {
    if (part.p_type != PT_LOAD || (part.p_flags & PF_W) != 0) continue;
    const Bytes page = page_bytes(), address = library->dlpi_addr + part.p_vaddr;
    const Bytes begin = (address + page - 1) / page * page, end = (address + part.p_filesz) / page * page;
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the loader gives addresses as numbers.
    if (begin < end) ::madvise(reinterpret_cast<void*>(begin), end - begin, MADV_DONTNEED);
  }
  return 0;
}

Bytes headroom_now(pid_t child) {
  const Resident own = resident_of(), other = child > 0 ? resident_of(std::to_string(child)) : Resident();
  const Bytes shared = std::min({own.of_files, other.of_files, code_bytes.load()});
  const Bytes ceiling = ceiling_bytes;
  return ceiling - std::min(ceiling, own.all + other.all - shared + kMarginBytes);
}

}  // namespace

void set_memory_ceiling(Bytes bytes) {
  code_bytes = resident_of().of_files;
  ceiling_bytes = bytes;
}

Bytes memory_ceiling() { return ceiling_bytes; }

Bytes memory_headroom(Bytes wanted, pid_t child) {
  if (ceiling_bytes == 0) return ~Bytes{0};
  if (const Bytes headroom = headroom_now(child); headroom > wanted) return headroom;
  trim_heap();
  if (const Bytes headroom = headroom_now(child); headroom > wanted) return headroom;
  ::dl_iterate_phdr(release_code, nullptr);
  return headroom_now(child);
}

bool fits_memory_ceiling(Bytes bytes) { return bytes < kCheckedBytesMin || memory_headroom(bytes) > bytes; }

std::chrono::milliseconds time_to_fill(Bytes headroom) {
  return std::chrono::milliseconds(std::clamp<Bytes>(headroom / kGrowthBytesPerMs, 1, kSleepMsMax));
}

}  // namespace tideline
