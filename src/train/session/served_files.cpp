#include "train/session/served_files.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <set>

#include <fmt/ranges.h>

#include "core/base/name.h"
#include "models/output/value_section.h"
#include "train/files/result_config.h"
#include "train/session/served_model.h"

namespace tideline::train {
namespace {

// Those of the job and of the model's YAML, which share the trained layers.
Result<std::vector<ExitSection>> measure_exits(const Job& job, const OwnConfig& own, const Graph& graph,
                                               const std::string& trained, const DataSet& test) {
  std::vector<ExitSection> exits;
  for (const TensorId id : std::span(graph.outputs).subspan(1)) {
    const std::string& name = graph.tensor(id).spec.name;
    if (std::ranges::count(job.exits, name, &ExitLoss::output) +
            std::ranges::count(own.settings.exits, name, &ExitSection::output) ==
        0)
      continue;
    TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
    TIDELINE_TRY(const Evaluation result, evaluate_output(*engine, job, trained, name, test, {}));
    exits.push_back({name, result.accuracy()});
  }
  return exits;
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
  std::string yaml = fields == 0 ? "" : "values:\n";
  std::set<std::string> names;
  for (std::size_t i = 0; i < std::min(fields, kNamedValuesMax); ++i) {
    std::string name = value_name(target.fields[i]) + (target.horizon > 0 ? "_forecast" : "");
    while (!names.insert(name).second) name += std::to_string(i);
    yaml += fmt::format("  - {{name: {}, index: {}}}\n", quoted_yaml(name), first + i);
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

Result<ServedFiles> make_served_files(const Job& job, const OwnConfig& own, const std::string& trained, std::size_t width,
                                      const DataSet& test, const TrainReport& report) {
  ServedFiles files;
  const Note note = [&](const std::string& text) { files.notes.push_back(text); };
  TIDELINE_TRY(const Model model, Model::parse(trained, "the trained model", ""));
  if (!job.target.is_regression()) {
    TrainedClassifier classifier{.width = width};
    if (!report.rounds.empty()) classifier.accuracy = report.rounds.back().accuracy;
    if (classifier.accuracy && !job.noise) {
      TIDELINE_TRY(classifier.exits, measure_exits(job, own, model.graph(), trained, test));
    }
    TIDELINE_TRY(files.config, classifier_config(job, own, model.graph(), test, classifier, note));
    files.onnx = trained;
    return files;
  }
  TIDELINE_TRY(std::string served, served_model(trained, job.target, width));
  if (test.size() > 0)
    if (const Status evaluated = evaluate_served(job, trained, served, test, files); !evaluated)
      files.notes.push_back("no final evaluation: " + evaluated.error().message);
  files.config = config_start(job, own, model.graph(), test, note);
  files.onnx = std::move(served);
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
