#include "control/coordinator/result_format.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/text.h"
#include "models/output/output_steps.h"
#include "net/client/stage_cache.h"
#include "planning/choose/gated_exits.h"
#include "runtime/multiview/copy_model.h"

namespace tideline::fleet {
namespace {

std::vector<ResultFormat::Output> outputs_of(const Chain& chain) {
  std::vector<ResultFormat::Output> outputs;
  for (const TensorSpec& spec : chain.cuts.back().tensors) outputs.push_back({spec.name, spec.dtype});
  return outputs;
}

// The numbers of one row; 0 where the step makes no boxes.
std::int64_t row_width_of(OutputKind kind) {
  if (kind == OutputKind::kBoxes || kind == OutputKind::kNms) return 6;
  return kind == OutputKind::kTextBoxes ? 9 : 0;
}

Error unexpected_result(std::string_view what) { return {ErrorCode::kCorrupt, fmt::format("[fleet] a stored result {}", what)}; }

Result<ResultFormat> format_in(const nlohmann::json& json) {
  ResultFormat format;
  json.at("model").get_to(format.model);
  for (const nlohmann::json& ending : json.at("endings")) {
    auto& outputs = format.endings.emplace_back();
    for (const nlohmann::json& output : ending)
      outputs.push_back({output.at("name").get<std::string>(), dtype_from(output.at("type").get<std::string>())});
  }
  if (json.contains("input")) {
    TIDELINE_TRY(format.input, parse_input_section_json(json.at("input").get<std::string>()));
  }
  if (json.contains("steps")) {
    TIDELINE_TRY(format.steps, parse_output_steps(json.at("steps").get<std::string>()));
  }
  json.at("exits").get_to(format.exits);
  json.at("gates").get_to(format.gates);
  json.at("labels").get_to(format.labels);
  const auto read_shape = [&](const char* key, std::vector<std::int64_t>& shape) {
    for (const nlohmann::json& size : json.at(key)) shape.push_back(json_integer(size).value_or(kUnknownDim));
  };
  read_shape("input_shape", format.input_shape);
  read_shape("map_shape", format.map_shape);
  json.at("with_pictures").get_to(format.with_pictures);
  json.at("devices").get_to(format.devices);
  json.at("is_probability").get_to(format.is_probability);
  const bool has_empty_ending =
      std::any_of(format.endings.begin(), format.endings.end(), [](const auto& e) { return e.empty(); });
  if (has_empty_ending || format.exits.size() + 1 != format.endings.size() ||
      format.is_probability.size() != (format.devices.empty() ? 0 : format.endings.size()))
    return Error{ErrorCode::kInvalidArgument, "[fleet] the stored result format has an incomplete ending"};
  return format;
}

}  // namespace

ResultFormat result_format_of(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  ResultFormat format;
  format.model = chain.model_sha256.hex();
  format.endings.push_back(outputs_of(chain));
  for (const GatedExit& exit : gated_exits(loaded)) {
    format.endings.push_back(outputs_of(*exit.chain));
    format.exits.push_back(exit.chain->exit->output);
  }
  for (const GateSection& gate : loaded.gates) format.gates.emplace_back(name_of(gate));
  format.input = chain.input;
  format.steps = chain.output_steps;
  format.labels = loaded.labels;
  if (const auto picture = picture_tensor(chain);
      picture && !format.steps.empty() && format.steps.back().kind == OutputKind::kTextBoxes) {
    format.input_shape = chain.cuts[kInputSteps].tensors[*picture].shape;
    format.map_shape = chain.cuts[chain.block_count() - 1].tensors[0].shape;
  }
  return format;
}

std::string write_result_format(const ResultFormat& format) {
  nlohmann::json json{{"model", format.model},         {"endings", nlohmann::json::array()},
                      {"exits", format.exits},         {"gates", format.gates},
                      {"labels", format.labels},       {"input_shape", format.input_shape},
                      {"map_shape", format.map_shape}, {"with_pictures", format.with_pictures},
                      {"devices", format.devices},     {"is_probability", format.is_probability}};
  for (const auto& ending : format.endings) {
    nlohmann::json& outputs = json["endings"].emplace_back(nlohmann::json::array());
    for (const ResultFormat::Output& output : ending)
      outputs.push_back({{"name", output.name}, {"type", to_string(output.dtype)}});
  }
  if (format.input) json["input"] = write_input_section(*format.input);
  if (!format.steps.empty()) json["steps"] = write_output_steps(format.steps);
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Result<ResultFormat> parse_result_format(std::string_view text) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, "the stored result format"));
  try {
    return format_in(json);
  } catch (const nlohmann::json::exception& exception) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[fleet] the stored result format is damaged: {}", printable(exception.what(), 200))};
  }
}

Result<LoadedModel> stand_in_model(const ResultFormat& format) {
  TIDELINE_TRY(Model model, Model::parse(copy_model({"in", DType::kFloat32, {1}}, "out"), "stand-in", ""));
  // The input steps, one block for the model, and its last output step.
  Chain chain;
  chain.input = format.input;
  chain.output_steps = format.steps;
  chain.blocks.resize(kInputSteps + 2);
  chain.cuts.resize(chain.blocks.size() + 1);
  if (format.input) {
    chain.blocks[0].step = InputStep::kDecode;
    chain.cuts[0].tensors = {{format.input->tensor + ".file", DType::kUint8, {kUnknownDim}}};
    chain.cuts[kInputSteps].tensors = {{format.input->tensor, format.input->dtype, format.input_shape}};
  }
  chain.cuts[kInputSteps + 1].tensors = {{"map", DType::kFloat32, format.map_shape}};
  return LoadedModel{.engine = nullptr,
                     .model = std::move(model),
                     .chain = std::move(chain),
                     .sample = {},
                     .made_up_inputs = {},
                     .named_inputs = {},
                     .labels = format.labels};
}

Result<RunAnswer> read_stored_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                     const ResultFormat& format) {
  if (answer.ending >= format.endings.size()) return unexpected_result("is from an exit that its model does not have");
  const std::vector<ResultFormat::Output>& expected = format.endings[answer.ending];
  if (answer.tensors.size() != expected.size())
    return unexpected_result(fmt::format("has {} outputs, and its model has {}", answer.tensors.size(), expected.size()));
  const bool has_run_steps = !format.steps.empty() && format.devices.empty();
  const std::int64_t width = has_run_steps ? row_width_of(format.steps.back().kind) : 0;
  RunAnswer made{.outputs = {}, .stages = {}};
  made.latency = Millis(static_cast<double>(answer.latency_us) / 1e3);
  made.ending = answer.ending;
  made.absent = answer.absent;
  if (answer.ending > 0) made.origin.exit = format.exits[answer.ending - 1U];
  for (const auto* words : {&answer.caches, &answer.gates}) {
    const auto is_hit = [](const wire::CacheWord& word) { return word.what == wire::CacheWord::What::kAnswered; };
    if (std::none_of(words->begin(), words->end(), is_hit)) continue;
    made.origin.is_repeated = true;
    made.origin.age = repeated_age(*words);
  }
  for (std::size_t i = 0; i < expected.size(); ++i) {
    const wire::WireTensor& tensor = answer.tensors[i];
    TensorSpec spec{expected[i].name, tensor.dtype, tensor.shape};
    if (tensor.dtype != expected[i].dtype || (width > 0 && (tensor.shape.empty() || tensor.shape.back() != width)))
      return unexpected_result(fmt::format("is {}, which its model does not compute", describe(spec)));
    Buffer bytes = Buffer::copy_of(payload.first(tensor.bytes));
    made.outputs.push_back({std::move(spec), std::move(bytes)});
    payload = payload.subspan(tensor.bytes);
  }
  if (has_run_steps) {
    std::vector<TensorView> views;
    for (const Tensor& output : made.outputs) views.push_back(view(output));
    TIDELINE_CHECK_OK(check_answer(format.steps.back().kind, views));
  }
  for (const wire::StreamAnswer::Stage& stage : answer.stages) {
    StageReport report{.node = stage.node, .compute = Millis(static_cast<double>(stage.compute_ns) / 1e6)};
    report.decode = Millis(static_cast<double>(stage.coding_ns) / 1e6);
    report.bytes = stage.bytes;
    made.stages.push_back(std::move(report));
  }
  return made;
}

std::vector<Tensor> inputs_of_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                     const LoadedModel& loaded) {
  std::vector<Tensor> inputs(loaded.chain.cuts.front().tensors.size());
  if (const auto picture = picture_tensor(loaded.chain)) {
    Buffer bytes = Buffer::copy_of(payload.last(answer.picture_bytes));
    inputs[*picture] = {{"", DType::kUint8, {static_cast<std::int64_t>(bytes.size())}}, std::move(bytes)};
  }
  return inputs;
}

std::string event_id_of(std::uint64_t run, const wire::StreamAnswer& answer) {
  return fmt::format("{:x}-{:x}", run, answer.number);
}

}  // namespace tideline::fleet
