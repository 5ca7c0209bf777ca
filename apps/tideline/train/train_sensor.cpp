#include "train_sensor.h"

#include <cmath>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/yaml_edit/yaml_edit.h"
#include "options/model_options.h"
#include "options/train_options.h"
#include "train_job.h"

namespace tideline::app {
namespace {

// "above 3 or below 1"
std::string thresholds_text(const nlohmann::json& thresholds) {
  std::vector<std::string> parts;
  for (const auto& [key, value] : thresholds.items()) parts.push_back(fmt::format("{} {}", key, value.dump()));
  return parts.empty() ? "none" : fmt::format("{}", fmt::join(parts, " or "));
}

// The model does not store the keys of --readings, so its source needs them too.
std::string source_to_watch(std::string readings) {
  // Messages are UTF-8, whatever the recording was.
  if (auto without = edit_yaml(readings, "--readings", {"encoding"}, std::nullopt)) readings = std::move(*without);
  std::vector<std::string> lines = split(readings, '\n');
  std::erase(lines, "");
  const std::string joined = fmt::format("{}", fmt::join(lines, readings.starts_with('{') ? " " : ", "));
  std::string_view keys = trim_blanks(joined);
  if (keys.starts_with('{') && keys.ends_with('}')) keys = trim_blanks(keys.substr(1, keys.size() - 2));
  return keys.empty() ? "mqtt://BROKER/TOPIC" : shell_word(fmt::format("{{mqtt: \"BROKER:1883\", topic: TOPIC, {}}}", keys));
}

void print_closed_form(const nlohmann::json& made, const std::string& out) {
  using report::Table;
  Table table(
      {{"field", "field", Table::kLeft}, {"normal average from", "low"}, {"to", "high"}, {"checks", "checks", Table::kLeft}});
  const auto text = [](double limit) {
    return std::abs(limit) >= 1e4 && std::abs(limit) < 1e15 ? fmt::format("{:.0f}", limit) : fmt::format("{:.5g}", limit);
  };
  for (const nlohmann::json& field : made.at("normal")) {
    const double low = field.at("low"), high = field.at("high");
    const std::vector<std::string> checks = field.at("checks");
    table.add({field.value("field", ""), text(low), text(high), fmt::format("{}", fmt::join(checks, ", "))});
  }
  fmt::print("Trained on windows of {} readings.\n\n{}\n{}/report.html shows the recording, its scores and the threshold.",
             made.value("window", 0), table.text(), out);
}

void print_network(const Context& context, const nlohmann::json& trained, const report::Table& errors) {
  const nlohmann::json &made = trained.at("sensor_model"), &result = trained.at("final");
  const std::vector<std::string> fields = made.at("fields");
  fmt::print("Trained on windows of {} readings of {}.\n\n{} on the held-out last fifth ({} windows):\n", made.value("window", 0),
             fmt::join(fields, ", "),
             made.contains("forecast") ? fmt::format("Forecast error at horizon {}", made.value("horizon", 0))
                                       : "Reconstruction error, in standard deviations,",
             result.value("samples", 0));
  print_table(context, errors);
  if (result.contains("anomaly"))
    fmt::print("\nHeld-out anomaly scores: median {:.3g}, largest {:.3g}.", result.at("anomaly").value("median_score", 0.0),
               result.at("anomaly").value("largest_score", 0.0));
}

void print_sensor_model(const Context& context, const nlohmann::json& trained, const std::string& out) {
  const nlohmann::json &made = trained.at("sensor_model"), &result = trained.at("final"), &baselines = result.at("baselines");
  report::Table table({{"predictor", "predictor", report::Table::kLeft}, {"MAE", "mae"}, {"RMSE", "rmse"}});
  const auto add = [&](const char* name, const nlohmann::json& errors) {
    const double mae = errors.at("mae"), rmse = errors.at("rmse");
    table.add({name, {fmt::format("{:.4g}", mae), mae}, {fmt::format("{:.4g}", rmse), rmse}});
  };
  add("model", result);
  if (baselines.contains("last_value")) add("last value", baselines.at("last_value"));
  add("mean", baselines.at("mean"));
  if (!is_prose(context)) return print_table(context, table);
  if (made.contains("normal"))
    print_closed_form(made, out);
  else
    print_network(context, trained, table);
  fmt::print("\nAlerts: {}", thresholds_text(made.at("thresholds")));
  if (made.at("thresholds") != made.at("suggested"))
    fmt::print(" (your edit is kept; suggested: {})", thresholds_text(made.at("suggested")));
  fmt::print(". Change that in {0}/model.yaml.\n\nNext, and after each change:\n  tideline watch {1} {2} --site DIR\n", out,
             suggested_word(out), source_to_watch(made.value("readings", "")));
  const std::vector<std::string> keys = made.at("fields");
  fmt::print("Messages need the key{} {}; `fields` in the source names others.\n", keys.size() == 1 ? "" : "s",
             printable(fmt::format("{}", fmt::join(keys, ", ")), 400));
}

}  // namespace

void add_sensor_options(CLI::App& command, SensorArguments& arguments) {
  constexpr unsigned kReadingsMax = train::kHorizonMax;
  train::SensorModelRequest& request = arguments.request;
  command.get_option("job")->description(
      "Job file (docs/formats/job.md); a CSV file of readings with --anomaly or --forecast; a model with --new-head");
  command.get_option("--out")->description("Folder for the trained model and its report");
  CLI::Option* const anomaly =
      command.add_flag("--anomaly", arguments.anomaly, "Train an anomaly detector on a file of normal readings");
  command.add_flag("--autoencoder", request.autoencoder,
                   "With --anomaly: train an autoencoder instead of the closed-form model; needs tideline-train");
  CLI::Option* const forecast =
      command.add_option("--forecast", request.forecast, "Train a forecast of this column of a file of readings");
  forecast->type_name("COLUMN")->excludes("--anomaly");
  for (CLI::Option* option : {anomaly, forecast})
    for (const char* other : {"--new-head", "--add-exit", "--joint", "--compare", "--cluster", "--report", "--resume"})
      option->excludes(other);
  command.add_option("--horizon", request.horizon, "With --forecast: how many readings ahead (default: 1)")
      ->check(CLI::Range(1U, kReadingsMax));
  command.add_option("--window", request.window, "With --anomaly or --forecast: readings in a window (default: 32)")
      ->check(CLI::Range(4U, kReadingsMax));
  command.add_option("--fields", request.fields, "With --anomaly or --forecast: the input columns (default: all numeric ones)")
      ->type_name("COLUMN,..")
      ->delimiter(',')
      ->further([](const std::string&) { return false; });
  command
      .add_option("--readings", request.readings,
                  "With --anomaly or --forecast: how to parse the file, such as '{sensor: pump, decimal: comma}'")
      ->type_name("KEYS");
}

Status check_sensor_options(const SensorArguments& arguments) {
  const train::SensorModelRequest& request = arguments.request;
  if (request.horizon && !request.forecast) return Error{ErrorCode::kInvalidArgument, "--horizon needs --forecast"};
  if (request.autoencoder && !arguments.anomaly) return Error{ErrorCode::kInvalidArgument, "--autoencoder needs --anomaly"};
  if (!arguments.is_wanted() && (request.window || !request.fields.empty() || !request.readings.empty()))
    return Error{ErrorCode::kInvalidArgument, "--window, --fields and --readings need --anomaly or --forecast"};
  return {};
}

Status run_sensor_training(const Context& context, const SensorArguments& arguments, const std::string& file,
                           const std::string& out) {
  if (file.empty() || file.ends_with(".yaml") || file.ends_with(".yml"))
    return Error{ErrorCode::kInvalidArgument,
                 "give a file of readings: tideline train --anomaly FILE.csv, or tideline train --forecast COLUMN FILE.csv"};
  if (context.credentials)
    return Error{ErrorCode::kInvalidArgument, "--anomaly and --forecast train on this machine; leave out --trust"};
  train::SensorModelRequest request = arguments.request;
  request.file = file;
  request.out = out;
  const auto run = [&](const train::Job& job, const std::string& folder) -> Status {
    TIDELINE_TRY(const std::string program, training_program());
    const auto weights = train_job(context, program, job, folder, "the model");
    return weights ? Status() : Status(weights.error());
  };
  const auto note = [&](const std::string& text) { print_note(context, text); };
  TIDELINE_TRY(const nlohmann::json trained, train::train_sensor_model(std::move(request), {.run = run, .note = note}));
  if (context.output == Output::kJson)
    fmt::print("{}\n", trained.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  else
    print_sensor_model(context, trained, out);
  return {};
}

}  // namespace tideline::app
