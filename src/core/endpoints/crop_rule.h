// CropRule: which boxes of a detector a second model gets: `then:` of a task, and `--then` (docs/guides/cameras.md). A
// value.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace tideline {

// Beyond this a crop shows the scene and not the object.
inline constexpr double kCropPadMax = 2;

struct CropRule {
  std::vector<std::string> classes = {};  // labels or numbers; empty: all
  double score = 0;                       // the least
  double pad = 0;                         // added on each side, as a fraction of the box's width and height
  std::uint32_t max_boxes = 0;            // of one frame, the highest scores first; 0: all
  bool operator==(const CropRule&) const = default;
};

}  // namespace tideline
