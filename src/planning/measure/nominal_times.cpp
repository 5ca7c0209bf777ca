#include "planning/measure/nominal_times.h"

#include "core/base/frozen_costs.h"
#include "planning/measure/calibrate.h"
#include "planning/profile/kernel_features.h"

namespace tideline {

Millis nominal_time(const Chain& chain, std::uint32_t first, std::uint32_t last) {
  Millis time = kNominalRunOverhead;
  for (std::uint32_t k = first; k <= last; ++k) {
    const Block& block = chain.blocks[k];
    const Bytes bytes = chain.cuts[k].bytes + chain.cuts[k + 1].bytes + block.parameter_bytes;
    time += block.step ? nominal_coding_time(bytes)
                       : nominal_compute_time(static_cast<double>(block.flops), static_cast<double>(bytes));
  }
  return time;
}

Millis nominal_time(const KernelTime& kernel) {
  const KernelFeatures features = features_of(sample_kernel(kernel)).value_or(KernelFeatures());
  return nominal_compute_time(features.flops, features.bytes);
}

}  // namespace tideline
