// The prior boxes of an SSD, in the order of its network. models/output/boxes.h has the formula. Internal to output/.
#pragma once

#include <vector>

#include "models/output/output_section.h"

namespace tideline {

struct Prior {
  double cx = 0, cy = 0, width = 0, height = 0;  // in pixels of the model's input
};

// Map by map, row by row, cell by cell. At most limits::kBoxPriorsMax, as read.
std::vector<Prior> priors_of(const OutputStep& step);

}  // namespace tideline
