#include "runtime/events/stored_result.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "models/gates/filter_rule.h"
#include "models/output/output_steps.h"
#include "net/client/stage_cache.h"
#include "runtime/multiview/group_answers.h"
#include "runtime/multiview/group_model.h"
#include "runtime/multiview/group_program.h"

namespace tideline {
namespace {

// The numbers of one row; 0 where the step makes no boxes.
std::int64_t row_width_of(OutputKind kind) {
  if (kind == OutputKind::kBoxes || kind == OutputKind::kNms) return 6;
  return kind == OutputKind::kTextBoxes ? 9 : 0;
}

Error unexpected_result(std::string_view what) { return {ErrorCode::kCorrupt, fmt::format("a stored result {}", what)}; }

// A signature knows its gates by the names that name_of() gives them.
bool is_feature_cache(const std::string& gate) { return gate.starts_with("cache features at "); }
bool is_stream_gate(const std::string& gate) {
  return gate == "filter motion" || gate == "cache picture" || gate == "filter silence";
}

// `words` number the gates of one kind, in the order of the model's file.
void note_repeat(const std::vector<wire::CacheWord>& words, const ModelSignature& signature,
                 bool (*is_of_kind)(const std::string&), ResultOrigin& origin) {
  for (const wire::CacheWord& word : words) {
    if (word.what != wire::CacheWord::What::kAnswered) continue;
    origin.is_repeated = true;
    origin.is_shared = word.is_shared;
    origin.age = repeated_age(words);
    std::size_t number = 0;
    for (const std::string& gate : signature.gates)
      if (is_of_kind(gate) && number++ == word.cache) origin.gate = gate;
  }
}

void note_source_gate(const std::vector<wire::CacheWord>& words, const ModelSignature& signature, ResultOrigin& origin) {
  std::size_t number = HostedFilter::kFirstNumber;
  if (words.empty() || words.back().cache < number) return note_repeat(words, signature, is_stream_gate, origin);
  if (words.back().what != wire::CacheWord::What::kAnswered) return;
  for (const std::string& gate : signature.gates)
    if (gate.starts_with("filter ") && !is_stream_gate(gate) && number++ == words.back().cache) origin.gate = gate;
}

}  // namespace

Result<StoredResult> read_stored_outputs(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                         const ModelSignature& signature) {
  if (answer.ending >= signature.endings.size()) return unexpected_result("is from an exit that its model does not have");
  const std::vector<ModelSignature::Output>& expected = signature.endings[answer.ending];
  const bool has_details = !answer.tensors.empty() && answer.tensors.back().index == kDetailsTensor;
  if (answer.tensors.size() != expected.size() + (has_details ? 1 : 0))
    return unexpected_result(fmt::format("has {} outputs, and its model has {}", answer.tensors.size(), expected.size()));
  const bool has_steps = signature.devices.empty() && !signature.steps.empty();
  const std::int64_t width = has_steps ? row_width_of(signature.steps.back().kind) : 0;
  InferResponse made(stored_times(answer));
  made.ending = answer.ending;
  made.absent = answer.absent;
  made.origin.variant = answer.variant;
  made.origin.exit = answer.ending > 0 ? signature.exits[answer.ending - 1U] : signature.exit;
  note_repeat(answer.caches, signature, is_feature_cache, made.origin);
  note_source_gate(answer.gates, signature, made.origin);
  for (std::size_t i = 0; i < expected.size(); ++i) {
    const wire::WireTensor& tensor = answer.tensors[i];
    TensorSpec spec{expected[i].name, tensor.dtype, tensor.shape};
    if (tensor.dtype != expected[i].dtype || (width > 0 && (tensor.shape.empty() || tensor.shape.back() != width)))
      return unexpected_result(fmt::format("is {}, which its model does not compute", describe(spec)));
    Buffer bytes = Buffer::copy_of(payload.first(tensor.bytes));
    made.outputs.push_back({std::move(spec), std::move(bytes)});
    payload = payload.subspan(tensor.bytes);
  }
  if (has_steps) {
    std::vector<TensorView> views;
    for (const Tensor& output : made.outputs) views.push_back(view(output));
    TIDELINE_CHECK_OK(check_answer(signature.steps.back().kind, views));
  }
  FrameInfo frame{.number = answer.number, .taken_ms = answer.taken_ms};
  const std::span<const std::byte> image = payload.last(answer.picture_bytes);
  frame.snapshot = std::make_shared<const std::string>(reinterpret_cast<const char*>(image.data()), image.size());
  SampledFrame sampled;
  if (has_details) {
    TIDELINE_TRY(sampled, read_result_details(payload.first(answer.tensors.back().bytes), frame, made));
  }
  return StoredResult{{.inputs = nullptr, .frame = std::move(frame)}, std::move(made), std::move(sampled)};
}

Result<StoredResult> read_event_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                       const ModelSignature& signature) {
  TIDELINE_TRY(StoredResult stored, read_stored_outputs(answer, payload, signature));
  if (signature.devices.empty()) return stored;
  InferResponse& result = stored.response;
  const GroupExit exit{.output = "", .rule = std::nullopt, .has_softmax = signature.is_probability[result.ending]};
  TIDELINE_TRY(const std::vector<double> probabilities, class_probabilities(exit, view(result.outputs.front())));
  TIDELINE_TRY(result.outputs, group_outputs(signature.steps, probabilities));
  std::erase_if(result.stages, [](const StageReport& stage) { return stage.compute.count() <= 0; });
  for (const wire::Absent& one : result.absent)
    if (one.gate <= kFetchesFeatures && std::ranges::count(signature.devices, one.node) > 0)
      result.missing.push_back({one.node, one.message});
  return stored;
}

RunAnswer stored_times(const wire::StreamAnswer& answer) {
  RunAnswer made{.outputs = {}, .stages = {}};
  made.latency = Millis(static_cast<double>(answer.latency_us) / 1e3);
  for (const wire::StreamAnswer::Stage& stage : answer.stages) {
    StageReport report{.node = stage.node, .compute = Millis(static_cast<double>(stage.compute_ns) / 1e6)};
    report.decode = Millis(static_cast<double>(stage.coding_ns) / 1e6);
    report.bytes = stage.bytes;
    made.stages.push_back(std::move(report));
  }
  return made;
}

std::string event_id_of(std::uint64_t run, const wire::StreamAnswer& answer) {
  return fmt::format("{:x}-{:x}", run, answer.number);
}

}  // namespace tideline
