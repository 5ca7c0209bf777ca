#include "models/model/logits.h"

#include <algorithm>
#include <array>
#include <string_view>

namespace tideline {
namespace {

constexpr std::array<std::string_view, 10> kMoves{"Identity",  "Reshape", "Flatten",  "Squeeze", "Unsqueeze",
                                                  "Transpose", "Cast",    "CastLike", "Dropout", "DequantizeLinear"};
// The class of the largest score, and scores in steps: what they read says more, and is judged in its turn.
constexpr std::array<std::string_view, 3> kChoices{"ArgMax", "TopK", "QuantizeLinear"};
constexpr std::array<std::string_view, 3> kProbabilities{"Softmax", "LogSoftmax", "Sigmoid"};

template <std::size_t kCount>
bool is_one_of(const std::array<std::string_view, kCount>& types, std::string_view type) {
  return std::find(types.begin(), types.end(), type) != types.end();
}

}  // namespace

Logits find_logits(const Graph& graph, TensorId output) {
  Logits found{.tensor = output};
  for (TensorId at = output; graph.tensor(at).producer != kNoOp;) {
    const OpId producer = graph.tensor(at).producer;
    const Op& op = graph.op(producer);
    if ((!op.domain.empty() && op.domain != "ai.onnx") || op.inputs.empty()) break;
    const bool ends = is_one_of(kProbabilities, op.type);
    if (!ends && !is_one_of(kMoves, op.type) && !is_one_of(kChoices, op.type)) break;
    at = op.inputs.front();
    if (graph.tensor(at).is_constant) break;
    if (ends || is_one_of(kChoices, op.type)) found = {.tensor = at, .made_answer = producer, .is_sigmoid = op.type == "Sigmoid"};
    if (ends) break;
  }
  return found;
}

}  // namespace tideline
