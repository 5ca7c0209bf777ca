// GroupParts: a model for several devices that see the same moment, taken apart into what runs where (DDNN;
// docs/guides/parallel.md).
//
// The file is one ONNX model. Its tensors say by their names where it is cut: `device1.picture`, `device1.scores` and
// `device1.features` of each device, numbered from 1 on, and `present`, which has a one for each device that is there. Features
// are made by Sign, so that each travels as one bit, or as two where it can be 0.
//
//   TIDELINE_TRY(const GroupParts parts, take_apart(loaded.model, *loaded.engine));
//   parts.devices[0].onnx;                 // picture -> scores, and its features in bits
//   parts.local;                           // the scores of all, present -> the first exit
//   parts.behind;                          // the bits of all, present -> the later exits and the answer
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/engine/engine.h"
#include "models/model/model.h"

namespace tideline {

struct GroupDevice {
  std::string onnx;
  TensorSpec picture;
  TensorSpec scores;
  TensorSpec bits;         // uint8 [1, bytes]: eight features each, the first in the lowest bit, 1 for +1
  bool has_zeros = false;  // then a second bit for each feature follows all first bits: 0 for a feature that is 0
};

struct GroupParts {
  std::vector<GroupDevice> devices;
  TensorSpec present;  // float32
  std::string local;   // reads device1.scores, .. and present
  std::string behind;  // reads kGroupBits, the bits of all devices behind one another, and present
  // All at once: present and device1.picture, .. to all exits; and of the file's own input and present also each device's scores,
  // which come first. What the parts are held against.
  std::string whole;
  std::string masked;
  // For a first exit without a gate. `tied` is `local` with every class twice, so the margin between its two best classes is
  // always 0; `untied` turns that into the output of `local`.
  std::string tied;
  std::string untied;
  std::string local_output;
  std::vector<std::string> outputs_behind;  // the exits, then the answer
};
inline constexpr const char* kGroupBits = "bits";

// REQUIRES: the shapes of the model are known (probe_shapes()). kInvalidArgument, saying what is missing, for a model that is not
// made for a group.
Result<GroupParts> take_apart(const Model& model, Engine& engine);

}  // namespace tideline
