#include "runtime/events/model_signature.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/text.h"
#include "models/load/load.h"
#include "models/output/reason_output.h"
#include "planning/choose/gated_exits.h"

namespace tideline {
namespace {

std::vector<ModelSignature::Output> outputs_of(const Chain& chain) {
  std::vector<ModelSignature::Output> outputs;
  for (const TensorSpec& spec : chain.cuts.back().tensors) outputs.push_back({spec.name, spec.dtype});
  // The state is last, and is no part of a result.
  outputs.resize(outputs.size() - chain.state.size());
  return outputs;
}

bool has_sigmoid_output(const Graph& graph) {
  OpId maker = graph.outputs.empty() ? kNoOp : graph.tensor(graph.outputs.front()).producer;
  const auto only_moves = [](const Op& op) {
    return !op.inputs.empty() && (op.type == "Identity" || op.type == "Cast" || op.type == "Reshape" || op.type == "Flatten" ||
                                  op.type == "Squeeze" || op.type == "QuantizeLinear" || op.type == "DequantizeLinear");
  };
  while (maker != kNoOp && only_moves(graph.op(maker))) maker = graph.tensor(graph.op(maker).inputs.front()).producer;
  return maker != kNoOp && graph.op(maker).type == "Sigmoid";
}

Error damaged_signature(std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("the model signature is damaged: {}", printable(why, 200))};
}

// Throws what the JSON library throws.
Result<ModelSignature> read_signature(const nlohmann::json& json) {
  ModelSignature signature;
  json.at("model").get_to(signature.model);
  for (const nlohmann::json& ending : json.at("endings")) {
    auto& outputs = signature.endings.emplace_back();
    for (const nlohmann::json& output : ending)
      outputs.push_back({output.at("name").get<std::string>(), dtype_from(output.at("type").get<std::string>())});
  }
  if (json.contains("input")) {
    TIDELINE_TRY(signature.input, parse_input_section_json(json.at("input").get<std::string>()));
  }
  if (json.contains("image_input")) {
    const std::int64_t position = json_integer(json.at("image_input")).value_or(-1);
    if (position < 0) return damaged_signature("image_input is not a position");
    signature.image_input = static_cast<std::size_t>(position);
  }
  if (json.contains("steps")) {
    TIDELINE_TRY(signature.steps, parse_output_steps(json.at("steps").get<std::string>()));
  }
  if (json.contains("values")) {
    TIDELINE_TRY(signature.named_values, parse_value_sections(json.at("values").get<std::string>()));
  }
  signature.reason_fields = json.value("reason_fields", signature.reason_fields);
  for (const auto& [key, size] : {std::pair{"window", &signature.window}, {"hop", &signature.hop}})
    if (json.contains("window"))
      *size = static_cast<std::uint32_t>(std::clamp<std::int64_t>(json_integer(json.at(key)).value_or(1), 1, kSignalValuesMax));
  json.at("exits").get_to(signature.exits);
  json.at("gates").get_to(signature.gates);
  json.at("labels").get_to(signature.labels);
  const auto read_shape = [&](const char* key, std::vector<std::int64_t>& shape) {
    for (const nlohmann::json& size : json.at(key)) shape.push_back(json_integer(size).value_or(kUnknownDim));
  };
  read_shape("input_shape", signature.input_shape);
  read_shape("map_shape", signature.map_shape);
  if (std::any_of(signature.endings.begin(), signature.endings.end(), [](const auto& ending) { return ending.empty(); }))
    return damaged_signature("an exit has no outputs");
  if (signature.exits.size() + 1 != signature.endings.size()) return damaged_signature("its exits do not match its outputs");
  signature.exit = json.value("exit", "");
  signature.hash = json.value("hash", "");
  signature.ends_with_sigmoid = json.value("ends_with_sigmoid", false);
  signature.devices = json.value("devices", signature.devices);
  signature.is_probability = json.value("is_probability", signature.is_probability);
  if (signature.is_probability.size() != (signature.devices.empty() ? 0 : signature.endings.size()))
    return damaged_signature("a group has an incomplete ending");
  return signature;
}

}  // namespace

ModelSignature signature_of(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  ModelSignature signature;
  signature.model = chain.model_sha256.hex();
  signature.hash = loaded.version.hash;
  signature.endings.push_back(outputs_of(chain));
  if (chain.exit) signature.exit = chain.exit->output;
  for (const GatedExit& exit : gated_exits(loaded)) {
    signature.endings.push_back(outputs_of(*exit.chain));
    signature.exits.push_back(exit.chain->exit->output);
  }
  for (const GateSection& gate : loaded.gates) signature.gates.emplace_back(name_of(gate));
  signature.steps = chain.output_steps;
  signature.ends_with_sigmoid = signature.steps.size() == 1 && signature.steps.front().kind == OutputKind::kTopk &&
                                has_sigmoid_output(loaded.model.graph());
  signature.labels = loaded.labels;
  signature.named_values = loaded.named_values;
  if (chain.signal && std::ranges::count(signature.endings.front(), kReasonOutput, &ModelSignature::Output::name) > 0)
    signature.reason_fields = chain.signal->field_names;
  if (chain.signal && !chain.signal->is_sound()) {
    signature.window = chain.signal->length;
    signature.hop = chain.signal->hop;
  }
  const auto image = picture_tensor(chain);
  if (!image) return signature;
  signature.input = chain.input;
  signature.image_input = *image;
  if (!signature.steps.empty() && signature.steps.back().kind == OutputKind::kTextBoxes) {
    signature.input_shape = chain.cuts[kInputSteps].tensors[*image].shape;
    signature.map_shape = chain.cuts[chain.block_count() - 1].tensors[0].shape;
  }
  return signature;
}

bool is_multi_label(const ModelSignature& signature) {
  const std::vector<OutputStep>& steps = signature.steps;
  if (steps.empty() || steps.back().kind != OutputKind::kTopk) return false;
  return steps.size() == 1 ? signature.ends_with_sigmoid : steps[steps.size() - 2].kind == OutputKind::kSigmoid;
}

std::vector<std::string> class_names(const ModelSignature& signature) {
  std::vector<std::string> names = signature.labels;
  for (const ValueSection& value : signature.named_values)
    if (value.has_threshold()) names.push_back(value.name);
  return names;
}

nlohmann::json signature_json(const ModelSignature& signature) {
  nlohmann::json json{{"model", signature.model},        {"endings", nlohmann::json::array()},
                      {"exits", signature.exits},        {"gates", signature.gates},
                      {"labels", signature.labels},      {"input_shape", signature.input_shape},
                      {"map_shape", signature.map_shape}};
  for (const auto& ending : signature.endings) {
    nlohmann::json& outputs = json["endings"].emplace_back(nlohmann::json::array());
    for (const ModelSignature::Output& output : ending)
      outputs.push_back({{"name", output.name}, {"type", to_string(output.dtype)}});
  }
  if (!signature.exit.empty()) json["exit"] = signature.exit;
  if (!signature.hash.empty()) json["hash"] = signature.hash;
  if (signature.ends_with_sigmoid) json["ends_with_sigmoid"] = true;
  if (signature.input) json["input"] = write_input_section(*signature.input);
  if (signature.image_input > 0) json["image_input"] = signature.image_input;
  if (!signature.steps.empty()) json["steps"] = write_output_steps(signature.steps);
  if (!signature.named_values.empty()) json["values"] = write_value_sections(signature.named_values);
  if (!signature.reason_fields.empty()) json["reason_fields"] = signature.reason_fields;
  if (signature.window > 0) json.update({{"window", signature.window}, {"hop", signature.hop}});
  if (!signature.devices.empty()) json.update({{"devices", signature.devices}, {"is_probability", signature.is_probability}});
  return json;
}

Result<ModelSignature> signature_in(const nlohmann::json& json) {
  try {
    return read_signature(json);
  } catch (const nlohmann::json::exception& exception) {
    return damaged_signature(exception.what());
  }
}

std::string write_signature(const ModelSignature& signature) {
  return signature_json(signature).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Result<ModelSignature> parse_signature(std::string_view text) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, "the model signature"));
  return signature_in(json);
}

}  // namespace tideline
