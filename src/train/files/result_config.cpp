#include "train/files/result_config.h"

#include <algorithm>
#include <filesystem>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "models/hub/reference.h"
#include "models/load/measured_weights.h"
#include "models/model/logits.h"
#include "train/job/job_data.h"

namespace tideline::train {
namespace {

constexpr std::size_t kServedClassesMax = 5;
// model.yaml takes no accuracy of 0.
constexpr double kAccuracyMin = 1e-4;

std::string input_yaml(const std::string& json, std::span<const float> mean, std::span<const float> std) {
  nlohmann::json section = nlohmann::json::parse(json);
  if (section.value("tensor", "").empty()) section.erase("tensor");
  // The type follows from the model, and JSON would print the floats with 17 digits.
  for (const char* key : {"dtype", "mean", "std"}) section.erase(key);
  std::string yaml = fmt::format("input:\n  mean: [{}]\n  std: [{}]\n", fmt::join(mean, ", "), fmt::join(std, ", "));
  for (const auto& [key, value] : section.items()) yaml += fmt::format("  {}: {}\n", key, value.dump());
  return yaml;
}

std::string carried(const OwnConfig& own, std::string_view key, const std::map<std::string, std::string>& replaced = {}) {
  const YamlNode value = value_at(own.yaml, key);
  return value.present() ? fmt::format("{}: {}\n", key, flow_yaml(value, replaced)) : "";
}

std::string input_of(const Job& job, const OwnConfig& own, const Graph& graph, const DataSet& test) {
  if (job.recordings) {
    const SignalSection& input = job.recordings->input;
    return input_yaml(write_signal_section(input), input.mean, input.std);
  }
  const bool has_bytes = job.train_data.starts_with("idx:") || (test.size() > 0 && test.samples.spec.dtype == DType::kUint8);
  std::optional<InputSection> input = job.input;
  if (!input && !has_bytes) return carried(own, "input");
  if (!input && own.settings.input) {
    input = own.settings.input;
    input->mean.fill(static_cast<float>(job.mean));
    input->std.fill(static_cast<float>(job.std));
  }
  // Images that training had to pad get no section, because it would resize them.
  if (!input) input = grey_input_section(job, graph.tensor(graph.inputs.front()).spec.shape, test);
  if (!input)
    return fmt::format("# The input is (byte / 255 - {0:g}) / {1:g}: evaluate with --mean {0:g} --std {1:g}.\n", job.mean,
                       job.std);
  const std::size_t channels = input->channel_count();
  return input_yaml(write_input_section(*input), std::span(input->mean).first(channels), std::span(input->std).first(channels));
}

std::string output_of(const Job& job, const OwnConfig& own, const Graph& graph, const TrainedClassifier& trained) {
  const auto named = std::ranges::find(graph.outputs, trained.output, [&](TensorId id) { return graph.tensor(id).spec.name; });
  const TensorId output = named == graph.outputs.end() ? graph.outputs.front() : *named;
  const std::string& name = graph.tensor(output).spec.name;
  const std::optional<OutputSection>& before = own.settings.output;
  const bool is_described = !before || before->tensors.empty() || before->tensors == std::vector{name};
  const bool has_steps = is_described && before && !before->steps.empty();
  if (const std::string values = carried(own, "values") + carried(own, "results"); is_described && !values.empty())
    return carried(own, "output") + values;
  const std::vector<std::string> labels =
      labels_of_classes(job.classes, is_described ? own.labels : std::vector<std::string>(), trained.width);
  // Without names for the classes, a model with exits returns its scores.
  if (!has_steps && labels.empty() && !trained.exits.empty()) {
    const auto is_selected = [&](const ExitSection& exit) { return std::ranges::count(before->tensors, exit.output) > 0; };
    return before && before->steps.empty() && std::ranges::none_of(trained.exits, is_selected) ? carried(own, "output") : "";
  }
  std::string yaml = "output:\n";
  if (graph.outputs.size() > 1 + trained.exits.size()) yaml += fmt::format("  tensor: {}\n", quoted_yaml(name));
  if (has_steps) {
    yaml += fmt::format("  steps: {}\n", flow_yaml(value_at(value_at(own.yaml, "output"), "steps")));
  } else {
    const OpId last = find_logits(graph, output).made_answer;
    const bool needs_softmax = last == kNoOp || graph.op(last).type == "LogSoftmax";
    yaml += fmt::format("  steps:\n{}    - topk: {{k: {}}}\n", needs_softmax ? "    - softmax: {}\n" : "",
                        std::min(job.classes.empty() ? trained.width : job.classes.size(), kServedClassesMax));
  }
  if (labels.empty()) return yaml;
  return yaml +
         fmt::format("  labels: {}\n", nlohmann::json(labels).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

// The result lies in another folder, so the files of a filter get absolute paths.
std::string gates_of(const OwnConfig& own) {
  std::map<std::string, std::string> paths;
  for (const GateSection& gate : own.settings.gates)
    if (const auto* filter = std::get_if<ModelGate>(&gate))
      for (const std::string& file : {filter->file, filter->config})
        if (std::error_code ignored; !file.empty() && !hub::is_reference(file))
          paths[file] = (std::filesystem::absolute(own.file, ignored).parent_path() / file).string();
  return carried(own, "gates", paths);
}

// Names the weights for which the model's own YAML was written.
std::string earlier_weights_line(const Job& job, const OwnConfig& own) {
  if (std::string stated = carried(own, "model_sha256"); !stated.empty()) return stated;
  const auto model = Model::load(job.model);
  return measured_weights_line(model ? model->sha256() : Sha256());
}

}  // namespace

std::string config_start(const Job& job, const OwnConfig& own, const Graph& graph, const DataSet& test, const Note& note) {
  const std::string yaml = "version: 1\n" + input_of(job, own, graph, test);
  if (job.noise) return yaml + fmt::format("noise: {}\n", write_noise_section(*job.noise));
  if (!own.settings.noise) return yaml + carried(own, "noise");
  note(
      fmt::format("the result keeps the `noise` of {}, but was trained and tested without it, so plans refuse it: train with "
                  "`noise` in the job, or check it with `tideline evaluate` and update `model_sha256`",
                  printable(own.file, 400)));
  return yaml + carried(own, "noise") + earlier_weights_line(job, own);
}

Result<std::string> classifier_config(const Job& job, const OwnConfig& own, const Graph& graph, const DataSet& test,
                                      const TrainedClassifier& trained, const Note& note) {
  std::string yaml = config_start(job, own, graph, test, note) + output_of(job, own, graph, trained);
  if (trained.accuracy) yaml += fmt::format("accuracy: {:.4f}\n", std::max(*trained.accuracy, kAccuracyMin));
  if (!trained.exits.empty()) yaml += "exits:\n";
  for (const ExitSection& exit : trained.exits)
    yaml +=
        fmt::format("  - {{output: {}, accuracy: {:.4f}}}\n", quoted_yaml(exit.output), std::max(exit.accuracy, kAccuracyMin));
  yaml += gates_of(own) + carried(own, "shapes") + carried(own, "constants");
  for (const std::string_view key : {"variants", "exit_curve", "exits"})
    if (value_at(own.yaml, key).present() && (key != "exits" || trained.exits.empty()))
      note(fmt::format("`{}` of {} was measured with the earlier model, and is not carried over", key, printable(own.file, 400)));
  TIDELINE_TRY([[maybe_unused]] const ModelConfig checked, parse_model_config(yaml, "the new model.yaml"));
  return yaml;
}

Result<Evaluation> evaluate_output(Engine& engine, const Job& job, const std::string& onnx, const std::string& output,
                                   const DataSet& test, const EvaluateControl& control) {
  TIDELINE_TRY(const Model model, Model::parse(onnx, job.model, "", {.outputs = {output}}));
  return evaluate(engine, model, test, {.mean = static_cast<float>(job.mean), .std = static_cast<float>(job.std)}, control);
}

}  // namespace tideline::train
