// Merges the tiles that workers have stored on this node, their gateway, into one feature map. Safe for any list.
#pragma once

#include <string>

#include "node/daemon/answers.h"

namespace tideline {

// `list`: of wire::StoredTile. All its tiles are removed from `stored`, also after an error. The result is no larger than they
// are together; kInvalidArgument otherwise, with the reason kLostTiles if one is missing.
Result<Tensor> merge_tiles(const TensorView& list, KeptAnswers& stored, const std::string& owner);

}  // namespace tideline
