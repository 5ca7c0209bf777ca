// Where a classifier's scores are: before the Softmax, Sigmoid or ArgMax that makes an answer of them, whatever stands behind it.
// A loss is taken of these, because the logarithm of a rounded probability may be that of zero. Pure; thread-safe.
#pragma once

#include "models/model/graph.h"

namespace tideline {

struct Logits {
  TensorId tensor{};         // the output itself where nothing makes an answer of scores
  OpId made_answer = kNoOp;  // that read it: Softmax, LogSoftmax, Sigmoid, ArgMax, TopK or QuantizeLinear
  bool is_sigmoid = false;   // each class has a probability of its own
};
// Goes back from `output` through ops that move numbers and leave their values as they are (Identity, Reshape, Flatten, Squeeze,
// Unsqueeze, Transpose, Cast, Dropout, QuantizeLinear, DequantizeLinear).
Logits find_logits(const Graph& graph, TensorId output);

}  // namespace tideline
