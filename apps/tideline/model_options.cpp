#include "model_options.h"

#include <cmath>
#include <filesystem>

#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/codec/codec.h"
#include "core/endpoints/timeouts.h"
#include "models/load/inputs.h"
#include "models/load/text_reader.h"
#include "page_file.h"
#include "plan_question.h"
#include "run_answers.h"

namespace tideline::app {

void add_model_options(CLI::App& command, ModelArguments& arguments) {
  command.add_option("model", arguments.model, "The model: an .onnx file")->required()->type_name("MODEL");
  command
      .add_option("--config", arguments.config, "model.yaml: input section, output section and shapes (docs/formats/model.md)")
      ->type_name("FILE");
  command
      .add_option(
          "--shape", arguments.shapes,
          "Size of an input that the model leaves open: NAME=1,3,224,224 (repeatable); ? for what differs between requests")
      ->type_name("NAME=DIMS")
      ->further(CLI::has_equals)
      ->take_all();
  arguments.cut_width.reset();
  command
      .add_option(
          "--cut-width", arguments.cut_width,
          "Most tensors that a cut may have; without: 1, or more where that gives few places to cut (docs/guides/text-models.md)")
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
                CLI::refuse("--input", "only one FILE or DIR may stand without a name: write NAME=FILE for the others");
            }
          },
          "Input values: an image (with an input section) or .npy, a folder of either with NAME.npy for other inputs, or "
          "NAME=FILE "
          "(repeatable); without: made-up numbers. `run` and `local run` also take a camera (rtsp://.., http://.., /dev/video0) "
          "or "
          "a video")
      ->type_name("FILE|DIR|NAME=FILE")
      ->further(CLI::has_equals)
      ->take_all();
  command.add_option("--threads", arguments.threads, "Threads of one run")
      ->check(CLI::Range(1, limits::kEngineThreadsMax))
      ->capture_default_str()
      ->type_name("N");
}

void settle_words(const std::string& first, const std::string& second, bool cluster_first, std::string& model,
                  std::string& cluster) {
  if (first.empty()) CLI::refuse("MODEL", "name the model: an .onnx file");
  if (!cluster.empty()) {
    if (!second.empty()) CLI::refuse("--cluster", "the cluster file is given twice: beside the model, and with --cluster");
    model = first;
    return;
  }
  if (second.empty()) CLI::refuse("--cluster", "say where the model can run: --cluster FILE (docs/formats/cluster.md)");
  const auto is_model = [](const std::string& word) { return word.ends_with(".onnx"); };
  if (is_model(first) != is_model(second)) cluster_first = is_model(second);
  cluster = cluster_first ? first : second;
  model = cluster_first ? second : first;
}

void note_made_up(const Context& context, const std::vector<std::string>& inputs) {
  if (inputs.empty() || context.quiet) return;
  std::vector<std::string> names;
  for (const std::string& name : inputs) names.push_back(printable(name, 60));
  fmt::print(stderr, "note: nobody gave values for {}: made-up numbers are used; give real ones with --input NAME=FILE.npy\n",
             fmt::join(names, ", "));
}

void print_note(const Context& context, const std::string& text) {
  if (!context.quiet && !text.empty()) fmt::print(stderr, "note: {}\n", text);
}

void note_left_out(const Context& context, const LoadedModel& loaded, const std::string& input) {
  if (input.empty() || !is_folder(input)) return;
  const auto files = stream_files(input, loaded.model.graph(), picture_tensor(loaded.chain).has_value());
  if (files && !files->note.empty()) print_note(context, files->note);
}

void add_profile_options(CLI::App& command, PlanInputArguments& arguments) {
  command
      .add_option("--profile", arguments.profiles,
                  "Measured times: one *.profile.json for all nodes, or NODE=FILE (repeatable); without, the nodes measure "
                  "themselves, and "
                  "this host stands in for those that cannot")
      ->type_name("FILE")
      ->further(CLI::has_equals)
      ->take_all();
  command.add_flag("--measure-here", arguments.measures_here,
                   "Ask no node: measure this host in place of those without a profile");
  command
      .add_option("--profile-out", arguments.profile_out,
                  "Measure this host in place of nodes without a profile, and keep that one here")
      ->type_name("FILE");
  command.add_option("--profile-time", arguments.profile_seconds, "About how long to measure, in seconds")
      ->check(CLI::Range(0.1, 3600.0))
      ->capture_default_str()
      ->type_name("SECONDS");
}

PlanChoice choice_by(const RunArguments& arguments, const RunSettings& settings) {
  PlanChoice choice = arguments.choice;
  choice.rate_per_s = settings.rate_per_s;
  if (settings.deadline.count() <= 0) return choice;
  choice.question = {.objective = Objective::kAccuracy, .tolerance = 0};
  choice.question.limits.by[static_cast<std::size_t>(Objective::kLatency)] = settings.deadline.count();
  return choice;
}

std::vector<std::string> codec_names(std::vector<std::string> before) {
  for (const NamedCodec& known : codecs()) before.emplace_back(known.name);
  return before;
}

void add_result_option(CLI::App& command, std::string& result_to) {
  command
      .add_option("--result-to", result_to,
                  "Where the answer is wanted: source, nowhere (only word that a request is done comes back) or a node, which "
                  "keeps it (tideline node --answers DIR); default: what the cluster file says, else source")
      ->type_name("NODE|source|nowhere");
}

void add_run_options(CLI::App& command, RunArguments& arguments) {
  command.add_option("--plan", arguments.choice.plan, "A plan file of `tideline plan --plan-out`; without it, plans now")
      ->type_name("FILE");
  add_profile_options(command, arguments.inputs);
  command.add_option("--planner", arguments.choice.planner, "Only this planner (see `tideline plan --help`)")->type_name("NAME");
  command
      .add_option(
          "--cuts", arguments.choice.cuts,
          "Place by hand: the first block of each next node. 3,40 gives blocks 0..2 to the first node, 3..39 to the second")
      ->delimiter(',')
      ->type_name("K,K,...")
      ->excludes("--plan");
  command
      .add_option("--exit", arguments.choice.exit,
                  "Leave the model by this exit of its model.yaml (an output's name), planned now or placed by --cuts")
      ->type_name("NAME")
      ->excludes("--plan");
  add_limit_option(command, arguments.choice.question.limits);
  command.get_option("--limit")->excludes("--plan")->excludes("--cuts");
  add_result_option(command, arguments.choice.result_to);
  command.add_flag("--split", arguments.choice.split, "The best plan over two nodes or more, even where not splitting is better");
  command
      .add_option("-n,--requests", arguments.settings.requests, "Requests to measure (default: 20, or until --duration is over)")
      ->check(CLI::Range(1U, 10'000'000U))
      ->type_name("N");
  command.add_option("--warmup", arguments.settings.warmup, "Requests before those")->capture_default_str()->type_name("N");
  command.add_option("--timeout", arguments.timeout, "How long a request may take before it has failed")
      ->capture_default_str()
      ->type_name("DURATION");
  command
      .add_option("--in-flight", arguments.settings.in_flight,
                  "Requests under way at once: while one node computes, others do too (default: 1, or as many as --rate needs)")
      ->check(CLI::Range(1U, limits::kStreamInFlightMax))
      ->type_name("K");
  command
      .add_option("--rate", arguments.settings.rate_per_s, "Frames a second of the source (default: as fast as they are taken)")
      ->check(CLI::Range(1e-3, 1e6))
      ->type_name("PER_S");
  command.add_option("--camera-timeout", arguments.camera_timeout, "How long a camera may send no usable frame (default: 10s)")
      ->type_name("DURATION");
  command.add_option("--duration", arguments.duration, "End after this time")->type_name("DURATION");
  command
      .add_option("--drop", arguments.drop,
                  "When the source is too fast: none (frames wait), oldest (keep the freshest) or newest (serve what waits)")
      ->check(CLI::IsMember({"none", "oldest", "newest"}))
      ->capture_default_str()
      ->type_name("RULE");
  command
      .add_option("--corrected-plan", arguments.corrected_plan,
                  "Where to write the plan that the times of this run would have given, when it is another one")
      ->type_name("FILE");
  command
      .add_option("--codec", arguments.choice.codecs,
                  "Codecs by hand (`tideline codec --list`): one for every hop up to the last block, or one for each move")
      ->delimiter(',')
      ->check(CLI::IsMember(codec_names({})))
      ->type_name("NAME,...");
  command
      .add_option(
          "--tolerance", arguments.tolerance,
          "With --verify: how much an output may differ, as a share of its largest number (default: what rounding may do)")
      ->check(CLI::Range(0.0, 1e9))
      ->type_name("SHARE");
  command.add_flag("--verify", arguments.settings.verify, "Compare every output with the unsplit model's, run in this process");
  command
      .add_option(
          "--save-output", arguments.settings.save_output,
          "Folder for the answers (.npy; boxes and classes as JSON too); of a folder of inputs, a folder in it for each file")
      ->type_name("DIR");
  add_report_option(command, arguments.report,
                    "the pictures with what was found, what runs where, where the time went, what each cut would cost");
  add_answers_option(command, arguments.answers);
  command
      .add_option("--characters", arguments.characters, "The reader's characters, one a line, where its file does not list them")
      ->type_name("FILE");
  command
      .add_option("--reader", arguments.reader,
                  "Read the text in each text box with this recogniser (ONNX, of the PP-OCR family), in this process")
      ->type_name("FILE");
  auto* deadline =
      command
          .add_option("--deadline", arguments.deadline,
                      "From a request to its answer, such as 200ms: each leaves by the most accurate exit of model.yaml that is "
                      "predicted to keep it, over the links as they are then")
          ->type_name("DURATION");
  for (const char* other : {"--plan", "--cuts", "--exit", "--planner", "--split", "--codec", "--corrected-plan"})
    deadline->excludes(other);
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
}

Result<std::unique_ptr<LiveInput>> open_live_input(RunArguments& arguments, const RunSettings& settings, const Control& control) {
  std::string& input = arguments.inputs.model.input;
  if (!is_live_input(input)) {
    if (arguments.camera_timeout.empty()) return std::unique_ptr<LiveInput>();
    return Error{ErrorCode::kInvalidArgument, "--camera-timeout needs a camera or a video as --input"};
  }
  const auto timeout =
      arguments.camera_timeout.empty() ? camera::kDefaultTimeout : camera::parse_timeout(arguments.camera_timeout);
  if (!timeout) return with_context(timeout.error(), "--camera-timeout");
  TIDELINE_TRY(auto live, LiveInput::open(input, settings.rate_per_s, *timeout, control));
  input = live->first();
  return live;
}

Result<RunSettings> settings_of(const RunArguments& arguments) {
  if (arguments.reader.empty() && !arguments.characters.empty())
    return Error{ErrorCode::kInvalidArgument, "--reader and --characters go together: a network and the list of its characters"};
  if (!arguments.reader.empty() && arguments.characters.empty()) {
    const auto characters = characters_in(arguments.reader);
    if (!characters || characters->empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} lists no characters itself: give them with --characters FILE, one a line",
                               printable(arguments.reader, 400))};
  }
  if (is_live_input(arguments.inputs.model.input) && !(arguments.report.empty() && arguments.reader.empty()))
    return Error{ErrorCode::kInvalidArgument,
                 "--report and --reader are for pictures in files: leave them out with a camera or a video"};
  RunSettings settings = arguments.settings;
  TIDELINE_TRY(settings.timeout, parse_duration(arguments.timeout));
  if (settings.timeout.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--timeout must be above 0"};
  if (!arguments.deadline.empty()) {
    TIDELINE_TRY(settings.deadline, parse_duration(arguments.deadline));
    if (settings.deadline.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--deadline must be above 0"};
  }
  if (arguments.tolerance >= 0) settings.tolerance = arguments.tolerance;
  TIDELINE_TRY(settings.drop, drop_rule_from(arguments.drop));
  if (!arguments.duration.empty()) {
    TIDELINE_TRY(settings.duration, parse_duration(arguments.duration));
    if (settings.duration.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--duration must be above 0"};
  }
  // A camera's pictures come until somebody has seen enough.
  if (settings.requests == 0 && settings.duration.count() == 0 && !is_live_input(arguments.inputs.model.input))
    settings.requests = RunSettings{}.requests;
  return settings;
}

}  // namespace tideline::app
