// Names of the classes of well-known data sets, for users who say that a model was trained on one. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tideline {

// `set`: coco (80 classes, or its 90 numbers), voc (20) or imagenet (1000). With one class more, the first one is "nothing".
// Empty where the set has no list of this length.
std::vector<std::string> known_labels(std::string_view set, std::int64_t classes);

}  // namespace tideline
