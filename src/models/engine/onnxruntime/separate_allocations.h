// While one of these lives, glibc maps each large allocation of the process separately, and so returns it to the system when it
// is freed. The engine copies and frees weights as it optimises a graph, and on the heap their holes would double the peak.
// Thread-safe.
#pragma once

namespace tideline::ort {

class SeparateAllocations {
 public:
  SeparateAllocations();
  ~SeparateAllocations();
  SeparateAllocations(const SeparateAllocations&) = delete;
  SeparateAllocations& operator=(const SeparateAllocations&) = delete;
};

}  // namespace tideline::ort
