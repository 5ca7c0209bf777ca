#include "node/daemon/merge_tiles.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "models/tiles/tiles.h"
#include "net/wire/stored_tiles.h"

namespace tideline {
namespace {

// A frame's tiles, and each of them repeated by several workers.
constexpr std::size_t kListedTilesMax = 16 * limits::kAnswersKeptPerSession;

Error cannot_merge(std::string_view why) { return {ErrorCode::kInvalidArgument, std::string(why)}; }

bool is_raw_feature_map(const TensorSet& tile) {
  if (tile.size() != 1 || tile.about[0].encoding != wire::Encoding::kRaw || tile.bytes[0].empty()) return false;
  const TensorSpec& spec = tile.about[0].spec;
  return spec.dtype == DType::kFloat32 && spec.shape.size() == 4 && spec.shape[0] == 1;
}

}  // namespace

Result<Tensor> merge_tiles(const TensorView& list, KeptAnswers& stored, const std::string& owner) {
  const std::size_t count = list.bytes.size() / sizeof(wire::StoredTile);
  if (count > kListedTilesMax || *list.spec != wire::StoredTile::spec(list.spec->name, static_cast<std::int64_t>(count)))
    return cannot_merge(fmt::format("a list of tiles has at most {} rows of three numbers", kListedTilesMax));
  TiledPart part;
  std::vector<std::shared_ptr<const TensorSet>> results;
  for (std::size_t i = 0; i < count; ++i) {
    wire::StoredTile tile;
    std::memcpy(&tile, &list.bytes[i * sizeof(tile)], sizeof(tile));
    auto result = stored.take_part(owner, static_cast<std::uint64_t>(tile.receipt));
    if (tile.row == wire::StoredTile::kUnused) continue;
    part.tiles.push_back({tile.row, tile.column});
    results.push_back(std::move(result));
  }
  if (results.empty() || std::ranges::count(results, nullptr) > 0)
    return Error{ErrorCode::kInvalidArgument, "a tile to merge is no longer stored", ErrorReason::kLostTiles};
  for (const auto& result : results)
    if (!is_raw_feature_map(*result) || result->about[0].spec.shape != results.front()->about[0].spec.shape)
      return cannot_merge("the tiles to merge must be feature maps of one size");
  part.output = {list.spec->name, DType::kFloat32, results.front()->about[0].spec.shape};
  std::vector<std::int64_t>& shape = part.output.shape;
  part.height = shape[2];
  part.width = shape[3];
  for (const Tile& tile : part.tiles) {
    if (std::min(tile.row, tile.column) < 0 || std::max(tile.row, tile.column) > limits::kImageSideMax)
      return cannot_merge("a tile to merge lies outside any image");
    shape[2] = std::max(shape[2], tile.row + part.height);
    shape[3] = std::max(shape[3], tile.column + part.width);
  }
  TIDELINE_TRY(const Bytes bytes, byte_size(DType::kFloat32, shape));
  if (bytes > results.size() * results.front()->total_bytes()) return cannot_merge("the tiles to merge leave gaps");
  Buffer whole(bytes);
  std::memset(whole.data(), 0, whole.size());
  for (std::size_t i = 0; i < results.size(); ++i) place_tile(part, part.tiles[i], results[i]->bytes[0], whole.span());
  return Tensor{std::move(part.output), std::move(whole)};
}

}  // namespace tideline
