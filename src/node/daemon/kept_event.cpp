#include "node/daemon/kept_event.h"

#include <utility>

#include "models/output/output_steps.h"
#include "runtime/events/decode_result.h"
#include "runtime/sinks/event.h"

namespace tideline {
namespace {

// The node has only a segment of the model, but the last output steps give their tensors these names (output_name()).
ModelSignature signature_by_names(const TensorSet& answer) {
  ModelSignature signature;
  const auto is = [&](std::string_view name, std::int64_t width) {
    if (answer.size() != 1) return false;
    const TensorSpec& spec = answer.about[0].spec;
    return spec.name.starts_with(name) && spec.dtype == DType::kFloat32 && spec.shape.size() == 2 && spec.shape[1] == width;
  };
  if (is("boxes", 6)) signature.steps.emplace_back().kind = OutputKind::kNms;
  if (is("text_boxes", 9)) signature.steps.emplace_back().kind = OutputKind::kTextBoxes;
  return signature;
}

ModelResult kept_result(const TensorSet& answer) {
  std::vector<TensorView> outputs;
  for (std::size_t i = 0; i < answer.size(); ++i) outputs.push_back({&answer.about[i].spec, answer.bytes[i]});
  ModelResult result = decode_result(signature_by_names(answer), outputs, {});
  if (auto* detections = std::get_if<Detections>(&result))
    std::erase_if(detections->frames[0].boxes, [](const Detection& box) { return box.prediction.score == double{kMissing}; });
  return rounded(std::move(result));
}

}  // namespace

std::string kept_event_json(const std::string& id, const std::string& node, std::uint64_t number, std::int64_t taken_ms,
                            const TensorSet& answer) {
  answers::Event event;
  event.id = id;
  event.taken_ms = taken_ms;
  event.number = number;
  event.nodes = {node};
  event.result = std::make_shared<const ModelResult>(kept_result(answer));
  return answers::event_json(event) + "\n";
}

}  // namespace tideline
