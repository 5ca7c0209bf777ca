// Names of the classes of well-known data sets, for models that were trained on them and do not say so. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tideline {

struct KnownLabels {
  std::string_view set;  // "COCO"; empty: no known data set has so many classes
  std::vector<std::string> labels;
};
// Of a detector: the 80 classes of COCO, its 90 numbers (91 with one for nothing), the 20 of Pascal VOC.
KnownLabels detector_labels(std::int64_t classes);
// Of a classifier: the 1000 of ImageNet, or 1001 with one for nothing in front.
KnownLabels classifier_labels(std::int64_t classes);

}  // namespace tideline
