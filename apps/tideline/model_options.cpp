#include "model_options.h"

#include <cmath>
#include <filesystem>

#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/codec/codec.h"
#include "core/endpoints/hwaccel.h"
#include "core/endpoints/timeouts.h"
#include "hub_models.h"
#include "models/hub/reference.h"
#include "models/load/inputs.h"
#include "page_file.h"
#include "plan_question.h"
#include "run_answers.h"
#include "run_reader.h"
#include "run_then.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_input.h"

namespace tideline::app {

void add_model_options(CLI::App& command, ModelArguments& arguments) {
  command.add_option("model", arguments.model, kModelHelp)->required()->type_name("MODEL");
  command
      .add_option("--config", arguments.config, "model.yaml: input section, output section and shapes (docs/formats/model.md)")
      ->type_name("FILE");
  command
      .add_option("--shape", arguments.shapes,
                  "Shape of a dynamic input: NAME=1,3,224,224 (repeatable); use ? for a dimension that varies between requests")
      ->type_name("NAME=DIMS")
      ->further(CLI::has_equals)
      ->take_all();
  arguments.cut_width.reset();
  command
      .add_option("--cut-width", arguments.cut_width,
                  "Maximum number of tensors in a cut (default: 1, or more if that leaves few cut points; see "
                  "docs/guides/text-models.md)")
      ->check(CLI::Range(1U, 64U))
      ->type_name("N");
  command
      .add_option_function<std::vector<std::string>>(
          "--input",
          [&arguments](const std::vector<std::string>& given) {
            for (const std::string& text : given) {
              std::error_code ignored;
              if (text.find('=') != std::string::npos && !is_live_input(text) && !std::filesystem::exists(text, ignored))
                arguments.values.push_back(text);
              else if (arguments.input.empty())
                arguments.input = text;
              else
                CLI::refuse("--input", "only one FILE or DIR may be given without a name: write NAME=FILE for the others");
            }
          },
          "Input values: an image (with an input section) or .npy, a folder of either with NAME.npy for other inputs, or "
          "NAME=FILE (repeatable); the default is synthetic data. `run`, `local run` and `tiles` also take a camera (rtsp://.., "
          "http://.., /dev/video0), a video, or readings (a .csv or .jsonl file, mqtt://HOST:PORT/TOPIC)")
      ->type_name("FILE|DIR|NAME=FILE")
      ->further(CLI::has_equals)
      ->take_all();
  command.add_option("--threads", arguments.threads, "Threads per inference run")
      ->check(CLI::Range(1, limits::kEngineThreadsMax))
      ->capture_default_str()
      ->type_name("N");
}

void settle_words(const std::string& first, const std::string& second, bool cluster_first, std::string& model,
                  std::string& cluster) {
  if (first.empty()) CLI::refuse("MODEL", "no model given: expected an .onnx file");
  if (!cluster.empty()) {
    if (!second.empty()) CLI::refuse("--cluster", "the cluster file is given twice: as an argument and with --cluster");
    model = first;
    return;
  }
  if (second.empty()) CLI::refuse("--cluster", "no cluster given: add --cluster FILE (docs/formats/cluster.md)");
  const auto is_model = [](const std::string& word) { return word.ends_with(".onnx") || hub::is_reference(word); };
  if (is_model(first) != is_model(second)) cluster_first = is_model(second);
  cluster = cluster_first ? first : second;
  model = cluster_first ? second : first;
}

void note_made_up(const Context& context, const std::vector<std::string>& inputs) {
  if (inputs.empty() || context.quiet) return;
  std::vector<std::string> names;
  for (const std::string& name : inputs) names.push_back(printable(name, 60));
  fmt::print(stderr, "note: no values given for {}: using synthetic data; give real values with --input NAME=FILE.npy\n",
             fmt::join(names, ", "));
}

void print_note(const Context& context, const std::string& text) {
  if (!context.quiet && !text.empty()) fmt::print(stderr, "note: {}\n", text);
}

void note_left_out(const Context& context, const LoadedModel& loaded, const std::string& input, std::uint64_t requests) {
  if (input.empty() || !is_folder(input)) return;
  const auto files = stream_files(input, loaded);
  if (files && !files->note.empty()) print_note(context, files->note);
  // Listing images opens each file, so that list is reused. Tensors may also be in subfolders.
  const Result<std::vector<std::string>> taken =
      files && loaded.chain.input_cut() > 0 ? files->files : input_files(loaded, input);
  if (const std::size_t inputs = taken ? requests_of(loaded, *taken).size() : 0; requests > 0 && requests < inputs)
    print_note(context, fmt::format("the run ends after {0} of the folder's {1} inputs; -n {1} takes all", requests, inputs));
}

void add_profile_options(CLI::App& command, PlanInputArguments& arguments) {
  command
      .add_option("--profile", arguments.profiles,
                  "Measured times: one *.profile.json for all nodes, or NODE=FILE (repeatable). By default each node profiles "
                  "the model, and this host is profiled for nodes that cannot")
      ->type_name("FILE")
      ->further(CLI::has_equals)
      ->take_all();
  command.add_flag("--measure-here", arguments.measures_here,
                   "Do not contact the nodes: profile this host for nodes without a profile");
  command
      .add_option("--profile-out", arguments.profile_out,
                  "Profile this host for nodes without a profile, and save the profile to this file")
      ->type_name("FILE");
  command.add_option("--profile-time", arguments.profile_seconds, "Approximate profiling time, in seconds")
      ->check(CLI::Range(0.1, 3600.0))
      ->capture_default_str()
      ->type_name("SECONDS");
}

PlanChoice choice_by(const RunArguments& arguments, const RunSettings& settings) {
  PlanChoice choice = arguments.choice;
  choice.rate_per_s = settings.rate_per_s;
  choice.is_pipelined = settings.in_flight > 1;
  choice.question.prefers_full_model = settings.adapts;
  if (settings.adapts && choice.tiles == "auto") choice.tiles = "off";
  if (settings.deadline.count() <= 0) return choice;
  choice.question = {.objective = Objective::kAccuracy, .tolerance = 0};
  choice.question.limits.leakage = arguments.choice.question.limits.leakage;
  choice.question.limits.leakage_file = arguments.choice.question.limits.leakage_file;
  choice.question.limits.by[static_cast<std::size_t>(Objective::kLatency)] = settings.deadline.count();
  return choice;
}

std::vector<std::string> codec_names(std::vector<std::string> before) {
  for (const NamedCodec& known : codecs()) before.emplace_back(known.name);
  return before;
}

CLI::Check is_codec(std::vector<std::string> before) {
  return CLI::IsMemberOr(codec_names(std::move(before)), "jpeg:QUALITY", [](const std::string& name) {
    const auto codec = find_codec(name);
    return codec ? std::string() : codec.error().message;
  });
}

void add_ungrouped_option(CLI::App& command, ModelArguments& arguments) {
  command.add_flag("--ungrouped", arguments.is_ungrouped,
                   "Number the blocks of a quantised model as releases before 0.5.0 did, with cuts at float tensors too");
}

void add_result_option(CLI::App& command, std::string& result_to) {
  command
      .add_option("--result-to", result_to,
                  "Where to deliver the result: source, nowhere (only an acknowledgement returns) or a node, which stores it "
                  "(tideline node --results DIR); default: as in the cluster file, else source")
      ->type_name("NODE|source|nowhere");
}

void add_tiles_option(CLI::App& command, std::string& tiles) {
  command
      .add_option("--tiles", tiles,
                  "Divide each image among the nodes (docs/guides/tiles.md): auto (where notably faster, or nothing else fits), "
                  "off, strips, a grid such as 3x3, neurons (fully connected layers), or strips+neurons")
      ->type_name("MODE")
      ->capture_default_str();
}

void add_source_options(CLI::App& command, RunArguments& arguments) {
  command
      .add_option("--rate", arguments.settings.rate_per_s,
                  "Source frame rate, per second (default: as fast as frames are processed)")
      ->check(CLI::Range(1e-3, 1e6))
      ->type_name("PER_S");
  command
      .add_option("--camera-timeout", arguments.camera_timeout, "Timeout for a camera that sends no usable frame (default: 10s)")
      ->type_name("DURATION");
  command.add_option("--hwaccel", arguments.hwaccel, "Decode video in hardware: vaapi, cuda, drm, vdpau or vulkan")
      ->type_name("KIND[:DEVICE]");
  command.add_option("--duration", arguments.duration, "Stop after this time")->type_name("DURATION");
  command
      .add_option("--drop", arguments.drop,
                  "Which frames to drop when the source is too fast: none (frames wait), oldest (keep the latest) or newest "
                  "(keep the queue). Default: frames wait, but a video file plays in real time; `none` reads all of its frames")
      ->check(CLI::IsMember({"none", "oldest", "newest"}))
      ->type_name("RULE");
}

void add_save_option(CLI::App& command, std::string& folder) {
  command
      .add_option(
          "--save-output", folder,
          "Folder for the results (.npy; boxes and classes also as JSON); with a folder of inputs, one subfolder per file")
      ->type_name("DIR");
}

void add_run_options(CLI::App& command, RunArguments& arguments) {
  command.add_option("--plan", arguments.choice.plan, "Plan file from `tideline plan --plan-out` (default: plan now)")
      ->type_name("FILE");
  add_profile_options(command, arguments.inputs);
  command.add_option("--planner", arguments.choice.planner, "Use only this planner (see `tideline plan --help`)")
      ->type_name("NAME");
  command
      .add_option("--cuts", arguments.choice.cuts,
                  "Manual placement: the first block of each following node. 3,40 puts blocks 0..2 on the first node and 3..39 "
                  "on the second")
      ->delimiter(',')
      ->type_name("K,K,...")
      ->excludes("--plan");
  add_ungrouped_option(command, arguments.inputs.model);
  command
      .add_option("--exit", arguments.choice.exit,
                  "Stop at this early exit of model.yaml (an output name); works with automatic planning and with --cuts")
      ->type_name("NAME")
      ->excludes("--plan");
  add_limit_option(command, arguments.choice.question.limits);
  command.get_option("--limit")->excludes("--plan")->excludes("--cuts");
  add_result_option(command, arguments.choice.result_to);
  add_tiles_option(command, arguments.choice.tiles);
  command.add_flag("--split", arguments.choice.split,
                   "Use the best plan with two or more nodes, even if not splitting is better");
  command
      .add_option("-n,--requests", arguments.settings.requests, "Requests to measure (default: 20, or until --duration is over)")
      ->check(CLI::Range(1U, 10'000'000U))
      ->type_name("N");
  command.add_option("--warmup", arguments.settings.warmup, "Warm-up requests, which are not measured")
      ->capture_default_str()
      ->type_name("N");
  command.add_option("--timeout", arguments.timeout, "Timeout per request")->capture_default_str()->type_name("DURATION");
  command
      .add_option(
          "--in-flight", arguments.settings.in_flight,
          "Maximum number of requests in flight, so that nodes compute in parallel (default: 1, or as many as --rate needs)")
      ->check(CLI::Range(1U, limits::kStreamInFlightMax))
      ->type_name("K");
  add_source_options(command, arguments);
  command
      .add_option("--corrected-plan", arguments.corrected_plan,
                  "If the times measured in this run lead to a different plan, write it to this file")
      ->type_name("FILE");
  command
      .add_option("--codec", arguments.choice.codecs,
                  "Set the codecs manually (`tideline codec --list`): one for all hops up to the last block, or one per hop")
      ->delimiter(',')
      ->check(is_codec())
      ->type_name("NAME,...");
  command
      .add_option("--tolerance", arguments.tolerance,
                  "With --verify: allowed difference, as a fraction of the output's largest value (default: rounding error)")
      ->check(CLI::Range(0.0, 1e9))
      ->type_name("SHARE");
  command.add_flag("--verify", arguments.settings.verify, "Compare every output with the unsplit model's, run in this process");
  add_save_option(command, arguments.settings.save_output);
  add_report_option(command, arguments.report, "annotated images, placement, latency breakdown, cost of each cut");
  add_answers_option(command, arguments.answers);
  add_zone_option(command, arguments.zones);
  command
      .add_option("--characters", arguments.characters, "Character list for --reader, one per line, if its model file has none")
      ->type_name("FILE");
  command
      .add_option("--reader", arguments.reader,
                  "Read the text in each text box with this recogniser (ONNX, of the PP-OCR family), in this process")
      ->type_name("FILE");
  add_then_options(command, arguments.then);
  auto* deadline = command
                       .add_option("--deadline", arguments.deadline,
                                   "Latency limit per request, such as 200ms. Each request takes the most accurate exit of "
                                   "model.yaml that is predicted to meet it on the current links")
                       ->type_name("DURATION");
  for (const char* other : {"--plan", "--cuts", "--exit", "--planner", "--split", "--codec", "--corrected-plan"})
    deadline->excludes(other);
  command
      .add_option("--keep-on-source", arguments.choice.keep_on_source,
                  "Blocks that every plan runs on the source: a number, `input` for the first, or up to the block of that name")
      ->type_name("BLOCKS")
      ->excludes("--plan")
      ->excludes("--cuts");
  auto* adapts = command.add_flag("--adapt", arguments.settings.adapts,
                                  "Move the split when nodes or links change, and retry failed requests on another route");
  for (const char* other : {"--plan", "--planner", "--split", "--codec", "--corrected-plan", "--deadline"})
    adapts->excludes(other);
  command
      .add_option("--switch-interval", arguments.switch_interval,
                  "With --adapt: the least time before a planned switch (default: 5s)")
      ->type_name("DURATION");
}

Status fetch_models(const Context& context, RunArguments& arguments) {
  TIDELINE_CHECK_OK(fetch_model(context, arguments.inputs.model.model));
  TIDELINE_CHECK_OK(fetch_model(context, arguments.then.model));
  return fetch_model(context, arguments.reader);
}

void keep_known_cuts(const Cluster& cluster, RunArguments& arguments) {
  ModelArguments& model = arguments.inputs.model;
  model.known_chains = known_chains(cluster, arguments.inputs.profiles, arguments.choice.plan);
  // Blocks are counted as in the profile at hand; without one as `inspect` counts them.
  if (!arguments.choice.cuts.empty() && !model.cut_width && model.known_chains.empty()) model.cut_width = 1;
}

void settle_in_flight(const PlanAnswer& chosen, RunSettings& settings) {
  if (settings.in_flight > 0) return;
  // Of a source that is too fast, as many as the plan takes.
  const double gap_ms = settings.rate_per_s > 0 ? std::max(1e3 / settings.rate_per_s, chosen.values.period_ms) : 0;
  const double at_once = chosen.is_predicted && gap_ms > 0 ? chosen.values.latency_ms / gap_ms : 0;
  // One more, since frames do not take equally long.
  settings.in_flight =
      at_once <= 1 ? 1 : static_cast<std::uint32_t>(std::min(std::ceil(at_once) + 1, 1.0 * limits::kStreamInFlightMax));
  // A later plan may need more to keep up, and so do requests that wait for a second model.
  constexpr std::uint32_t kAdaptiveInFlight = 4;
  if ((settings.adapts || settings.then) && settings.rate_per_s > 0)
    settings.in_flight = std::max(settings.in_flight, kAdaptiveInFlight);
}

Result<std::unique_ptr<LiveInput>> open_live_input(RunArguments& arguments, const RunSettings& settings, const Control& control) {
  std::string& input = arguments.inputs.model.input;
  const bool has_readings = series::names_readings(input);
  const bool has_recordings = is_folder_of_recordings(input, arguments.inputs.model.config);
  if (has_readings || !(has_recordings || is_live_input(input))) {
    if (!arguments.hwaccel.empty()) return Error{ErrorCode::kInvalidArgument, "--hwaccel needs a camera or a video as --input"};
    if (!arguments.camera_timeout.empty())
      return Error{ErrorCode::kInvalidArgument, "--camera-timeout needs a camera or a video as --input"};
    if (!has_readings) return std::unique_ptr<LiveInput>();
    if (arguments.inputs.model.config.empty())
      return Error{ErrorCode::kInvalidArgument,
                   "--input has readings: give --config a model.yaml with `input: {window: ...}` (docs/guides/sensors.md)"};
    return open_reading_input(std::exchange(input, {}));
  }
  const auto timeout =
      arguments.camera_timeout.empty() ? camera::kDefaultTimeout : camera::parse_timeout(arguments.camera_timeout);
  if (!timeout) return with_context(timeout.error(), "--camera-timeout");
  if (const auto hwaccel = camera::parse_hwaccel(arguments.hwaccel); !hwaccel && !arguments.hwaccel.empty())
    return with_context(hwaccel.error(), "--hwaccel");
  const camera::CameraSettings camera{
      .address = input, .rate_hz = settings.rate_per_s, .timeout = *timeout, .hwaccel = arguments.hwaccel};
  const std::string& config = arguments.inputs.model.config;
  const bool is_sound = reads_sound(input, config);
  if (is_sound && config.empty())
    return Error{ErrorCode::kInvalidArgument,
                 "--input is sound: give --config a model.yaml with `input: {type: sound, ...}` (docs/guides/sound.md)"};
  const camera::CameraSettings video = arguments.drop == "none" ? camera::with_every_frame(camera) : camera;
  TIDELINE_TRY(auto live, is_sound ? open_sound_input(camera, control) : LiveInput::open(video, control));
  input = live->first();
  return live;
}

Result<RunSettings> settings_of(const RunArguments& arguments) {
  TIDELINE_CHECK_OK(check_reader(arguments));
  if (arguments.then.model.empty() && arguments.then != ThenArguments{})
    return Error{ErrorCode::kInvalidArgument, "the options --then-... need a second model: give it with --then"};
  const ModelArguments& model = arguments.inputs.model;
  const bool is_live = is_live_input(model.input) || is_folder_of_recordings(model.input, model.config);
  if (is_live && !(arguments.report.empty() && arguments.reader.empty()))
    return Error{ErrorCode::kInvalidArgument,
                 "--report and --reader need image files: remove them for a camera, a video, sound or readings"};
  RunSettings settings = arguments.settings;
  TIDELINE_TRY(settings.timeout, parse_duration(arguments.timeout));
  if (settings.timeout.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--timeout must be above 0"};
  if (!arguments.deadline.empty()) {
    TIDELINE_TRY(settings.deadline, parse_duration(arguments.deadline));
    if (settings.deadline.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--deadline must be above 0"};
    if (std::ranges::any_of(arguments.choice.question.limits.by, [](const auto& limit) { return limit.has_value(); }))
      return Error{ErrorCode::kInvalidArgument, "--deadline chooses a plan for each request, and takes no --limit but leakage"};
  }
  if (!arguments.switch_interval.empty()) {
    if (!settings.adapts) return Error{ErrorCode::kInvalidArgument, "--switch-interval needs --adapt"};
    TIDELINE_TRY(settings.switch_interval, parse_duration(arguments.switch_interval));
    TIDELINE_CHECK_OK(adapt::check_switch_interval(settings.switch_interval));
  }
  if (arguments.tolerance >= 0) settings.tolerance = arguments.tolerance;
  TIDELINE_TRY(settings.drop, drop_rule_from(arguments.drop.empty() ? "none" : arguments.drop));
  if (!arguments.duration.empty()) {
    TIDELINE_TRY(settings.duration, parse_duration(arguments.duration));
    if (settings.duration.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--duration must be above 0"};
  }
  // A camera's pictures come until somebody has seen enough.
  if (settings.requests == 0 && settings.duration.count() == 0 && !is_live) settings.requests = RunSettings{}.requests;
  TIDELINE_TRY(settings.zones, parse_zone_options(arguments.zones));
  return settings;
}

}  // namespace tideline::app
