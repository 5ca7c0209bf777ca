#include "evaluate_targets.h"

#include <set>

#include <nlohmann/json.hpp>

#include "cli/page_file.h"
#include "models/data/recordings.h"
#include "models/evaluate/regression.h"

namespace tideline::app {
namespace {

Error target_usage(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

// The threshold of model.yaml in the units of the model's output.
std::optional<double> score_threshold(const Configured& configured) {
  for (const ValueSection& value : configured.named_values)
    if (value.above && value.scale > 0) return (*value.above - value.offset) / value.scale;
  return std::nullopt;
}

}  // namespace

void add_target_options(CLI::App& command, TargetArguments& arguments) {
  command.add_option("--label", arguments.label, "Of csv: the column with the class (default: folders), or with 1 for anomalies")
      ->type_name("COLUMN");
  command
      .add_option("--target", arguments.target,
                  "Evaluate a regression against these columns of csv:, `y` for y.npy, or `input` for an autoencoder")
      ->type_name("NAME,..")
      ->excludes("--label")
      ->excludes("--exits");
  command.add_option("--horizon", arguments.horizon, "With --target: the model forecasts this many readings")
      ->check(CLI::Range(std::size_t{0}, train::kHorizonMax))
      ->type_name("N");
  command.add_flag("--anomaly", arguments.anomaly, "Evaluate an anomaly score: AUC, and alerts at the threshold of model.yaml")
      ->excludes("--target")
      ->excludes("--exits");
  command.add_option("--readings", arguments.readings, "How csv: is parsed, as in a job: '{time: ts, gap: 5s}'")
      ->type_name("MAP");
}

Result<train::Target> target_of(const TargetArguments& arguments, const std::string& data) {
  const bool has_recordings = data.starts_with(train::kRecordingsPrefix);
  if (!has_recordings && (!arguments.label.empty() || arguments.horizon > 0 || !arguments.readings.empty()))
    return target_usage("--label, --horizon and --readings need recordings: --data csv:FOLDER");
  if (arguments.horizon > 0 && arguments.target.empty()) return target_usage("--horizon needs --target");
  if (arguments.anomaly) return train::Target{.kind = train::TargetKind::kAnomaly};
  if (arguments.target.empty()) return train::Target{};
  if (arguments.target == "input" && arguments.horizon == 0) return train::Target{.kind = train::TargetKind::kInput};
  std::vector<std::string> fields(1);
  for (const char c : arguments.target) {
    if (c == ',')
      fields.emplace_back();
    else
      fields.back() += c;
  }
  if (std::set(fields.begin(), fields.end()).size() < fields.size()) return target_usage("--target names a column twice");
  if (has_recordings) return train::Target{.kind = train::TargetKind::kValues, .fields = fields, .horizon = arguments.horizon};
  if (arguments.target != "y")
    return target_usage("only csv: has columns; --target is `y` for y.npy, or `input` for an autoencoder");
  return train::Target{.kind = train::TargetKind::kValues};
}

Result<train::DataSet> read_recorded_samples(const TargetArguments& arguments, const train::Target& target,
                                             const std::string& data, const Configured& configured, const Model& model) {
  if (!configured.signal || configured.signal->is_sound())
    return target_usage("recordings need the model's window: give --config with `input: {window: ..}`, as training writes it");
  const Graph& graph = model.graph();
  if (graph.inputs.size() != 1)
    return target_usage(
        fmt::format("the model has {} inputs; one is evaluated, without state or constants", graph.inputs.size()));
  if (target.kind == train::TargetKind::kClass && !configured.output && !configured.named_values.empty())
    return target_usage("this model returns values, not classes: give --target COLUMN (and --horizon N), or --anomaly");
  train::RecordingOptions options{.input = *configured.signal, .label = arguments.label};
  if (!arguments.readings.empty()) {
    TIDELINE_TRY(const YamlNode root, parse_yaml(arguments.readings, "--readings"));
    TIDELINE_TRY(YamlMap map, root.map());
    TIDELINE_CHECK_OK(train::read_recording_keys(map, options));
    TIDELINE_CHECK_OK(map.finish());
  }
  TensorSpec input = graph.tensor(graph.inputs.front()).spec;
  // A fixed batch holds several windows.
  if (input.shape.size() > 2 && input.shape.front() > 1) input.shape.front() = 1;
  const std::vector<std::string> labels = configured.output ? configured.output->labels : std::vector<std::string>();
  return train::read_recordings(data, options, target, labels, input);
}

Status print_predictions(const Context& context, const TargetEvaluation& request, const Configured& configured,
                         const train::Predictions& predicted, const train::DataSet& data, const train::EvaluateOptions& options) {
  const auto print = [&](const nlohmann::json& json, const report::Table& table) {
    if (context.output == Output::kJson)
      fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    else
      print_table(context, table);
    report::Page page(request.title);
    page.lead(fmt::format("On {} samples.", data.size()));
    page.table(table);
    return write_page(context, request.report, std::move(page));
  };
  if (request.target.kind == train::TargetKind::kAnomaly) {
    TIDELINE_TRY(const train::AnomalyResult result,
                 train::judge_anomalies(predicted, data, data.labels, options, score_threshold(configured)));
    return print(train::anomaly_json(result), train::anomaly_table(result));
  }
  TIDELINE_TRY(const train::RegressionResult result, train::judge_regression(predicted, data, options));
  TIDELINE_CHECK_OK(print(train::regression_json(result), train::regression_table(result)));
  if (is_prose(context)) fmt::print("{} samples\n", result.samples);
  return {};
}

}  // namespace tideline::app
