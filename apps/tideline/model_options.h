// The command-line options of the session library's arguments: a model and its input, profiles, how to choose a plan, what to
// run. Shared by inspect, profile, plan, sweep, run and local run.
//
//   const auto arguments = std::make_shared<ModelArguments>();
//   add_model_options(*command, *arguments);
//   ...
//   TIDELINE_TRY(const LoadedModel loaded, load_model(*arguments, StepBar(context).control()));
#pragma once

#include <string>

#include "command.h"
#include "control/api/run.h"
#include "core/endpoints/crop_rule.h"
#include "models/load/load.h"
#include "planning/choose/choose.h"
#include "planning/choose/plan_inputs.h"
#include "runtime/pipeline/live_input.h"

namespace tideline::app {

// MODEL, --config, --shape, --cut-width, --input and --threads.
void add_model_options(CLI::App& command, ModelArguments& arguments);
// Two words of a command line that runs a model, in either order: `cluster.yaml model.onnx`, or the model beside --cluster FILE.
// `cluster_first`: how they are meant where the names do not tell. Refuses the command line when one is missing.
void settle_words(const std::string& first, const std::string& second, bool cluster_first, std::string& model,
                  std::string& cluster);
// One line on standard error for inputs that nobody gave (LoadedModel::made_up_inputs), unless there are none.
void note_made_up(const Context& context, const std::vector<std::string>& inputs);
// "note: TEXT" on standard error, unless notes are not wanted.
void print_note(const Context& context, const std::string& text);
// Notes the files of an input folder that this model does not take, or that `requests` (0: unlimited) do not reach.
void note_left_out(const Context& context, const LoadedModel& loaded, const std::string& input, std::uint64_t requests);
// --profile, --profile-out, --profile-time.
void add_profile_options(CLI::App& command, PlanInputArguments& arguments);

// What an option that takes codecs may be given: those, and the names of codecs().
std::vector<std::string> codec_names(std::vector<std::string> before);
// Accepts those, and jpeg:QUALITY.
CLI::Check is_codec(std::vector<std::string> before = {});

// --result-to.
void add_result_option(CLI::App& command, std::string& result_to);
void add_ungrouped_option(CLI::App& command, ModelArguments& arguments);

// --tiles.
void add_tiles_option(CLI::App& command, std::string& tiles);

// --then and its options.
struct ThenArguments {
  std::string model;  // empty: none
  std::string config;
  CropRule crops;
  std::vector<std::uint32_t> cuts;
  bool operator==(const ThenArguments&) const = default;
};

struct RunArguments {
  PlanInputArguments inputs;  // the model, its input, and profiles
  std::string cluster;
  PlanChoice choice;
  RunSettings settings{.requests = 0, .in_flight = 0};  // 0: not given
  std::string timeout = "30s";
  std::string camera_timeout;  // empty: not given
  std::string hwaccel;         // the same
  std::string duration;
  std::string deadline;
  std::string switch_interval;
  std::string drop;            // empty: as "none", but a video file plays in real time
  double tolerance = -1;       // negative: not given
  std::string corrected_plan;  // where the plan goes that the measured times would have given
  std::string report;          // where the page of the run goes
  std::string reader;          // a text recogniser, and the file of its characters
  std::string characters;
  std::vector<std::string> answers;  // places that are told of each answer
  std::vector<std::string> zones;
  ThenArguments then;
};
// fetch_model() of the model, --then and --reader.
Status fetch_models(const Context& context, RunArguments& arguments);
// --rate, --camera-timeout, --duration and --drop.
void add_source_options(CLI::App& command, RunArguments& arguments);
// --save-output.
void add_save_option(CLI::App& command, std::string& folder);
// The options of `run` that are not the model's.
void add_run_options(CLI::App& command, RunArguments& arguments);
// Has the model cut as the profiles, the plan or the numbers of blocks that were given mean it, unless --cut-width says how.
void keep_known_cuts(const Cluster& cluster, RunArguments& arguments);
// As many requests under way as the source's rate asks for on the plan's route, where --in-flight does not say it.
void settle_in_flight(const PlanAnswer& chosen, RunSettings& settings);
// Where the input is a camera or a video: opens it, and puts the file of its first picture in the place of its name. Null: it is
// something else.
Result<std::unique_ptr<LiveInput>> open_live_input(RunArguments& arguments, const RunSettings& settings, const Control& control);
// What `choice` asks for: with a deadline the most accurate exit that keeps it.
PlanChoice choice_by(const RunArguments& arguments, const RunSettings& settings);
// The settings with what is text on the command line.
Result<RunSettings> settings_of(const RunArguments& arguments);

}  // namespace tideline::app
