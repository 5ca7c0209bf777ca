// tideline plan: where each block should run, and why.
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <memory>

#include <fmt/format.h>

#include "commands.h"
#include "control/api/found_config.h"
#include "control/api/load_for_cuts.h"
#include "control/api/loss_budget.h"
#include "control/api/missing_profiles.h"
#include "core/base/text.h"
#include "core/endpoints/reading_source.h"
#include "core/platform/files.h"
#include "models/engine/devices.h"
#include "models/load/config_lookup.h"
#include "models/model/subnormal_weights.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "plan_command.h"
#include "plan_group.h"
#include "plan_overview.h"
#include "plan_page.h"
#include "plan_print.h"
#include "plan_private.h"
#include "plan_question.h"
#include "planning/choose/choose.h"
#include "planning/choose/read_inputs.h"
#include "planning/choose/saved_plan.h"
#include "planning/cluster/routes.h"
#include "planning/cluster/this_machine.h"
#include "planning/task/rules.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/sound/sound_input.h"

namespace tideline::app {
namespace {

struct Options : TaskSpec {
  std::string table;
  std::string plan_out;
  std::string video;  // bytes of a picture as the camera's own video; empty: it has none
  QuestionArguments question;
  TwoMachines machines;

  bool shows_overview() const { return machines.is_given() || choice.max_loss; }
};

Status check_overview_options(const Options& options, const PlanChoice& choice) {
  if (!options.shows_overview()) return {};
  const std::string flag = choice.max_loss ? "--max-loss" : "--bandwidth";
  if (options.machines.is_given() && !(options.machines.bytes_per_s > 0.0))
    CLI::refuse("--bandwidth", "--slowdown and --rtt need a bandwidth above 0, such as 2Mbit/s");
  if (options.machines.is_given() && !options.cluster.empty()) CLI::refuse("--bandwidth", "replaces --cluster: give only one");
  if (!options.table.empty() || choice.with_pairs || !choice.compare.empty())
    CLI::refuse(flag, "cannot be used with --table, --pairs or --compare");
  if (!choice.max_loss) return {};
  if (options.inputs.model.model.empty() || options.inputs.model.input.empty())
    CLI::refuse(flag, "needs a MODEL, and a camera, a video or a folder of inputs as --input");
  if (!options.plan_out.empty()) CLI::refuse(flag, "its measurements expire, so it has no --plan-out: use `run --max-loss`");
  TaskSpec spec = static_cast<const TaskSpec&>(options);
  spec.choice = choice;
  return check_features(features_of(spec).set(Feature::kPlanner, choice.planner != "auto"));
}

void check_placement_options(const CLI::App& command, const Options& options) {
  for (const std::string& flag : command.given_options()) {
    const bool needs_model = flag == "--cuts" || flag == "--exit";
    if (!needs_model && flag != "--split" && flag != "--codec" && flag != "--rate") continue;
    if (!options.table.empty() || (needs_model && options.inputs.model.model.empty())) CLI::refuse(flag, "needs a MODEL");
    if (!options.choice.question.pareto.empty()) CLI::refuse(flag, "is for a single plan: remove --pareto");
  }
}

Result<Cluster> cluster_to_plan(const Context& context, const Options& options) {
  const bool has_two = options.machines.is_given();
  if (!options.device.empty() && !options.cluster.empty())
    TIDELINE_CHECK_OK(check_features({Feature::kDevice, Feature::kCluster}));
  if (!has_two && !options.cluster.empty()) return open_cluster(context, options.cluster, {.name = options.source});
  if (!has_two) print_note(context, "no --cluster given: planning for this machine alone");
  Cluster assumed = has_two ? options.machines.cluster() : this_machine();
  for (Node& node : assumed.nodes) {
    node.chooses_threads = !options.inputs.model.has_threads;
    node.device = options.device;
    node.threads = options.inputs.model.has_threads ? options.inputs.model.threads : usual_threads(options.device);
    node.workers = std::max(1, node.workers.value_or(1) / node.threads);
  }
  return assumed;
}

Status print_notes(const Context& context, const Options& options, const PlanAnswer& answer) {
  note_made_up(context, answer.inputs.made_up_inputs);
  if (context.quiet) return {};
  for (const std::string& note : answer.inputs.notes) fmt::print(stderr, "note: {}\n", note);
  TIDELINE_TRY(const Routes routes, routes_of(answer.cluster));
  for (const std::string& note : notes_on(answer.cluster, routes)) fmt::print(stderr, "note: {}\n", note);
  if (const std::size_t gateways = count_gateways(answer.cluster); gateways > 1)
    print_note(context,
               fmt::format("this verdict is for '{}' alone, but {} nodes of its tier share a server; `tideline fleet plan` "
                           "plans for their combined load",
                           answer.cluster.nodes[static_cast<std::size_t>(answer.cluster.source)].name, gateways));
  if (is_prose(context) && !options.choice.max_loss && !options.inputs.model.input.empty() && !has_goals(options) &&
      answer.cluster.nodes.size() > 1 && answer.profile().blocks.front().name == to_string(InputStep::kDecode))
    print_note(context, "with a video as --input, --max-loss 3% also tries int8, JPEG, H.264 and a bottleneck");
  if (!options.plan_out.empty()) fmt::print(stderr, "wrote {}\n", options.plan_out);
  return {};
}

// Given profiles need no sample, but the errors of codecs do, and so does the hash of the graph in a plan file.
bool needs_loaded_model(const Options& options, const PlanChoice& choice, const PlanInputArguments& arguments, bool has_profile) {
  if (choice.planner == "min-cut" || choice.max_loss || choice.is_given() || !choice.exit.empty()) return true;
  const ModelArguments& model = arguments.model;
  if (model.model.empty() || (has_profile && model.input.empty())) return false;
  // A profile on standard input cannot say beforehand how the model is cut.
  const auto is_piped = [](const std::string& profile) { return profile == "-" || profile.ends_with("=-"); };
  return choice.question.tolerance || (!options.plan_out.empty() && std::ranges::none_of(arguments.profiles, is_piped));
}

void note_subnormal_weights(const std::string& file, PlanAnswer& answer) {
  if (std::error_code ignored; !std::filesystem::is_regular_file(file, ignored)) return;
  if (const auto model = Model::load(file))
    if (auto warning = subnormal_warning(*model)) answer.inputs.notes.push_back(std::move(*warning));
}

// Also writes --plan-out, and sets `is_video` if the input is a camera or a video file.
Result<PlanAnswer> plan_model(Context& context, const Options& options, PlanChoice& choice, bool& is_video) {
  const bool is_front = !choice.question.pareto.empty();
  if (is_front && (choice.with_pairs || !options.plan_out.empty()))
    CLI::refuse("--pareto",
                "produces several plans, so --pairs and --plan-out do not apply; to write one of them, plan again with its "
                "values as --limit");
  if (!options.video.empty()) {
    const auto bytes = parse_bytes(options.video);
    if (!bytes || *bytes == 0)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--video '{}': expected bytes per frame, such as 20kB", printable(options.video))};
    choice.video_bytes = *bytes;
  }
  TIDELINE_TRY(Cluster idle, cluster_to_plan(context, options));
  TIDELINE_TRY(choice.loads, loads_of(context, options.question, idle));
  PlanInputArguments arguments = options.inputs;
  arguments.compares_host = !is_front;
  arguments.find_profiles = profile_finder(caller_of(context), options);
  // With a profile, the sample image is not read.
  const bool has_profile = !arguments.profiles.empty() || std::any_of(idle.nodes.begin(), idle.nodes.end(),
                                                                      [](const Node& node) { return !node.profile.empty(); });
  // Nodes that measure a model without its noise get the sample. Given profiles and --measure-here send nothing.
  const Status used = has_profile && arguments.model.input.empty()
                          ? check_noise_is_used(arguments.model.model, arguments.model.config)
                          : use_config_beside(caller_of(context), arguments.model);
  if (!used)
    arguments.find_profiles = [used](const auto&...) -> Result<std::vector<std::string>> {
      return with_context(used.error(), "cannot profile on the nodes");
    };
  std::unique_ptr<LiveInput> live;
  if (const std::string& input = options.inputs.model.input;
      is_live_input(input) && !series::names_readings(input) && !reads_sound(input, arguments.model.config)) {
    TIDELINE_TRY(live, LiveInput::open({.address = input}, StepBar(context).control()));
    arguments.model.input = live->first();
    is_video = true;
    if (!camera::is_video_file(input))
      caller_of(context).note(
          "plans without a codec assume the size of the first frame; if that is dark or empty, give a typical image as --input");
  }
  std::optional<FoundConfig> found;
  std::optional<GroupInPlan> group;
  if (!has_profile) {
    TIDELINE_TRY(group, find_group(context, arguments, idle, options.cluster));
    TIDELINE_TRY(found, FoundConfig::find(without_results(caller_of(context)), arguments.model));
  }
  std::optional<LoadedModel> loaded;
  if (choice.planner == "min-cut") {
    if (is_front) CLI::refuse("--planner", "min-cut optimises one --objective: remove --pareto");
    if (arguments.model.model.empty()) CLI::refuse("--planner", "min-cut needs a MODEL");
  }
  if (needs_loaded_model(options, choice, arguments, has_profile)) {
    arguments.model.known_chains = known_chains(idle, arguments.profiles, "");
    TIDELINE_TRY(loaded, load_for_cuts(arguments.model, choice.cuts, caller_of(context)));
  }
  if (choice.max_loss)
    TIDELINE_CHECK_OK(apply_loss_budget(options.inputs.model.input, arguments.model, idle, *loaded, choice, caller_of(context),
                                        FirstFit::kAlways, options.device));
  TIDELINE_TRY(PlanAnswer answer, choose_plan(choice, arguments, loaded ? &*loaded : nullptr, idle, StepBar(context).control()));
  if (!answer.is_predicted && answer.why_not.empty() && answer.front.empty())
    return Error{ErrorCode::kInvalidArgument, answer.inputs.notes.back()};
  // Tiles are not suggested when a cut is requested.
  if ((choice.split || choice.is_given()) && !answer.plan.tiling) answer.tiles.reset();
  if (group && answer.why_not.empty() && answer.front.empty()) answer.inputs.notes.push_back(group->text(answer));
  note_subnormal_weights(arguments.model.model, answer);
  if (!options.plan_out.empty() && answer.why_not.empty())
    TIDELINE_CHECK_OK(
        write_file_atomic(options.plan_out, write_plan_file(plan_to_save(answer.plan, answer, loaded ? &*loaded : nullptr))));
  return answer;
}

Result<PlanAnswer> plan_table(const Context& context, const Options& options, PlanChoice choice) {
  TIDELINE_TRY(const Table table, read_table(options.table));
  TIDELINE_TRY(choice.loads, loads_of(options.question, table.devices));
  choice.over_walks = has_goals(options) || options.question.has_loads();
  return choose_plan(choice, table, context.interrupted);
}

Status plan(Context& context, const CLI::App& command, const Options& options) {
  PlanChoice choice = options.choice;
  TIDELINE_CHECK_OK(options.bad_values.status());
  check_placement_options(command, options);
  if (!choice.compare.empty() && !choice.question.pareto.empty())
    CLI::refuse("--compare", "needs a single plan to compare with: remove --pareto");
  TIDELINE_CHECK_OK(check_overview_options(options, choice));
  const bool is_table = !options.table.empty();
  const bool has_model = !options.inputs.model.model.empty() || !options.inputs.profiles.empty() || !options.cluster.empty();
  if (!is_table && !has_model)
    CLI::refuse("MODEL", "give a MODEL and its --cluster FILE (docs/guides/clusters.md), or a --table");
  if (is_table && has_model) CLI::refuse("--table", "plan either a MODEL or a --table, not both");
  if (is_table && choice.question.tolerance)
    CLI::refuse("--tolerance", "needs a MODEL: a table states the accuracy loss of its own codecs");
  if (is_table && !options.video.empty()) CLI::refuse("--video", "needs a MODEL: a table has its input_bytes");
  if (is_table && !choice.result_to.empty())
    CLI::refuse("--result-to", "needs a MODEL: a table has its result_bytes, which may be 0");
  if (is_table && choice.tiles != "auto" && choice.tiles != "off") CLI::refuse("--tiles", "needs a MODEL: a table has no image");
  if (is_table && !options.plan_out.empty()) CLI::refuse("--plan-out", "needs a MODEL: a table has no plan file");
  bool is_video = false;
  TIDELINE_TRY(const PlanAnswer answer,
               is_table ? plan_table(context, options, choice) : plan_model(context, options, choice, is_video));
  if (!answer.why_not.empty()) return print_why_not(context, answer);
  if (!answer.front.empty()) {
    TIDELINE_CHECK_OK(print_front(context, options.question, answer));
  } else {
    TIDELINE_CHECK_OK(write_plan_files(context, options.question, answer));
    if (!is_table && (is_prose(context) || options.shows_overview()))
      TIDELINE_CHECK_OK(print_overview(context, answer, choice, is_video && options.video.empty() && !choice.sends_pixels));
    else
      print_plan(context, answer);
  }
  if (is_table) return {};
  std::fflush(stdout);
  TIDELINE_CHECK_OK(print_notes(context, options, answer));
  if (is_prose(context) && answer.front.empty()) print_run_command(context, command, answer);
  return {};
}

}  // namespace

void add_plan_command(CLI::App& app, Context& context) {
  CLI::App* command = app.add_subcommand("plan", "Find the best placement for each part of a model, and explain it");
  const auto options = std::make_shared<Options>();
  add_model_options(*command, options->inputs.model);
  command->get_option("model")->required(false);
  command
      ->add_option("--cluster", options->cluster,
                   "Cluster file with the nodes and links (docs/guides/clusters.md); default: this machine")
      ->type_name("FILE");
  add_two_machine_options(*command, options->machines);
  options->entry = kAtPlan;
  options->choice = {.with_candidates = true, .with_routes = true, .with_changes = true, .measures_given = true};
  add_task_options(*command, *options);
  command->add_option("--planner", options->choice.planner, "One of " + planner_names())->type_name("NAME");
  command->add_flag("--pairs,--all", options->choice.with_pairs, "Also list the best cut for each pair of nodes");
  command
      ->add_option(
          "--compare", options->choice.compare,
          "Evaluate your own plan with the same cost model (repeatable): a plan file or, with --table, the output of -o json")
      ->type_name("FILE")
      ->further([](const std::string& word) { return word.ends_with(".json"); })
      ->take_all();
  command
      ->add_option("--video", options->video,
                   "Also consider sending the camera's compressed video, at this size per frame (bit rate divided by the "
                   "analysed frame rate), such as 20kB")
      ->type_name("BYTES");
  command->add_option("--plan-out", options->plan_out, "Write the plan, for `tideline run --plan`")->type_name("FILE");
  command
      ->add_option("--table", options->table,
                   "Plan a table of measured times instead of a model (docs/internals/formats/table.md)")
      ->type_name("FILE");
  add_load_option(*command, options->question);
  add_front_options(*command, options->choice.question, options->question);
  const auto privately = add_private_plan_options(*command);
  add_output_option(*command, context, true);
  command->footer(
      "It prints the verdict, the options, what would change the choice, and the command that runs it.\n"
      "The verdict is \"do not split\" when running the whole network on one node is best.\n"
      "MODEL is optional when every node has a profile. The exit code is 4 if no placement fits the memory limits.\n\n"
      "Examples:\n"
      "  tideline plan det.onnx --input street.mp4 --bandwidth 1Mbit/s --slowdown 8 --max-loss 3%\n"
      "  tideline plan det.onnx --config ocr.yaml --input photo.jpg --cluster home.yaml --plan-out det.plan.json\n"
      "  tideline plan model.onnx --profile camera=pi.profile.json --profile server=xeon.profile.json --cluster home.yaml\n"
      "  tideline plan --profile det.profile.json --cluster home.yaml --report plan.html\n"
      "  tideline plan --table examples/tables/alexnet.json\n"
      "  tideline plan --table examples/tables/site.json --objective energy --limit latency=200ms\n"
      "    tideline plan --table examples/tables/site.json --pareto latency,energy,accuracy\n"
      "    tideline plan --profile det.profile.json --cluster home.yaml -o json\n"
      "    tideline plan --profile det.profile.json --cluster home.yaml --out figures  # site.svg, bars.svg\n"
      "    tideline plan --profile det.profile.json --cluster home.yaml --tolerance 0.01 --plan-out det.plan.json\n"
      "    tideline plan --profile det.profile.json --cluster home.yaml --compare mine.plan.json\n"
      "    tideline plan exits.onnx --config exits.yaml --input photo.jpg --cluster home.yaml --objective accuracy --limit "
      "latency=10ms");
  add_trust_option(*command, context);
  on_run(*command, context, [&context, options, command, privately]() -> Status {
    TIDELINE_CHECK_OK(check_private_flags(*command, *options, {"--public-out", "--weights-out"}));
    for (const std::string flag : {"--server", "--dealer", "--public-out", "--weights-out"})
      if (!options->is_private && command->get_option(flag)->count() > 0)
        return Error{ErrorCode::kInvalidArgument, flag + " needs --private"};
    if (!options->source.empty() && options->cluster.empty()) CLI::refuse("--source", "needs --cluster FILE");
    TIDELINE_CHECK_OK(fetch_model(context, options->inputs.model.model));
    if (options->is_private) return plan_privately(context, *privately, *options);
    return plan(context, *command, *options);
  });
}

}  // namespace tideline::app
