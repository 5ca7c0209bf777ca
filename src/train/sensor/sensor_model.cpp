#include "train/sensor/sensor_model.h"

#include <algorithm>
#include <cmath>
#include <filesystem>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/platform/writable.h"
#include "core/series/renamed_state.h"
#include "core/yaml_edit/yaml_edit.h"
#include "models/output/value_section.h"
#include "models/zoo/series.h"
#include "train/anomaly/input_name.h"
#include "train/files/result_files.h"
#include "train/sensor/closed_form.h"
#include "train/sensor/recording.h"

namespace tideline::train {
namespace {

using Json = nlohmann::json;

// A short file halves the window, down to the least.
constexpr std::uint32_t kUsualWindow = 32, kLeastWindow = 8;
// Fewer held-out windows say nothing about normal scores.
constexpr std::size_t kWindowsMin = 20;
// These bound the training time, whatever the length of the file.
constexpr std::size_t kWindowsMax = 30'000, kSteps = 4000, kBatch = 32, kEpochsMax = 100;
// New normal data exceeds an autoencoder's held-out scores now and then, and a site scores far more windows than a test does.
constexpr double kScoreMargin = 2;
// Of the recorded range, on either side.
constexpr double kRangeMargin = 0.1;
// The largest held-out score over the median, from which the data hardly is all normal.
constexpr double kSuspectSpread = 20;

Error invalid(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }
std::string text_of_json(const Json& json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }
Json member(const Json& json, const std::string& pointer) {
  const Json::json_pointer at(pointer);
  return json.contains(at) ? json.at(at) : Json();
}

struct ModelFolder {
  std::string config;  // the text of model.yaml
  SignalSection input;
  std::vector<ValueSection> values;
  Json report = Json::object();
};

Result<ModelFolder> folder_of_config(std::string config, const std::string& file) {
  ModelFolder folder{.config = std::move(config)};
  TIDELINE_TRY(const YamlNode root, parse_yaml(folder.config, file));
  TIDELINE_TRY(YamlMap map, root.map());
  TIDELINE_TRY(folder.input, read_signal_section(map.required("input")));
  TIDELINE_TRY(folder.values, read_value_sections(map.required("values")));
  return folder;
}

Result<ModelFolder> read_model_folder(const std::string& path) {
  TIDELINE_TRY(std::string config, read_file(path + "/model.yaml", limits::kYamlFileBytesMax));
  TIDELINE_TRY(ModelFolder folder, folder_of_config(std::move(config), path + "/model.yaml"));
  TIDELINE_TRY(const std::string report, read_file(path + "/report.json", limits::kConfigFileBytesMax));
  TIDELINE_TRY(folder.report, parse_json(report, path + "/report.json"));
  return folder;
}

// Completes the request from the model that is retrained, if there is one.
Result<std::optional<ModelFolder>> find_earlier_model(SensorModelRequest& request) {
  const auto has = [&](const char* name) {
    std::error_code ignored;
    return std::filesystem::exists(request.out + name, ignored);
  };
  if (!has("/model.yaml") && (!has("/model.onnx") || has("/report.json"))) return std::optional<ModelFolder>();
  const std::string refusal = fmt::format("'{}' holds another kind of model: choose another --out", printable(request.out, 400));
  if (!has("/report.json")) return invalid(refusal);
  TIDELINE_TRY(ModelFolder earlier, read_model_folder(request.out));
  const Json made = member(earlier.report, "/sensor_model"), horizon = member(made, "/horizon");
  if (!made.is_object() || member(made, "/forecast") != (request.forecast ? Json(*request.forecast) : Json()))
    return invalid(refusal);
  // The two scores have different scales, so an edited threshold would not carry over.
  const bool is_closed_form = member(made, "/method") == kClosedFormMethod;
  if (request.autoencoder && is_closed_form) return invalid(refusal);
  request.autoencoder = !request.forecast && !is_closed_form;
  if (horizon.is_number_unsigned() && horizon <= kHorizonMax) {
    // The indices of its values count the steps of the horizon.
    if (request.horizon && horizon != *request.horizon) return invalid(refusal + ", or --horizon " + horizon.dump());
    request.horizon = horizon.get<std::uint32_t>();
  }
  if (!request.window) request.window = earlier.input.length;
  if (request.fields.empty()) request.fields = earlier.input.field_names;
  if (const Json keys = member(made, "/readings"); request.readings.empty() && keys.is_string()) request.readings = keys;
  if (earlier.input.ranges.size() > 1 && request.fields != earlier.input.field_names)
    return invalid("`range` in model.yaml is for other fields: edit `fields` and `range` there, and leave out --fields");
  return std::optional(std::move(earlier));
}

Result<std::uint32_t> choose_window(const SensorModelRequest& request, const Recording& recording) {
  for (std::uint32_t window = request.window.value_or(kUsualWindow);; window /= 2) {
    const std::size_t span = window + request.horizon.value_or(0);
    if (std::min(recording.count_windows(recording.train, span), recording.count_windows(recording.test, span)) >= kWindowsMin)
      return window;
    if (request.window || window <= kLeastWindow)
      return invalid(fmt::format("{} is too short: windows of {} need about {} readings without a gap ({}{}{})",
                                 printable(request.file, 400), window, 5 * (span + kWindowsMin), recording.columns,
                                 recording.columns.empty() ? "" : "; ", recording.account(window, 1)));
  }
}

// "cellar_plug_power" for sensor.cellar_plug_power; of several entities, the words with which they all end.
std::string quantity_of(const std::vector<std::string>& entities) {
  std::string name = entities.front().substr(entities.front().find('.') + 1);
  const auto has_name = [&](const std::string& entity) {
    return entity == name || entity.ends_with("." + name) || entity.ends_with("_" + name);
  };
  while (!name.empty() && !std::ranges::all_of(entities, has_name)) name.erase(0, std::min(name.find('_'), name.size() - 1) + 1);
  return name.empty() || name == "state" ? "value" : name;
}

// Adds a `gap` to request.readings where the recording needs one.
Result<Recording> read_request(SensorModelRequest& request, SignalSection input, const SensorModelControl& control) {
  const bool has_earlier_fields = input.field_names == request.fields;
  RecordingOptions options{.input = std::move(input)};
  options.input.field_names = request.fields;
  if (!request.readings.empty()) {
    TIDELINE_TRY(const YamlNode root, parse_yaml(request.readings, "--readings"));
    TIDELINE_TRY(YamlMap map, root.map());
    TIDELINE_CHECK_OK(read_recording_keys(map, options));
    TIDELINE_CHECK_OK(map.finish());
  }
  if (has_earlier_fields && std::ranges::count(request.fields, options.format.sensor) > 0)
    return invalid(
        fmt::format("the model in this folder has '{}' as a field, so a new machine would alert: train into a new folder",
                    printable(options.format.sensor)));
  const auto read = [&] { return read_recording(request.file, options, !request.forecast && !request.autoencoder); };
  TIDELINE_TRY(Recording recording, read());
  if (recording.fitting_gap_s > 0) {
    const std::string gap = fmt::format("{}s", recording.fitting_gap_s);
    control.note(fmt::format(
        "the sensor reports at uneven intervals, so only a pause of over {} counts as a gap; give the source that `gap` too",
        gap));
    TIDELINE_TRY(request.readings, request.readings.empty() ? Result<std::string>("{gap: " + gap + "}")
                                                            : edit_yaml(request.readings, "--readings", {"gap"}, gap));
    options.rules.gap = std::chrono::seconds(recording.fitting_gap_s);
    TIDELINE_TRY(recording, read());
  }
  if (has_earlier_fields && options.input.tensor == series::kRenamedStateInput) recording.input_name = options.input.tensor;
  // In a device's messages `state` is something else, such as the position of a plug's relay.
  if (request.fields.empty() && !request.forecast && recording.fields == std::vector<std::string>{"state"} &&
      !recording.entities.empty()) {
    recording.fields = {quantity_of(recording.entities)};
    recording.input_name = series::kRenamedStateInput;
    control.note(
        fmt::format("the column 'state' is named '{}' after its entity; --fields KEY gives it the name that it has in messages",
                    printable(recording.fields.front())));
  }
  if (request.forecast && std::ranges::count(recording.fields, *request.forecast) == 0)
    return invalid(fmt::format("--forecast: '{}' is none of the fields: {}", printable(*request.forecast),
                               printable(fmt::format("{}", fmt::join(recording.fields, ", ")), 400)));
  if (!request.fields.empty()) return recording;
  const auto leave_out = [&](bool (Recording::*is_unfit)(std::size_t) const, std::string_view why) -> Status {
    std::vector<std::string> unfit, kept;
    for (std::size_t i = 0; i < recording.fields.size(); ++i)
      ((recording.*is_unfit)(i) && recording.fields[i] != request.forecast ? unfit : kept).push_back(recording.fields[i]);
    if (unfit.empty()) return {};
    const std::string note = fmt::format("left out columns that {}: '{}'; --fields chooses the columns", why,
                                         printable(fmt::format("{}", fmt::join(unfit, "', '")), 400));
    if (kept.empty()) return invalid("no column remains: " + note);
    control.note(note);
    options.input.field_names = std::move(kept);
    TIDELINE_TRY(recording, read());
    return {};
  };
  // A reading needs all its fields, so one sparse column can leave too few.
  if (!choose_window(request, recording)) TIDELINE_CHECK_OK(leave_out(&Recording::is_sparse, "mostly have no number"));
  // A counter leaves its recorded range for good, so every later window would be an anomaly.
  TIDELINE_CHECK_OK(leave_out(&Recording::is_counter, "count up or down"));
  std::vector<std::string> unclear;
  for (std::size_t i = 0; i < recording.fields.size(); ++i)
    if (recording.trends[i] == Trend::kOneWay && !request.forecast) unclear.push_back(recording.fields[i]);
  if (!unclear.empty())
    control.note(
        fmt::format("kept columns that change mostly in one direction: '{}'; omit any counter with --fields, or it will alert",
                    printable(fmt::format("{}", fmt::join(unclear, "', '")), 400)));
  return recording;
}

// The job that trains a network, from the files that train_network() writes into `folder`.
Result<Job> network_job(const SensorModelRequest& request, const Recording& recording, std::uint32_t window,
                        const std::string& folder) {
  const std::size_t windows = recording.count_windows(recording.train, window + request.horizon.value_or(0));
  // A hop that divides the machine's period would show the model only some of its phases.
  std::size_t hop = 1 + windows / kWindowsMax;
  while (hop % 2 == 0 || hop % 3 == 0 || hop % 5 == 0) ++hop;
  const std::size_t epochs = std::min(kEpochsMax, 1 + kSteps * kBatch * hop / windows);
  Json data{{"train", "csv:" + folder + "/train.csv"},
            {"test", "csv:" + folder + "/test.csv"},
            {"time", "none"},
            {"sensor", kRunColumn},
            {"decimal", "point"},
            {"target", "input"}};
  data["input"] = {{"window", {{"length", window}, {"hop", hop}}}, {"fields", recording.fields}};
  if (request.forecast) data["target"] = {{"fields", Json::array({*request.forecast})}, {"horizon", *request.horizon}};
  // With one worker, a round of fedavg is an epoch without any exchange of weights.
  const Json job{{"version", 1},
                 {"model", folder + "/start.onnx"},
                 {"loss", "mse"},
                 {"data", data},
                 {"strategy", {{"name", "fedavg"}, {"batch", kBatch}}},
                 {"optimiser", {{"name", "adam"}, {"rate", 0.003}, {"schedule", "cosine"}}},
                 {"rounds", epochs},
                 {"evaluate", {{"every", epochs}}}};
  return parse_job(text_of_json(job), "the generated job");
}

// `above` and `below`.
Json suggest_thresholds(const SensorModelRequest& request, const Recording& recording, const Json& result) {
  const auto rounded = [](double value) { return Json::parse(fmt::format("{:.6g}", value)); };
  const double margin = request.autoencoder ? kScoreMargin : 1;
  if (!request.forecast) return {{"above", rounded(margin * result.at("anomaly").at("suggested_threshold").get<double>())}};
  const auto field = static_cast<std::size_t>(std::ranges::find(recording.fields, *request.forecast) - recording.fields.begin());
  const auto [low, high] = recording.range_of(field);
  const Json above = rounded(high + kRangeMargin * (high - low)), below = rounded(low - kRangeMargin * (high - low));
  if (recording.is_counter(field) || above == below) return Json::object();
  return {{"above", above}, {"below", below}};
}

void warn_of_weak_result(const Json& result, const SensorModelControl& control) {
  const Json anomaly = member(result, "/anomaly");
  if (anomaly.is_object() && anomaly.value("largest_score", 0.0) > kSuspectSpread * anomaly.value("median_score", 0.0))
    control.note("some held-out windows score far above the others; if the file contains a fault, cut it out and train again");
  if (std::ranges::any_of(result.at("baselines"), [&](const Json& baseline) { return baseline.at("mae") <= result.at("mae"); }))
    control.note("the model does not beat the simple baseline; try a longer recording, or another --window");
}

std::uint32_t choose_hop(const std::optional<ModelFolder>& earlier, std::uint32_t length, double interval_ms) {
  if (earlier) return earlier->input.length == length ? earlier->input.hop : std::min(earlier->input.hop, length);
  // About one result a second from a fast sensor, and every reading in two windows.
  return static_cast<std::uint32_t>(std::clamp(interval_ms > 0 ? 1000 / interval_ms : 1, 1.0, length / 2.0));
}

// model.yaml for the new weights. `made` has the `suggested` thresholds, and gets those that are in effect.
Result<std::string> merge_config(const ModelFolder& trained, const std::optional<ModelFolder>& earlier,
                                 const Recording& recording, Json& made) {
  const ModelFolder& base = earlier ? *earlier : trained;
  const SignalSection& input = trained.input;
  std::vector<std::pair<std::string, std::optional<std::string>>> edits{
      {"input.mean", fmt::format("[{}]", fmt::join(input.mean, ", "))},
      {"input.std", fmt::format("[{}]", fmt::join(input.std, ", "))}};
  if (base.input.field_names != input.field_names) edits.emplace_back("input.fields", text_of_json(input.field_names));
  if (!earlier || base.input.length != input.length)
    edits.emplace_back("input.window", fmt::format("{{length: {}, hop: {}}}", input.length,
                                                   choose_hop(earlier, input.length, recording.interval_ms)));
  if (!recording.input_name.empty())
    edits.emplace_back("input.tensor", recording.input_name);
  else if (base.input.tensor == series::kRenamedStateInput)
    edits.emplace_back("input.tensor", std::nullopt);
  made["thresholds"] = Json::object();
  for (const auto& [key, limit] : {std::pair{"above", &ValueSection::above}, {"below", &ValueSection::below}}) {
    if (base.values.empty()) break;
    const std::optional<double> written = base.values.front().*limit;
    const std::string pointer = fmt::format("/suggested/{}", key);
    Json value = written ? Json(*written) : Json();
    if (!earlier || value == member(earlier->report, "/sensor_model" + pointer)) {
      value = member(made, pointer);
      edits.emplace_back(fmt::format("values.0.{}", key), value.is_null() ? std::nullopt : std::optional(value.dump()));
    }
    if (!value.is_null()) made["thresholds"][key] = value;
  }
  std::string config = base.config;
  for (const auto& [path, value] : edits) {
    TIDELINE_TRY(config, edit_yaml(config, "model.yaml", split(path, '.'), value));
  }
  return config;
}

struct NewModel {
  ModelFolder folder;
  std::string onnx;
  std::optional<ClosedForm> closed_form = {};
};

Result<NewModel> train_network(const SensorModelRequest& request, const Recording& recording, std::uint32_t window,
                               const SensorModelControl& control) {
  SeriesSize size{.fields = std::ssize(recording.fields), .length = window};
  // A code as large as the window would reconstruct anomalies too.
  size.outputs = static_cast<int>(request.horizon ? *request.horizon : std::min<std::int64_t>(8, size.fields * window / 4));
  TIDELINE_TRY(const TrainedModel start, series_model(request.forecast ? "series-forecaster" : "series-autoencoder", size, 1));
  TIDELINE_CHECK_OK(check_writable(request.out, start.onnx.size()));
  TIDELINE_TRY(const TempFolder work, TempFolder::make("tideline-sensor"));
  const std::string folder = std::filesystem::absolute(work.path()).string();
  TIDELINE_CHECK_OK(write_file_atomic(folder + "/start.onnx", with_input_name(start.onnx, recording.input_name)));
  TIDELINE_CHECK_OK(write_file_atomic(folder + "/train.csv", recording.csv(recording.train)));
  TIDELINE_CHECK_OK(write_file_atomic(folder + "/test.csv", recording.csv(recording.test)));
  TIDELINE_TRY(const Job job, network_job(request, recording, window, folder));
  TIDELINE_CHECK_OK(control.run(job, work.path()));
  NewModel trained;
  TIDELINE_TRY(trained.folder, read_model_folder(folder + "/trained"));
  TIDELINE_TRY(trained.onnx, read_file(folder + "/trained/model.onnx", limits::kTrainModelBytesMax));
  const Json result = member(trained.folder.report, "/final");
  if (!member(result, request.forecast ? "/baselines/mean/mae" : "/anomaly/suggested_threshold").is_number())
    return invalid("the trained model gives no finite results on the held-out readings: remove extreme values from the file");
  warn_of_weak_result(result, control);
  return trained;
}

Result<NewModel> fit_closed_form(const SensorModelRequest& request, const Recording& recording, std::uint32_t window,
                                 const SensorModelControl& control) {
  TIDELINE_TRY(ClosedForm fitted, ClosedForm::fit(recording, window));
  TIDELINE_CHECK_OK(check_writable(request.out, fitted.onnx().size()));
  TIDELINE_TRY(ModelFolder folder, folder_of_config(fitted.config(), "the generated model.yaml"));
  TIDELINE_TRY(const Job job, network_job(request, recording, window, "."));
  folder.report = fitted.report(job, request.file);
  for (const std::string& note : fitted.notes()) control.note(note);
  return NewModel{std::move(folder), fitted.onnx(), std::move(fitted)};
}

}  // namespace

Result<Json> train_sensor_model(SensorModelRequest request, const SensorModelControl& control) {
  TIDELINE_TRY(auto earlier, find_earlier_model(request));
  if (request.forecast && !request.horizon) request.horizon = 1;
  TIDELINE_TRY(const Recording recording, read_request(request, earlier ? earlier->input : SignalSection(), control));
  TIDELINE_TRY(const std::uint32_t window, choose_window(request, recording));
  if (!recording.columns.empty()) control.note("columns: " + recording.columns);
  control.note(recording.account(window, choose_hop(earlier, window, recording.interval_ms)));
  if (!recording.disjoint.empty())
    control.note(recording.disjoint +
                 ". All sensors share the model's ranges, so one that reads like the other may not alert. Different quantities "
                 "need their own columns, or one model each");
  const auto train = request.forecast || request.autoencoder ? train_network : fit_closed_form;
  TIDELINE_TRY(const NewModel model, train(request, recording, window, control));
  const ModelFolder& trained = model.folder;

  Json made{{"fields", recording.fields},
            {"window", trained.input.length},
            {"suggested", suggest_thresholds(request, recording, trained.report.at("final"))}};
  if (!request.forecast) made["method"] = model.closed_form ? kClosedFormMethod : "autoencoder";
  if (model.closed_form) made.update(model.closed_form->summary());
  if (request.forecast) made.update({{"forecast", *request.forecast}, {"horizon", *request.horizon}});
  if (!request.readings.empty()) made["readings"] = request.readings;
  // The file may have been edited during training.
  TIDELINE_TRY(earlier, find_earlier_model(request));
  TIDELINE_TRY(const std::string config, merge_config(trained, earlier, recording, made));
  Json report = trained.report;
  report.update({{"sensor_model", made}, {"model", request.out + "/model.onnx"}});
  // The largest comes first, so that a full disk leaves the earlier model whole.
  if (model.closed_form) TIDELINE_CHECK_OK(write_file_atomic(request.out + "/model.readings", model.closed_form->readings()));
  TIDELINE_CHECK_OK(write_result({request.out + "/model", model.onnx, config}, control.note));
  TIDELINE_CHECK_OK(write_file_atomic(request.out + "/report.json", text_of_json(report) + "\n"));
  if (model.closed_form) {
    const std::string page = model.closed_form->page(std::filesystem::path(request.file).filename().string(),
                                                     made.at("thresholds").value("above", kAnomalyThreshold));
    TIDELINE_CHECK_OK(write_file_atomic(request.out + "/report.html", page));
  }
  return report;
}

}  // namespace tideline::train
