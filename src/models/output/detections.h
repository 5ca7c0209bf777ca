// The format `detections`: boxes that the network has finished. Internal to output/; models/output/boxes.h has the contract.
#pragma once

#include <span>
#include <vector>

#include "models/output/boxes.h"
#include "models/output/candidates.h"
#include "models/output/floats.h"

namespace tideline {

Result<HeadShape> detections_shape(const OutputStep& step, std::span<const TensorSpec> in);

// `in` as detections_shape() accepted them, of one picture.
Status read_detections(const OutputStep& step, std::span<const TensorSpec> in, const std::vector<Floats>& heads,
                       Candidates& best);

}  // namespace tideline
