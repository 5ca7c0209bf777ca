// Blocks and cuts as options name them: by a layer, by its output tensor, or by a number. A block has the name of its last
// layer. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "models/load/load.h"

namespace tideline {

// Nothing: the word is a name.
std::optional<std::uint32_t> block_number(const std::string& word);
bool has_block_number(const std::vector<std::string>& words);

// The layer of that name, or else the one that computes the tensor of that name.
std::optional<OpId> find_layer(const Graph& graph, const std::string& word);

// The block that ends with that layer, or with the quantisation of its output. A number is returned unchecked. kInvalidArgument
// suggests the nearest names.
Result<std::uint32_t> find_block(const Graph& graph, const Chain& chain, const std::string& word);
// The number of blocks before a cut. A name cuts after that layer, and a number before that block.
Result<std::uint32_t> blocks_before_cut(const Graph& graph, const Chain& chain, const std::string& word);

// Says which layers the numbers among `cuts` select, if `plan` numbers the blocks differently by default; otherwise empty.
std::string numbered_cuts_note(const LoadedModel& loaded, const std::vector<std::string>& cuts);

}  // namespace tideline
