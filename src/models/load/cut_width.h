// How many tensors may cross a cut where the user does not say. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "models/load/load.h"

namespace tideline {

std::uint32_t chosen_width_max(const Model& model, const ChainOptions& options);
// Wider than a single tensor when more than half of the work lies in one block, until none has more than a quarter. Leaves the
// width in `options`, and explains one above 1 in `note`.
Result<Chain> cut_by_work(const Model& model, ChainOptions& options, std::string& note);

// For cutting the network again. Its output steps are left out.
ChainOptions chain_options_of(const LoadedModel& loaded);
// The width that `plan` and `inspect` choose.
std::uint32_t default_cut_width(const LoadedModel& loaded);
// If some of these layers lie inside blocks: the least width at which each ends a block, if there is one.
std::optional<std::uint32_t> width_for_layers(const LoadedModel& loaded, std::vector<std::string> layers);

}  // namespace tideline
