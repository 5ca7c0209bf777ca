// What a node is told of a cache of answers, wherever it stands.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "models/model/chain.h"
#include "net/wire/messages.h"
#include "planning/plan/program.h"

namespace tideline {

// `answer`: the cut of `chain` whose tensors it keeps, beside those of `exits`. Its number is the caller's to give.
wire::StageCache stage_cache_of(const GatedCache& cache, const Chain& chain, const Cut& answer,
                                const std::vector<GatedExit>& exits);

bool has_shared(const std::vector<GatedCache>& caches);
// The same caches for the member with that id, of which the first eight bytes count.
std::vector<GatedCache> for_member(std::vector<GatedCache> caches, std::span<const std::uint8_t> id);

// The age of a result according to the cache that repeated it; nothing when none did, or when it did not report an age.
std::optional<Millis> repeated_age(const std::vector<wire::CacheWord>& words);

// picture_geometry() of the first input that is a JPEG or PNG file; 0 when there is none.
std::uint64_t geometry_among(const std::vector<TensorView>& inputs);

}  // namespace tideline
