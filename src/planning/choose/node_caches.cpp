#include "planning/choose/node_caches.h"

#include <algorithm>
#include <string>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"

namespace tideline {

Result<std::vector<GatedCache>> gated_caches(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  std::vector<GatedCache> caches;
  for (const GateSection& gate : loaded.gates) {
    const auto* section = std::get_if<CacheGate>(&gate);
    if (section == nullptr || section->at.empty()) continue;
    // A number as `--cuts` has it, the block before the cut, or the tensor that crosses it.
    const auto is_there = [&](std::uint32_t cut) {
      const std::vector<TensorSpec>& tensors = chain.cuts[cut].tensors;
      return section->at == std::to_string(cut) || section->at == chain.blocks[cut - 1].name ||
             (tensors.size() == 1 && section->at == tensors[0].name);
    };
    std::uint32_t cut = 1;
    while (cut < chain.block_count() && !is_there(cut)) ++cut;
    if (cut >= chain.block_count()) {
      std::vector<std::string_view> names;
      for (std::uint32_t i = 0; i + 1 < chain.block_count(); ++i) names.emplace_back(chain.blocks[i].name);
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("gate `{}`: no such cut; a cache can be placed after: {}", printable(name_of(gate)),
                               printable(fmt::format("{}", fmt::join(names, ", ")), 1000))};
    }
    caches.push_back({.after = cut,
                      .distance = section->distance,
                      .size = section->size,
                      .check = section->check,
                      .eviction = section->eviction,
                      .max_age_ms = section->max_age_ms});
  }
  return caches;
}

}  // namespace tideline
