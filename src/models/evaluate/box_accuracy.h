// The accuracy of a detector against labelled boxes, as COCO measures it (docs/formats/job.md#boxes). Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::train {

// In fractions of the image.
struct ClassBox {
  std::int64_t class_id = 0;
  double x1 = 0, y1 = 0, x2 = 0, y2 = 0;
  double score = 1;
};

// A label file of YOLO: a line with class, centre x, centre y, width and height for each box. Errors name `file` and the line.
Result<std::vector<ClassBox>> parse_box_labels(std::string_view text, std::string_view file);

class BoxAccuracy {
 public:
  // Of one image.
  void add(const std::vector<ClassBox>& labelled, std::vector<ClassBox> found);

  struct OfClass {
    std::int64_t class_id = 0;
    std::size_t labelled = 0, found = 0;
    std::size_t matched = 0;  // at an IoU of 0.5
    double ap50 = 0;
    double ap = 0;  // the mean over IoUs from 0.5 to 0.95
  };
  std::vector<OfClass> classes() const;

 private:
  struct Match {
    double score = 0;
    unsigned at = 0;  // a bit for each IoU
  };
  struct Tally {
    std::size_t labelled = 0;
    std::vector<Match> found;
    double average_precision(unsigned threshold) const;
  };
  std::map<std::int64_t, Tally> tallies_;
};

}  // namespace tideline::train
