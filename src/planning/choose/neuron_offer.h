// The prediction of fully connected layers that are divided by neurons (docs/internals/tiles.md). Internal to choose/:
// offer_tiles() returns these offers for constraints with `neurons`.
#pragma once

#include <optional>

#include "planning/choose/tile_offer.h"

namespace tideline {

// From the profiles alone, as if all layers were dense; a sparse one needs no more traffic and no more memory on a worker.
// REQUIRES: constraints.neurons.
std::optional<TileOffer> offer_neurons(const CostInput& cost, const TileConstraints& constraints);
// With the partitions that the executor will make, so that the bytes are exact. The error says why there is no offer.
// REQUIRES: also that add_reach() has completed the source's profile.
Result<TileOffer> offer_neurons(const CostInput& cost, const TileConstraints& constraints, const LoadedModel& loaded);

}  // namespace tideline
