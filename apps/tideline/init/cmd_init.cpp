// tideline init: writes the model.yaml of a model, and shows on a photo whether it was read right.
#include <charconv>
#include <filesystem>
#include <memory>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "core/platform/temp_folder.h"
#include "core/report/table.h"
#include "models/autoconfig/aspect_ratio.h"
#include "models/autoconfig/reading.h"
#include "models/autoconfig/signal_guess.h"
#include "models/hub/reference.h"
#include "models/load/configured.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "photo_answer.h"
#include "way_trials.h"

namespace tideline::app {
namespace {

namespace fs = std::filesystem;

struct InitArguments {
  std::string model;
  std::string input;
  std::string out;
  std::string picture;
  std::string data;
  std::string aspect;
  std::string labels;
  std::vector<std::string> shapes;
  bool force = false;
  int threads = 1;
};

// "yolov8n.yaml" beside the model, "street.found.jpg" here.
std::string beside(const std::string& path, std::string_view ending) { return fs::path(path).replace_extension(ending).string(); }

// A second model that is tried on the same photo gets "street.yolov8n.found.jpg".
std::string default_picture(const InitArguments& arguments) {
  const std::string photo = fs::path(arguments.input).filename().string();
  std::error_code ignored;
  const bool is_taken = !arguments.force && fs::exists(beside(photo, ".found.jpg"), ignored);
  return beside(photo, is_taken ? fmt::format(".{}.found.jpg", fs::path(arguments.out).stem().string()) : ".found.jpg");
}

Status check_free(const InitArguments& arguments, const std::string& path, std::string_view option) {
  std::error_code ignored;
  if (arguments.force || !fs::is_regular_file(path, ignored)) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("{} already exists: --force overwrites it, {} FILE writes another file",
                                                        printable(path, 400), option)};
}

// Of --aspect, as width over height; 0 without it.
Result<double> requested_aspect_ratio(const InitArguments& arguments) {
  const std::string& text = arguments.aspect;
  if (text.empty()) return 0.0;
  if (text == "input") {
    if (arguments.input.empty()) return Error{ErrorCode::kInvalidArgument, "--aspect input needs an image: add --input FILE"};
    return aspect_ratio_of(arguments.input);
  }
  const auto side = [](std::string_view digits) {
    std::uint32_t value = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
    return error == std::errc{} && end == digits.data() + digits.size() ? value : 0;
  };
  const std::size_t separator = text.find_first_of(":x");
  const std::uint32_t width = side(std::string_view(text).substr(0, separator));
  const std::uint32_t height = separator == std::string::npos ? 0 : side(std::string_view(text).substr(separator + 1));
  if (width == 0 || height == 0)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--aspect: expected a ratio such as 16:9, a frame size such as 1920x1080, or `input`; found '{}'",
                             printable(text))};
  return 1.0 * width / height;
}

void print_reading(const Context& context, const Reading& reading) {
  fmt::print("{} is {}.\n\n", printable(reading.model, 400), printable(reading.what, 400));
  report::Table table({{"setting", "setting", report::Table::kLeft},
                       {"value", "value", report::Table::kLeft},
                       {"", "certainty", report::Table::kLeft},
                       {"why", "why", report::Table::kLeft}});
  std::vector<std::string> checks;
  for (const Remark& remark : reading.remarks) {
    const bool is_sure = remark.certainty == Certainty::kSure;
    table.add({remark.setting, printable(setting_text(reading, remark.setting), 60), is_sure ? "sure" : "guessed",
               printable(remark.why, 400)});
    if (!remark.check.empty()) checks.push_back(fmt::format("  {}: {}\n", remark.setting, printable(remark.check, 400)));
  }
  print_table(context, table);
  if (!checks.empty()) fmt::print("\nhow to check the guessed settings:\n{}", fmt::join(checks, ""));
  fmt::print("\n");
}

void print_trials(const Context& context, const std::vector<WayTrial>& trials, bool has_boxes) {
  report::Table table({{"preprocessing", "way", report::Table::kLeft},
                       {"correct", "right"},
                       {"of", "of"},
                       {"wrong", "wrong"},
                       {has_boxes ? "F1" : "accuracy", "accuracy"},
                       {has_boxes ? "" : "loss", "loss"}});
  for (const WayTrial& trial : trials)
    table.add({trial.name,
               trial.right,
               trial.all,
               trial.wrong,
               {fmt::format("{:.1f} %", 100 * trial.accuracy()), trial.accuracy()},
               trial.loss ? report::Table::Cell(fmt::format("{:.3f}", *trial.loss), *trial.loss) : report::Table::Cell("")});
  print_table(context, table);
  fmt::print("\n");
}

nlohmann::ordered_json to_json(const Reading& reading) {
  nlohmann::ordered_json json{{"model", reading.model}, {"what", reading.what}, {"settings", nlohmann::ordered_json::array()}};
  for (const Remark& remark : reading.remarks)
    json["settings"].push_back({{"setting", remark.setting},
                                {"value", setting_text(reading, remark.setting)},
                                {"sure", remark.certainty == Certainty::kSure},
                                {"why", remark.why},
                                {"check", remark.check}});
  json["notes"] = reading.notes;
  return json;
}

Status run_init(const Context& context, InitArguments arguments) {
  if (arguments.out.empty() && hub::is_reference(arguments.model)) {
    TIDELINE_TRY(const hub::Reference reference, hub::parse_reference(arguments.model));
    arguments.out = reference.name + ".yaml";
  }
  if (arguments.out.empty()) arguments.out = arguments.model == "-" ? "model.yaml" : beside(arguments.model, ".yaml");
  std::error_code ignored;
  if (fs::is_directory(arguments.input, ignored))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} is a folder: --input takes one photo; use --data for a folder of labelled images",
                             printable(arguments.input, 400))};
  // A model is read several times, and standard input once.
  std::optional<TempFolder> piped;
  if (arguments.model == "-") {
    TIDELINE_TRY(const std::string onnx, read_source(arguments.model, limits::kModelFileBytesMax));
    TIDELINE_TRY(piped, TempFolder::make("tideline-model"));
    arguments.model = piped->path() + "/model.onnx";
    TIDELINE_CHECK_OK(write_file_atomic(arguments.model, onnx));
  }
  const SampleKind kind = sample_kind(arguments.input);
  const bool has_photo = !arguments.input.empty() && kind == SampleKind::kImage;
  if (kind != SampleKind::kImage && !(arguments.picture.empty() && arguments.data.empty() && arguments.aspect.empty()))
    return Error{ErrorCode::kInvalidArgument, "--picture, --data and --aspect are for images, but --input is none"};
  if (arguments.picture.empty() && has_photo) arguments.picture = default_picture(arguments);
  TIDELINE_CHECK_OK(check_free(arguments, arguments.out, "--out"));
  if (has_photo) TIDELINE_CHECK_OK(check_free(arguments, arguments.picture, "--picture"));
  TIDELINE_CHECK_OK(fetch_model(context, arguments.model));
  TIDELINE_TRY(const Configured given, configure({.shapes = arguments.shapes}));
  TIDELINE_TRY(const double aspect_ratio, requested_aspect_ratio(arguments));
  const ReadingOptions options{.photo = arguments.input,
                               .shapes = given.shapes,
                               .threads = arguments.threads,
                               .aspect_ratio = aspect_ratio,
                               .has_photo_shape = [] { return true; },
                               .labels = arguments.labels};
  TIDELINE_TRY(Reading reading, read_a_model(arguments.model, options, context.interrupted));
  std::vector<WayTrial> trials;
  if (!arguments.data.empty()) {
    TIDELINE_TRY(trials, try_ways(context, arguments.model, reading, arguments.data, arguments.threads));
    if (is_prose(context)) print_trials(context, trials, reading.config.output->steps.back().kind != OutputKind::kTopk);
    settle_way(reading, trials, arguments.data);
  }
  if (reading.guesses_normalisation)
    reading.notes.emplace_back(
        trials.empty() ? "`mean` and `std` are a guess: compare them with the training code, or measure them with --data"
                       : "these images do not settle `mean` and `std`: add more, or compare with the training code");
  if (is_prose(context)) print_reading(context, reading);
  for (const std::string& note : reading.notes) print_note(context, printable(note, 400));
  TIDELINE_CHECK_OK(write_file_atomic(arguments.out, write_model_yaml(reading, piped ? "" : arguments.model)));
  nlohmann::ordered_json json = to_json(reading);
  json["config"] = arguments.out;
  for (const WayTrial& trial : trials)
    json["trials"].push_back({{"way", trial.name},
                              {"right", trial.right},
                              {"of", trial.all},
                              {"wrong", trial.wrong},
                              {"accuracy", trial.accuracy()},
                              {"loss", trial.loss ? nlohmann::ordered_json(*trial.loss) : nlohmann::ordered_json()}});
  if (is_prose(context)) fmt::print("wrote {}\n", printable(arguments.out, 400));
  const bool has_steps = reading.config.output && !reading.config.output->steps.empty();
  const bool can_run = reading.missing_inputs.empty();
  if (!can_run && !arguments.input.empty()) print_note(context, "no result is shown, because an input has no value");
  if (has_photo && !has_steps) print_note(context, "raw outputs cannot be drawn, so no picture is written");
  if (can_run && (kind == SampleKind::kArray || kind == SampleKind::kSound || (has_photo && !has_steps))) {
    TIDELINE_TRY(const PhotoAnswer answer,
                 answer_sample(arguments.model, arguments.out, arguments.input, arguments.threads, StepBar(context).control()));
    for (const std::string& note : answer.notes) print_note(context, printable(note, 400));
    json["answer"] = nlohmann::ordered_json::parse(answer.json, nullptr, false);
    if (is_prose(context))
      fmt::print("for {}{}: {}\n", kind == SampleKind::kSound ? "the first window of " : "", printable(arguments.input, 400),
                 printable(answer.found.empty() ? json["answer"].dump() : fmt::format("{}", fmt::join(answer.found, ", ")), 400));
  }
  if (can_run && has_photo && has_steps) {
    TIDELINE_TRY(const PhotoAnswer answer,
                 answer_photo(arguments.model, arguments.out, arguments.input, arguments.threads, StepBar(context).control()));
    for (const std::string& note : answer.notes) print_note(context, printable(note, 400));
    TIDELINE_CHECK_OK(write_file_atomic(arguments.picture, answer.picture));
    json["answer"] = nlohmann::ordered_json::parse(answer.json, nullptr, false);
    json["picture"] = arguments.picture;
    if (is_prose(context))
      fmt::print("in {}: {}\nwrote {}, the photo with the result drawn on it\n", printable(arguments.input, 400),
                 answer.found.empty() ? "nothing was found" : printable(fmt::format("{}", fmt::join(answer.found, ", ")), 400),
                 printable(arguments.picture, 400));
  }
  if (context.output == Output::kJson) fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  return {};
}

}  // namespace

void add_init_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("init", "Generate a model's model.yaml: its preprocessing and output format");
  const auto arguments = std::make_shared<InitArguments>();
  command.add_option("model", arguments->model, kModelHelp)->required()->type_name("MODEL");
  command
      .add_option("--input", arguments->input,
                  "Run the model on this photo and draw the result; for other models a .wav, .npy or .csv sample")
      ->type_name("FILE");
  command
      .add_option("--out", arguments->out,
                  "Where to write the model.yaml (default: next to the model, with the same name; NAME.yaml for hf:OWNER/NAME)")
      ->type_name("FILE");
  command
      .add_option("--picture", arguments->picture,
                  "Where to write the annotated photo (default: NAME.found.jpg in the current folder)")
      ->type_name("FILE");
  command
      .add_option("--data", arguments->data,
                  "Labelled images, used to choose the best of the likely preprocessing variants: one subfolder per class, or "
                  "boxes in YOLO format")
      ->type_name("DIR");
  command.add_option("--labels", arguments->labels, "Name the classes after the data set that the model was trained on")
      ->check(CLI::IsMember({"coco", "voc", "imagenet"}))
      ->type_name("SET");
  command.add_option("--shape", arguments->shapes, "Shape of a dynamic input: NAME=1,3,320,320 (repeatable)")
      ->type_name("NAME=DIMS")
      ->further(CLI::has_equals)
      ->take_all();
  command
      .add_option("--aspect", arguments->aspect,
                  "Fit a dynamic input size to the camera's aspect ratio: 16:9, 1920x1080, or `input` for that of --input, which "
                  "is the default for a detector that pads")
      ->type_name("RATIO");
  command.add_flag("--force", arguments->force, "Overwrite existing files");
  command.add_option("--threads", arguments->threads, "Threads per inference run")
      ->check(CLI::Range(1, limits::kEngineThreadsMax))
      ->capture_default_str()
      ->type_name("N");
  add_output_option(command, context);
  command.footer(
      "Each setting is marked sure or guessed; the file explains how to check a guess (docs/guides/models.md).\n"
      "Examples:\n"
      "  tideline init yolov8n.onnx --input street.jpg\n"
      "  tideline init classifier.onnx --out door.yaml --data door/  # door/open/1.jpg, door/shut/7.jpg");
  on_run(command, context, [&context, arguments] { return run_init(context, *arguments); });
}

}  // namespace tideline::app
