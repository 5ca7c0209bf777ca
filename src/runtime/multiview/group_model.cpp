#include "runtime/multiview/group_model.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/configured.h"
#include "models/model/logits.h"
#include "models/model/model_config.h"
#include "runtime/multiview/zero_features.h"

namespace tideline {
namespace {

Error model_error(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

std::string gate_line(const ExitGate& gate) {
  std::string classes;
  for (const ExitRule::OfClass& one : gate.rule.classes)
    classes += fmt::format("{}{}: {}", classes.empty() ? "" : ", ", one.index, one.threshold);
  return fmt::format("  - {{exit: {}, {}: {}{}}}\n", nlohmann::json(gate.output).dump(), to_string(gate.rule.measure),
                     gate.rule.threshold, classes.empty() ? "" : fmt::format(", classes: {{{}}}", classes));
}

// What model.yaml says to one part.
class PartConfig {
 public:
  static Result<PartConfig> make() {
    TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-together"));
    return PartConfig(std::move(folder));
  }
  Result<std::string> write(std::string_view name, const std::string& text) const {
    const std::string path = fmt::format("{}/{}.yaml", folder_.path(), name);
    TIDELINE_CHECK_OK(write_file_atomic(path, text));
    return path;
  }

 private:
  explicit PartConfig(TempFolder folder) : folder_(std::move(folder)) {}
  TempFolder folder_;
};

// The exits in their order, each with its gate.
Result<std::vector<GroupExit>> find_exits(const Graph& graph, const GroupParts& parts, const std::vector<GateSection>& gates) {
  std::vector<GroupExit> exits{{.output = parts.local_output, .rule = {}}};
  for (const std::string& output : parts.outputs_behind) exits.push_back({.output = output, .rule = {}});
  for (const TensorId id : graph.outputs) {
    const Logits logits = find_logits(graph, id);
    for (GroupExit& exit : exits)
      if (exit.output == graph.tensor(id).spec.name)
        exit.has_softmax = logits.made_answer != kNoOp && graph.op(logits.made_answer).type == "Softmax";
  }
  for (const GateSection& gate : gates) {
    const auto* const exit = std::get_if<ExitGate>(&gate);
    if (exit == nullptr)
      return model_error(
          fmt::format("a group does not support the gate '{}': it needs one image per request, and a group's images stay "
                      "on its devices; remove it",
                      name_of(gate)));
    const auto found =
        std::find_if(exits.begin(), exits.end() - 1, [&](const GroupExit& known) { return known.output == exit->output; });
    if (found == exits.end() - 1) {
      std::vector<std::string> names;
      for (std::size_t i = 0; i + 1 < exits.size(); ++i) names.push_back(exits[i].output);
      return model_error(fmt::format("the gate '{}' is not an exit of the group; its exits are: {}", printable(exit->output),
                                     printable(fmt::format("{}", fmt::join(names, ", ")), 400)));
    }
    found->rule = exit->rule;
  }
  return exits;
}

Status check_pictures(const GroupParts& parts) {
  for (const GroupDevice& device : parts.devices)
    if (device.picture.shape != parts.devices.front().picture.shape)
      return model_error(fmt::format("'{}' is {} and '{}' {}: one input section cannot prepare both; give arrays (.npy)",
                                     parts.devices.front().picture.name, describe(parts.devices.front().picture),
                                     device.picture.name, describe(device.picture)));
  return {};
}

}  // namespace

Result<std::vector<double>> class_probabilities(const GroupExit& exit, const TensorView& output) {
  if (output.spec->dtype != DType::kFloat32 || output.bytes.empty())
    return Error{ErrorCode::kCorrupt,
                 fmt::format("'{}' is {}, not a row of class scores", printable(output.spec->name), describe(*output.spec))};
  std::vector<float> row(output.bytes.size() / sizeof(float));
  std::memcpy(row.data(), output.bytes.data(), row.size() * sizeof(float));
  if (!exit.has_softmax) return probabilities_of(row);
  return std::vector<double>(row.begin(), row.end());
}

Result<GroupModel> GroupModel::load(const GroupArguments& arguments, const Control& control) {
  ModelConfig config;
  if (!arguments.config.empty()) {
    TIDELINE_TRY(const std::string text, read_file(arguments.config, limits::kConfigFileBytesMax));
    TIDELINE_TRY(config, parse_model_config(text, arguments.config));
  }
  if (!config.exits.empty() || !config.exit_curve.empty())
    return model_error(
        fmt::format("a group does not support `{}`, because no plan chooses its exit: remove it, and set thresholds "
                    "under `gates`",
                    config.exits.empty() ? "exit_curve" : "exits"));
  if (config.signal || !config.state.empty() || !config.constants.empty())
    return model_error("a group does not support a series or sound as input, `state` or `constants`");
  if (config.noise) return model_error("a group does not support `noise`: its devices send their features without it");
  if (!config.variants.empty())
    return model_error("a group does not support `variants`, because its devices run fixed parts of one file: remove them");
  Configured sizes;
  for (const TensorSpec& spec : config.shapes) sizes.shapes[spec.name] = spec.shape;
  TIDELINE_TRY(const LoadedModel whole, load_configured(std::move(sizes), {.model = arguments.model}, control));
  TIDELINE_TRY(GroupParts parts, take_apart(whole.model, *whole.engine));
  TIDELINE_TRY(std::vector<GroupExit> exits, find_exits(whole.model.graph(), parts, config.gates));
  TIDELINE_TRY(const PartConfig configs, PartConfig::make());
  std::string device_config, device_text = "version: 1\n";
  if (config.input) {
    TIDELINE_CHECK_OK(check_pictures(parts));
    nlohmann::json section = nlohmann::json::parse(write_input_section(*config.input));
    section.erase("tensor");
    device_text += fmt::format("input: {}\n", section.dump());
    TIDELINE_TRY(device_config, configs.write("device", device_text));
  }
  std::vector<LoadedModel> devices;
  for (std::size_t i = 0; i < parts.devices.size(); ++i) {
    const std::string picture = config.input && i < arguments.pictures.size() ? arguments.pictures[i] : "";
    Result<LoadedModel> device =
        load_model_bytes(parts.devices[i].onnx, fmt::format("device{}", i + 1),
                         {.config = device_config, .input = picture, .needs_sample = !config.input || !picture.empty()}, control);
    if (!device) return explain_zero_features(device.error());
    devices.push_back(std::move(*device));
  }
  // Without a gate an output is none that a request asks for.
  std::string gates, others;
  for (std::size_t i = 1; i + 1 < exits.size(); ++i) {
    if (exits[i].rule)
      gates += gate_line({.output = exits[i].output, .rule = *exits[i].rule});
    else
      others += fmt::format("  - {{output: {}, accuracy: 1}}\n", nlohmann::json(exits[i].output).dump());
  }
  std::string behind_config = "version: 1\n" + (gates.empty() ? "" : "gates:\n" + gates);
  if (!others.empty()) behind_config += "accuracy: 1\nexits:\n" + others;
  TIDELINE_TRY(const std::string behind_file, configs.write("behind", behind_config));
  TIDELINE_TRY(LoadedModel behind,
               load_model_bytes(parts.behind, whole.chain.model_name + " behind the devices", {.config = behind_file}, control));
  TIDELINE_TRY(std::unique_ptr<Engine> engine, make_engine({.threads = 1}));
  TIDELINE_TRY(std::unique_ptr<Session> local, engine->load_onnx(parts.local, {}));
  return GroupModel{.parts = std::move(parts),
                    .input = config.input,
                    .devices = std::move(devices),
                    .behind = std::move(behind),
                    .device_config = std::move(device_text),
                    .behind_config = std::move(behind_config),
                    .exits = std::move(exits),
                    .engine = std::move(engine),
                    .local = std::move(local)};
}

}  // namespace tideline
