// Tiles that a gateway stores and merges (docs/internals/protocol.md#stored-results).
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "core/tensor/tensor.h"

namespace tideline::wire {

// A row of the list that a request brings in place of a KeptInput. The node merges these tiles into that input, and drops them.
struct StoredTile {
  static constexpr std::int64_t kUnused = -1;
  std::int64_t receipt = 0;
  std::int64_t row = kUnused;  // where it begins; kUnused: it is only dropped
  std::int64_t column = 0;

  static TensorSpec spec(std::string name, std::int64_t count) { return {std::move(name), DType::kInt64, {count, 3}}; }
};

inline Tensor tile_list(std::span<const StoredTile> tiles) {
  Buffer rows = Buffer::copy_of(std::as_bytes(tiles));
  return {StoredTile::spec("tiles", std::ssize(tiles)), std::move(rows)};
}

}  // namespace tideline::wire
