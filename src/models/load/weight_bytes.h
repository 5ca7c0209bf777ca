// The size of a model's weights, which is about what a node must receive to run all of it.
#pragma once

#include "models/load/load.h"

namespace tideline {

inline Bytes weight_bytes_of(const LoadedModel& loaded) {
  Bytes sum = 0;
  for (const auto& tensor : loaded.model.graph().tensors) sum += tensor.weight_bytes;
  return sum;
}

}  // namespace tideline
