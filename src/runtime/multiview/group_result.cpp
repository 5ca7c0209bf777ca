#include "runtime/multiview/group_result.h"

#include <any>
#include <span>
#include <utility>

namespace tideline {

Tensor no_image() {
  Buffer none(0);
  return {{"", DType::kUint8, {0}}, std::move(none)};
}

InferResponse group_response(const GroupModel& model, GroupResult result, Millis latency) {
  InferResponse response;
  const std::vector<float> row(result.probabilities.begin(), result.probabilities.end());
  const TensorSpec spec{"probabilities", DType::kFloat32, {1, static_cast<std::int64_t>(row.size())}};
  Buffer numbers = Buffer::copy_of(std::as_bytes(std::span(row)));
  response.outputs.push_back({spec, std::move(numbers)});
  response.stages = result.stages;
  response.latency = latency;
  if (result.exit + 1 < model.exits.size()) response.origin.exit = model.exits[result.exit].output;
  for (const GroupResult::Missing& one : result.missing) response.missing.push_back({one.node, one.why});
  response.details = std::move(result);
  return response;
}

const GroupResult& group_result(const InferResponse& response) { return std::any_cast<const GroupResult&>(response.details); }

}  // namespace tideline
