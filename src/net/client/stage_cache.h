// What a node is told of a cache of answers, wherever it stands.
#pragma once

#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "models/model/chain.h"
#include "net/wire/stream_messages.h"
#include "planning/plan/program.h"

namespace tideline {

// `answer`: the cut of `chain` whose tensors it keeps, beside those of `exits`. Its number is the caller's to give.
wire::StageCache stage_cache_of(const GatedCache& cache, const Chain& chain, const Cut& answer,
                                const std::vector<GatedExit>& exits);

// Whether the stage has a cache with a maximum age, or calls a stage that leads to one: its node needs wire::kCapExpiry.
bool needs_expiry(const wire::ProgramStage& stage);
// Whether the stream's own node needs it.
bool needs_expiry(const wire::StartStream& stream);

// Whether the stage has a shared cache, or calls a stage that leads to one: its node needs wire::kCapSharedCaches.
bool needs_sharing(const wire::ProgramStage& stage);
bool needs_sharing(const wire::StartStream& stream);

// Whether one of the caches needs wire::kCapResultTypes.
bool needs_result_types(const std::vector<wire::ProgramStage>& stages);
bool needs_result_types(const wire::StartStream& stream);
// The same for the named node, which lacks it: feature caches match identical features only, which is logged, and results of
// the newer types are compared as numbers.
std::vector<wire::ProgramStage> without_result_types(std::vector<wire::ProgramStage> stages, std::string_view node);
wire::StartStream without_result_types(wire::StartStream stream, std::string_view node);

bool has_shared(const std::vector<GatedCache>& caches);
// The same caches, each private.
std::vector<GatedCache> unshared(std::vector<GatedCache> caches);
// The same caches for the member with that id, of which the first eight bytes count.
std::vector<GatedCache> for_member(std::vector<GatedCache> caches, std::span<const std::uint8_t> id);

// The caches for nodes without wire::kCapExpiry: only identical features are a hit, so no repeated result can be stale.
std::vector<GatedCache> exact_only(std::vector<GatedCache> caches);

// The age of a result according to the cache that repeated it; nothing when none did, or when it did not report an age.
std::optional<Millis> repeated_age(const std::vector<wire::CacheWord>& words);

// picture_geometry() of the first input that is a JPEG or PNG file; 0 when there is none.
std::uint64_t geometry_among(const std::vector<TensorView>& inputs);

}  // namespace tideline
