// tideline evaluate: a classifier's accuracy, a regression's errors or an anomaly score's quality on a data set.
#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "cli/page_file.h"
#include "commands.h"
#include "control/api/detector_accuracy.h"
#include "control/api/found_config.h"
#include "core/base/text.h"
#include "core/platform/source.h"
#include "evaluate_exits.h"
#include "evaluate_page.h"
#include "evaluate_targets.h"
#include "models/data/class_folders.h"
#include "models/data/recordings.h"
#include "models/engine/devices.h"
#include "models/evaluate/evaluate.h"
#include "models/input/normalisation.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/load.h"
#include "models/model/noise_op.h"
#include "models/model/own_label.h"
#include "options/device_option.h"
#include "options/hub_models.h"
#include "options/model_options.h"

namespace tideline::app {
namespace {

struct EvaluateArguments {
  std::string model;
  std::string data;
  std::string config;
  std::string exit;
  std::string codec = "raw";
  bool exits = false;
  std::string measure = "entropy";
  std::string svg;
  std::string curve;
  std::string report;
  std::optional<double> mean;
  std::optional<double> std;
  int threads = 1;
  std::string device;
  TargetArguments targets;
};

// `classes`: their names, where they are known.
void print_evaluation(const Context& context, const train::Evaluation& result, const std::vector<std::string>& classes) {
  if (context.output == Output::kJson) {
    nlohmann::json json{{"accuracy", result.accuracy()},
                        {"loss", result.loss ? nlohmann::json(*result.loss) : nlohmann::json()},
                        {"samples", result.samples},
                        {"confusion", result.confusion}};
    if (!classes.empty()) json["classes"] = classes;
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    return;
  }
  print_table(context, evaluation_table(result, classes));
  if (is_prose(context)) fmt::print("{}\n", evaluation_text(result));
}

// The output that is judged, as the model's first one.
Result<ModelOptions> model_options(const EvaluateArguments& arguments, const Configured& configured) {
  // Without the input section, which would fix the batch too.
  ModelOptions options{.shapes = configured.shapes, .input = std::nullopt, .outputs = {}, .exits = configured.exit_names()};
  options.noise = configured.noise;
  if (configured.output) options.outputs = configured.output->tensors;
  if (options.outputs.size() > 1)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} names {} outputs, but a classifier has one: set it as `tensor` in the output section",
                             source_name(arguments.config), options.outputs.size())};
  if (arguments.exit.empty()) return options;
  const std::vector<std::string> exits = std::exchange(options.exits, {});
  if (std::find(exits.begin(), exits.end(), arguments.exit) == exits.end())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--exit {}: {}", printable(arguments.exit),
                             exits.empty() ? "give the model's exits with --config model.yaml"
                                           : fmt::format("the exits of {} are: {}", source_name(arguments.config),
                                                         printable(fmt::format("{}", fmt::join(exits, ", ")), 400)))};
  options.outputs = {arguments.exit};
  return options;
}

// A label counts by its position among the classes, as in results. Scores stay as they are, since the loss needs all of them.
Status settle_own_label(const Context& context, Model& model, const Configured& configured) {
  const std::optional<OwnLabel>& label = own_label(model);
  if (!label || !configured.output) return {};
  const std::string& judged = model.graph().tensor(model.graph().outputs.front()).spec.name;
  if (judged == label->output) return rank_by_own_label(model, configured.output->steps);
  if (judged == label->scores && !label->is_top_score)
    print_note(context, fmt::format("the top score in '{}' is evaluated, which need not be the model's label; to evaluate the "
                                    "label, set `tensors: [{}]` and `steps: [argmax]` in the output section",
                                    printable(label->scores), printable(label->output)));
  return {};
}

void note_output(const Context& context, const Model& model, const Configured& configured) {
  const std::size_t outputs = model.graph().outputs.size() - configured.exit_names().size();
  if (configured.output && !configured.output->tensors.empty()) return;
  if (model.graph().outputs.size() < 2 || outputs < 2) return;
  std::vector<std::string_view> names;
  for (std::size_t i = 0; i < outputs; ++i) names.emplace_back(model.graph().tensor(model.graph().outputs[i]).spec.name);
  print_note(context, fmt::format("the model has {} outputs, and the first one is evaluated: {}; to choose another, set `tensor` "
                                  "in the output section (--config)",
                                  outputs, printable(fmt::format("{}", fmt::join(names, ", ")), 400)));
}

// What the bytes of samples become: by hand, or as the input section says.
Result<train::EvaluateOptions> options_of(const Context& context, const EvaluateArguments& arguments,
                                          const std::optional<InputSection>& section, const train::DataSet& data) {
  const bool is_by_hand = arguments.mean || arguments.std;
  const auto mean = static_cast<float>(arguments.mean.value_or(0)), std = static_cast<float>(arguments.std.value_or(1));
  if (const std::string problem = normalisation_problem({&mean, 1}, {&std, 1}); !problem.empty())
    return Error{ErrorCode::kInvalidArgument, "--mean and --std: " + problem};
  if (is_by_hand && (section || arguments.data.starts_with(train::kRecordingsPrefix)))
    print_note(context, "--mean and --std have no effect: the input section of --config has its own");
  else if (is_by_hand && data.samples.spec.dtype != DType::kUint8)
    print_note(context, "--mean and --std have no effect: the samples are floating-point numbers, which are used unchanged");
  if (!section) return train::EvaluateOptions{.mean = mean, .std = std};
  if (section->channels != ChannelOrder::kGrey && data.classes.empty() && data.samples.spec.dtype == DType::kUint8)
    return Error{
        ErrorCode::kInvalidArgument,
        "evaluate takes mean and std of bytes from an input section with `channels: grey`; give --mean and --std instead"};
  return train::EvaluateOptions{.mean = section->mean[0], .std = section->std[0]};
}

// With the numbers that the model has for its classes, where it says their names.
Result<train::DataSet> read_samples(const Context& context, const EvaluateArguments& arguments, const Configured& configured,
                                    const Model& model, const train::Target& target, const std::vector<std::string>& labels) {
  const InputSection* const section = configured.section ? &*configured.section : nullptr;
  TIDELINE_TRY(const Codec codec, find_codec(arguments.codec));
  if (!codec.is_raw() && codec.scheme != Scheme::kJpeg)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("--codec: evaluate does not split the model, so only jpeg:QUALITY applies; `tideline profile --codecs {}` "
                    "measures that codec at every cut",
                    arguments.codec)};
  const bool has_recordings = arguments.data.starts_with(train::kRecordingsPrefix);
  if (has_recordings || target.kind != train::TargetKind::kClass) {
    if (!codec.is_raw()) return Error{ErrorCode::kInvalidArgument, "--codec applies to classifiers of images"};
    TIDELINE_TRY(train::DataSet data, has_recordings
                                          ? read_recorded_samples(arguments.targets, target, arguments.data, configured, model)
                                          : train::read_data_for(target, arguments.data, section));
    for (const std::string& text : data.notes) print_note(context, text);
    return data;
  }
  std::vector<std::string> notes, classes;
  if (!labels.empty()) {
    TIDELINE_TRY(const std::vector<std::string> folders, train::class_names(arguments.data));
    if (!folders.empty()) {
      TIDELINE_TRY(classes, train::classes_by_labels(folders, labels, notes));
    }
  }
  TIDELINE_TRY(train::DataSet data, train::read_data(arguments.data, section, classes, codec));
  data.notes.insert(data.notes.end(), notes.begin(), notes.end());
  for (const std::string& text : data.notes) print_note(context, text);
  return data;
}

constexpr std::array kMeasures{ExitMeasure::kEntropy, ExitMeasure::kMargin, ExitMeasure::kProbability};

// REQUIRES: one of theirs.
ExitMeasure measure_named(const std::string& name) {
  return *std::find_if(kMeasures.begin(), kMeasures.end(), [&](ExitMeasure each) { return to_string(each) == name; });
}

constexpr std::string_view kBoxesPrefix = "boxes:";

Status evaluate_boxes(const Context& context, const CLI::App& command, const EvaluateArguments& arguments) {
  for (const std::string& flag : command.given_options())
    if (flag != "--data" && flag != "--config" && flag != "--threads" && flag != "--output")
      CLI::refuse(flag, "does not apply to boxes:");
  const ModelArguments model{.model = arguments.model,
                             .config = arguments.config,
                             .input = arguments.data.substr(kBoxesPrefix.size()),
                             .threads = arguments.threads};
  TIDELINE_TRY(const DetectorAccuracy measured, measure_detector(model, caller_of(context)));
  report::Table table({{"class", "class", report::Table::kLeft},
                       {"labelled", "labelled"},
                       {"found", "found"},
                       {"matched", "matched"},
                       {"AP50", "ap50"},
                       {"AP", "ap"}});
  nlohmann::json json{{"samples", measured.images}, {"map50", measured.map50}, {"map", measured.map}};
  for (const auto& one : measured.classes) {
    const auto id = static_cast<std::size_t>(one.class_id);
    const std::string name = id < measured.labels.size() ? measured.labels[id] : std::to_string(one.class_id);
    const auto share = [&](double value) { return one.labelled > 0 ? value : std::nan(""); };
    const auto cell = [&](double value) {
      return report::Table::Cell(one.labelled > 0 ? fmt::format("{:.3f}", value) : "-", share(value));
    };
    table.add({name, one.labelled, one.found, one.matched, cell(one.ap50), cell(one.ap)});
    json["by_class"].push_back({{"class", name},
                                {"labelled", one.labelled},
                                {"found", one.found},
                                {"matched", one.matched},
                                {"ap50", share(one.ap50)},
                                {"ap", share(one.ap)}});
  }
  if (context.output == Output::kJson)
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  else
    print_table(context, table);
  if (is_prose(context))
    fmt::print("mAP50 {:.3f}, mAP {:.3f} on {} images, at the score threshold of model.yaml\n", measured.map50, measured.map,
               measured.images);
  return {};
}

Status run_evaluate(const Context& context, const EvaluateArguments& arguments) {
  if (!arguments.exits &&
      (!arguments.svg.empty() || !arguments.curve.empty() || measure_named(arguments.measure) != ExitMeasure::kEntropy))
    return Error{ErrorCode::kInvalidArgument, "--by, --svg and --curve need --exits"};
  TIDELINE_TRY(const train::Target target, target_of(arguments.targets, arguments.data));
  ModelArguments given{.model = arguments.model, .config = arguments.config, .threads = arguments.threads};
  std::optional<FoundConfig> found;
  if (arguments.data.starts_with("images:")) {
    TIDELINE_TRY(found, FoundConfig::for_pictures(caller_of(context), given, ""));
  }
  if (given.config.empty() && arguments.data.starts_with(train::kRecordingsPrefix))
    given.config = input_config_beside(given.model);
  TIDELINE_TRY(Configured configured, configure(given));
  const std::vector<std::string> labels = configured.output ? configured.output->labels : std::vector<std::string>();
  TIDELINE_TRY(const ModelOptions wanted, model_options(arguments, configured));
  TIDELINE_TRY(Model model, read_model(arguments.model, wanted));
  TIDELINE_CHECK_OK(settle_own_label(context, model, configured));
  TIDELINE_CHECK_OK(check_noise_op(model.graph(), {}, ShapeOps::kIgnore));
  if (model.graph().noise) print_note(context, "each sample gets " + describe(*model.graph().noise));
  if (arguments.exit.empty()) note_output(context, model, configured);
  std::optional<InputSection>& section = configured.section;
  // A model that takes bytes normalises them itself.
  const Graph& graph = model.graph();
  if (section && graph.inputs.size() == 1 && graph.tensor(graph.inputs.front()).spec.dtype == DType::kUint8)
    section->dtype = DType::kUint8;
  if (configured.signal && !arguments.data.starts_with(train::kRecordingsPrefix))
    print_note(context, "the input section of --config applies to csv: only; these samples are used unchanged");
  TIDELINE_TRY(const train::DataSet data, read_samples(context, arguments, configured, model, target, labels));
  TIDELINE_TRY(const train::EvaluateOptions options, options_of(context, arguments, section, data));
  const std::string name = std::filesystem::path(arguments.model).filename().string();
  if (arguments.exits)
    return evaluate_exits(context,
                          {.model = arguments.model,
                           .config = given.config,
                           .title = fmt::format("{} on {}", name, arguments.data),
                           .measure = measure_named(arguments.measure),
                           .svg = arguments.svg,
                           .report = arguments.report,
                           .curve = arguments.curve,
                           .threads = arguments.threads},
                          configured, data, options);
  TIDELINE_TRY(const auto engine, make_engine({.threads = arguments.threads}, arguments.device));
  std::vector<std::string> notes;
  const auto judge = [&](const auto& compute) {
    Progress progress(context, "evaluating", data.size());
    const train::EvaluateControl control{.cancel = context.interrupted,
                                         .progress = [&](std::size_t done, std::size_t) { progress.advance_to(done); },
                                         .note = [&](const std::string& text) { notes.push_back(text); }};
    return compute(*engine, model, data, options, control);
  };
  if (target.kind != train::TargetKind::kClass) {
    TIDELINE_TRY(const train::Predictions predicted, judge(train::predict));
    for (const std::string& text : notes) print_note(context, text);
    return print_predictions(context, {target, fmt::format("{} on {}", name, arguments.data), arguments.report}, configured,
                             predicted, data, options);
  }
  TIDELINE_TRY(const train::Evaluation result, judge(train::evaluate));
  for (const std::string& text : notes) print_note(context, text);
  if (!data.classes.empty() && labels.empty() && data.classes.size() != result.confusion.size())
    print_note(
        context,
        fmt::format("there are {} class folders, and the model has {} classes: the folders are numbered in the order of their "
                    "names. If some are missing, give the names of all classes as `labels` of the output section (--config)",
                    data.classes.size(), result.confusion.size()));
  const std::vector<std::string>& classes = data.classes.empty() ? labels : data.classes;
  print_evaluation(context, result, classes);
  const std::string part = arguments.exit.empty() ? "" : " (exit " + arguments.exit + ")";
  return write_evaluation_page(context, arguments.report, fmt::format("{}{} on {}", name, part, arguments.data), result, classes);
}

}  // namespace

void add_evaluate_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("evaluate", "Measure a model's accuracy or error on a data set");
  const auto arguments = std::make_shared<EvaluateArguments>();
  command.add_option("model", arguments->model, std::string(kModelHelp) + "; -: standard input")->required()->type_name("MODEL");
  command
      .add_option("--data", arguments->data, "idx:PREFIX, npy:FOLDER, images:FOLDER, csv:FOLDER, or for a detector boxes:FOLDER")
      ->required()
      ->type_name("DATA");
  command.add_option("--config", arguments->config, "model.yaml: preprocessing, the output to evaluate, class names")
      ->type_name("FILE");
  command
      .add_option("--exit", arguments->exit, "Evaluate this early exit of model.yaml (an output name) instead of the whole model")
      ->type_name("NAME");
  command
      .add_flag("--exits", arguments->exits,
                "Evaluate all early exits of model.yaml: accuracy, exit rate, bytes and time at each threshold")
      ->excludes("--exit");
  std::vector<std::string> measures;
  for (const ExitMeasure each : kMeasures) measures.emplace_back(to_string(each));
  command.add_option("--by", arguments->measure, "With --exits: the confidence measure that the threshold applies to")
      ->check(CLI::IsMember(measures))
      ->capture_default_str();
  command
      .add_option("--codec", arguments->codec, "Pass each resized image through this codec, as a hop does; needs images:FOLDER")
      ->type_name("jpeg:QUALITY");
  command.add_option("--svg", arguments->svg, "Also write a figure, with --exits")->type_name("FILE");
  command
      .add_option("--curve", arguments->curve,
                  "With --exits: write the results per threshold, for `exit_curve` in model.yaml, so that the planner can choose "
                  "the threshold")
      ->type_name("FILE");
  command.add_option("--mean", arguments->mean,
                     "Mean for byte samples, which are normalised as (byte / 255 - mean) / std (default: 0)");
  command.add_option("--std", arguments->std, "See --mean (default: 1)");
  command.add_option("--threads", arguments->threads, "Threads per inference run")->capture_default_str();
  add_device_option(command, arguments->device)->excludes("--exits");
  add_target_options(command, arguments->targets);
  add_report_option(command, arguments->report, "accuracy by class and confusion matrix");
  add_output_option(command, context, true);
  command.footer(
      "Data formats: docs/formats/job.md. JSON output: docs/internals/formats/other-output.md\n"
      "    accuracy (0 to 1), loss (mean cross-entropy; null without scores),\n"
      "    samples, confusion [label][prediction], and classes, their names, where they are known.\n"
      "    With --exits: samples, time_ms and flops (without exits), thresholds [{threshold, accuracy, exits [{output, left, "
      "accuracy, bytes}],\n"
      "    flops, time_ms, speed_up}], and gates, the same for the gates of model.yaml; shares are {value, low, high}.\n"
      "    With --target: samples, mae, rmse, and the same for baselines {mean, last_value}. With --anomaly: auc, baseline_auc,\n"
      "    suggested_threshold, false_alerts, detected. With boxes: samples, map50, map, by_class.\n"
      "Examples:\n"
      "  tideline evaluate trained/model.onnx --config trained/model.yaml --data csv:meter/test --target power --horizon 12\n"
      "  tideline evaluate with-exit/model.onnx --config with-exit/model.yaml --data idx:build/third_party/fashion-mnist/t10k "
      "--exits\n"
      "  tideline evaluate lenet5.onnx --data idx:build/third_party/fashion-mnist/t10k --mean 0.286 --std 0.353");
  on_run(command, context, [&context, &command, arguments]() -> Status {
    TIDELINE_CHECK_OK(fetch_model(context, arguments->model));
    if (arguments->data.starts_with(kBoxesPrefix)) return evaluate_boxes(context, command, *arguments);
    return run_evaluate(context, *arguments);
  });
}

}  // namespace tideline::app
