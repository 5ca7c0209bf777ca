#include "net/client/stage_cache.h"

#include <algorithm>

#include "core/base/limits.h"
#include "models/gates/picture_look.h"

namespace tideline {

wire::StageCache stage_cache_of(const GatedCache& cache, const Chain& chain, const Cut& answer,
                                const std::vector<GatedExit>& exits) {
  wire::StageCache told{.size = cache.size};
  const auto bytes_of = [](const Cut& cut) { return cut.bytes + cut.tensors.size() * wire::StageCache::kTensorBytes; };
  told.answer_bytes = bytes_of(answer);
  for (const GatedExit& exit : exits) told.answer_bytes = std::max(told.answer_bytes, bytes_of(exit.chain->cuts.back()));
  told.answer_bytes = std::min(told.answer_bytes, limits::kFramePayloadBytesMax);
  told.distance = static_cast<std::uint16_t>(cache.distance);
  told.check = cache.check;
  told.eviction = static_cast<std::uint8_t>(cache.eviction);
  const SameRule same = &answer == &chain.cuts.back() ? cache.same : SameRule();
  told.same_by = static_cast<std::uint8_t>(same.by);
  told.classes = std::max(1U, same.classes);
  told.max_age_ms = cache.max_age_ms;
  return told;
}

bool has_shared(const std::vector<GatedCache>& caches) {
  return std::ranges::any_of(caches, [](const GatedCache& cache) { return !cache.shared.empty(); });
}

std::vector<GatedCache> for_member(std::vector<GatedCache> caches, std::span<const std::uint8_t> id) {
  for (GatedCache& cache : caches)
    for (const std::uint8_t byte : id.first(sizeof(cache.member))) cache.member = cache.member << 8U | byte;
  return caches;
}

std::optional<Millis> repeated_age(const std::vector<wire::CacheWord>& words) {
  for (const wire::CacheWord& word : words)
    if (word.age_ms) return Millis(*word.age_ms);
  return std::nullopt;
}

std::uint64_t geometry_among(const std::vector<TensorView>& inputs) {
  for (const TensorView& input : inputs)
    if (input.spec->dtype == DType::kUint8 && input.spec->shape.size() == 1)
      if (const std::uint64_t geometry = picture_geometry(input.bytes); geometry != 0) return geometry;
  return 0;
}

}  // namespace tideline
