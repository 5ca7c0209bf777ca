// The roles that an output can have in an export signature (signatures.h). Pure; thread-safe.
#pragma once

#include <cstdint>

#include "models/autoconfig/trial_outputs.h"

namespace tideline {

// n is the number of boxes. The shapes may have a batch of 1 in front.
enum class OutputRole : std::uint8_t {
  // These can be the first output of a signature.
  kCoordinates,  // [n, 4]
  kRowsOf5,      // [n, 5]
  kRowsOf6,      // [n, 6]
  kRowsOf7,      // [n, 7]
  kCaffeRows,    // [1, 1, n, 7]
  kRows,         // [n, 5 or more]
  kColumns,      // [5 or more, n]
  kGrid,         // [1, channels, h, w] or [1, anchors, h, w, values]: a raw head, mask prototypes or a segmentation
  // These are judged beside the first output.
  kScores,           // [n] or [n, 1]
  kClassIds,         // the same, of whole numbers
  kClassScores,      // [1, n, classes]
  kCount,            // one or two whole numbers: the number of boxes, or the size of the image
  kMasks,            // a mask or key points for each box
  kPerBox,           // any values for each box
  kAuxiliaryHead,    // the shape of the first output
  kImageValues,      // [k]: values of the whole image, such as the class of its scene
  kFeatures,         // hidden states or an embedding, by its name
  kDetrState,        // any output beside `logits` and `pred_boxes`, the results of transformers
  kTensorflowExtra,  // another output of the Object Detection API, by its name
};

// `first`: the output with the signature's first role; `output` itself while that role is being filled.
bool has_role(const Numbers& output, OutputRole role, const Numbers& first, const TrialOutputs& trial);

}  // namespace tideline
