#include "models/load/exit_gates.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/logits.h"

namespace tideline {

Result<LoadedGate> load_gate(const Graph& graph, const ExitGate& gate, Chain chain) {
  const auto output = std::find_if(graph.outputs.begin(), graph.outputs.end(),
                                   [&](TensorId id) { return graph.tensor(id).spec.name == gate.output; });
  const auto refused = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("the gate of the exit '{}': {}", printable(gate.output), why)};
  };
  const TensorSpec& scores = chain.cuts[chain.output_cut()].tensors.at(0);
  if (scores.dtype != DType::kFloat32 && scores.dtype != DType::kFloat16)
    return refused(fmt::format("it needs class scores, but the exit produces {}", describe(scores)));
  const Logits logits = find_logits(graph, *output);
  LoadedGate loaded{.chain = std::move(chain), .rule = gate.rule};
  if (logits.made_answer == kNoOp) return loaded;
  const std::string& type = graph.op(logits.made_answer).type;
  loaded.is_probability = type == "Softmax" || logits.is_sigmoid;
  if (logits.is_sigmoid && gate.rule.measure == ExitMeasure::kEntropy)
    return refused("its classes have independent probabilities, so entropy does not apply: use margin or probability");
  if (!loaded.is_probability && type != "LogSoftmax")
    return refused(fmt::format("it needs class scores, but the exit ends with {}", printable(type)));
  return loaded;
}

}  // namespace tideline
