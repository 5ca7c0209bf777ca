#include "train/session/served_files.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <set>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/name.h"
#include "models/load/measured_weights.h"
#include "models/model/logits.h"
#include "models/output/value_section.h"
#include "train/job/job_data.h"
#include "train/session/served_model.h"

namespace tideline::train {
namespace {

constexpr std::size_t kServedClassesMax = 5;

std::string yaml_value(const nlohmann::json& value) {
  return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string input_yaml(const Job& job) {
  if (!job.recordings && !job.input) return {};
  nlohmann::json section =
      nlohmann::json::parse(job.recordings ? write_signal_section(job.recordings->input) : write_input_section(*job.input));
  if (section.value("tensor", "").empty()) section.erase("tensor");
  section.erase("dtype");  // follows from the model
  std::string yaml = "input:\n";
  if (job.recordings) {
    // JSON would print these floats with 17 digits.
    const SignalSection& input = job.recordings->input;
    yaml += fmt::format("  mean: [{}]\n  std: [{}]\n", fmt::join(input.mean, ", "), fmt::join(input.std, ", "));
    section.erase("mean");
    section.erase("std");
  }
  for (const auto& [key, value] : section.items()) yaml += fmt::format("  {}: {}\n", key, yaml_value(value));
  return yaml;
}

// A job over grey images of bytes has no input section. Images that training had to pad get none, because it would resize them.
Result<std::string> grey_input_yaml(const Job& job, const std::string& trained, const DataSet& test) {
  if (job.input || job.recordings || test.size() == 0) return std::string();
  TIDELINE_TRY(const Model model, Model::parse(trained, "the trained model", ""));
  Job with_input = job;
  with_input.input = grey_input_section(job, model.graph().tensor(model.graph().inputs.front()).spec.shape, test);
  return input_yaml(with_input);
}

Result<std::string> classes_yaml(const Job& job, const std::string& trained, std::size_t width, const TrainReport& report) {
  TIDELINE_TRY(const Model model, Model::parse(trained, "the trained model", ""));
  const Graph& graph = model.graph();
  std::vector<std::string> labels = job.classes;
  while (labels.size() < width) labels.push_back(fmt::format("unused-{}", labels.size()));
  std::string yaml = "output:\n";
  if (graph.outputs.size() > 1) yaml += fmt::format("  tensor: {}\n", yaml_value(graph.tensor(graph.outputs.front()).spec.name));
  const OpId last = find_logits(graph, graph.outputs.front()).made_answer;
  const bool needs_softmax = last == kNoOp || graph.op(last).type == "LogSoftmax";
  yaml += fmt::format("  steps:\n{}    - topk: {{k: {}}}\n", needs_softmax ? "    - softmax: {}\n" : "",
                      std::min(job.classes.empty() ? width : job.classes.size(), kServedClassesMax));
  if (!job.classes.empty()) yaml += fmt::format("  labels: {}\n", yaml_value(labels));
  if (!report.rounds.empty() && report.rounds.back().accuracy.value_or(0) >= 1e-4)
    yaml += fmt::format("accuracy: {:.4f}\n", *report.rounds.back().accuracy);
  return yaml;
}

// "Power (kW)" becomes "Power_kW".
std::string value_name(std::string_view field) {
  constexpr std::size_t kNameLength = 48;
  std::string name;
  for (const char c : field.substr(0, kNameLength)) {
    if (std::isalnum(static_cast<unsigned char>(c)) != 0)
      name += c;
    else if (!name.empty() && name.back() != '_')
      name += '_';
  }
  if (name.ends_with('_')) name.pop_back();
  return is_name(name) ? name : "value";
}

// Of a forecast, the end of its horizon.
std::string targets_yaml(const Target& target) {
  const std::size_t fields = target.fields.size(), first = (std::max<std::size_t>(target.horizon, 1) - 1) * fields;
  std::string yaml = "values:\n";
  std::set<std::string> names;
  for (std::size_t i = 0; i < std::min(fields, kNamedValuesMax); ++i) {
    std::string name = value_name(target.fields[i]) + (target.horizon > 0 ? "_forecast" : "");
    while (!names.insert(name).second) name += std::to_string(i);
    yaml += fmt::format("  - {{name: {}, index: {}}}\n", yaml_value(name), first + i);
  }
  return yaml;
}

// Rounded up to four digits, with a margin for engines that round differently.
double rounded_threshold(double score) {
  if (!(score > 0)) return 0;
  const double unit = std::pow(10.0, std::floor(std::log10(score)) - 3);
  return (std::ceil(score / unit) + 1) * unit;
}

Status evaluate_served(const Job& job, const std::string& trained, const std::string& served, const DataSet& test,
                       ServedFiles& files) {
  const EvaluateOptions options{.mean = static_cast<float>(job.mean), .std = static_cast<float>(job.std)};
  TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
  const auto run = [&](const std::string& onnx) -> Result<Predictions> {
    TIDELINE_TRY(const Model model, Model::parse(onnx, "the trained model", "", {.noise = job.noise}));
    return predict(*engine, model, test, options, {});
  };
  const bool scores = job.target.kind == TargetKind::kInput;
  TIDELINE_TRY(const Predictions predicted, run(scores ? trained : served));
  TIDELINE_TRY(files.regression, judge_regression(predicted, test, options));
  if (!scores) return {};
  TIDELINE_TRY(const Predictions errors, run(served));
  TIDELINE_TRY(files.anomaly, judge_anomalies(errors, test, std::vector<std::int32_t>(test.size()), options, std::nullopt));
  return {};
}

}  // namespace

bool has_served_files(const Job& job) { return job.recordings || job.noise || job.target.kind == TargetKind::kInput; }

Result<ServedFiles> make_served_files(const Job& job, const std::string& trained, std::size_t width, const DataSet& test,
                                      const TrainReport& report) {
  ServedFiles files;
  files.config = "version: 1\n" + input_yaml(job);
  if (job.noise) {
    TIDELINE_TRY(const std::string input, grey_input_yaml(job, trained, test));
    files.config += input + fmt::format("noise: {}\n", write_noise_section(*job.noise));
  }
  if (!job.target.is_regression()) {
    TIDELINE_TRY(const std::string classes, classes_yaml(job, trained, width, report));
    files.config += measured_weights_line(sha256(trained)) + classes;
    files.onnx = trained;
    return files;
  }
  TIDELINE_TRY(std::string served, served_model(trained, job.target, width));
  if (test.size() > 0)
    if (const Status evaluated = evaluate_served(job, trained, served, test, files); !evaluated)
      files.notes.push_back("no final evaluation: " + evaluated.error().message);
  if (!has_served_files(job)) return files;
  files.onnx = std::move(served);
  if (job.noise) files.config += measured_weights_line(sha256(files.onnx));
  if (job.target.kind == TargetKind::kValues) {
    files.config += targets_yaml(job.target);
  } else if (files.anomaly) {
    files.config +=
        fmt::format("values:\n  - {{name: anomaly, above: {:.4g}}}\n", rounded_threshold(files.anomaly->suggested_threshold));
  } else {
    files.config += "values:\n  - {name: anomaly}\n";
    files.notes.emplace_back(
        "model.yaml has no threshold for anomalies: that needs normal data that was not trained on (data.test)");
  }
  return files;
}

}  // namespace tideline::train
