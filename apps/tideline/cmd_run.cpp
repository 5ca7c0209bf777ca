// tideline run: one model over a cluster that is up.
#include <functional>
#include <utility>

#include <fmt/format.h>

#include "commands.h"
#include "found_config.h"
#include "missing_profiles.h"
#include "model_options.h"
#include "models/load/config_lookup.h"
#include "models/load/multi_view.h"
#include "planning/choose/read_inputs.h"
#include "run_answers.h"
#include "run_page.h"
#include "run_private.h"
#include "run_report.h"
#include "run_then.h"
#include "trust_option.h"

namespace tideline::app {
namespace {

Status run(RunArguments arguments, Context& context) {
  TIDELINE_TRY(Cluster cluster, read_cluster(arguments.cluster));
  TIDELINE_TRY(RunSettings settings, settings_of(arguments));
  TIDELINE_CHECK_OK(check_single_view(arguments.inputs.model.model));
  TIDELINE_CHECK_OK(check_noise_is_used(arguments.inputs.model.model, arguments.inputs.model.config));
  TIDELINE_TRY(const RunAnswers told, RunAnswers::open(context, arguments.answers, arguments.inputs.model.model, settings));
  TIDELINE_TRY(const AnswerFolder answers, AnswerFolder::make(arguments, settings));
  TIDELINE_TRY(const auto live, open_live_input(arguments, settings, StepBar(context).control()));
  TIDELINE_TRY(const FoundConfig found, FoundConfig::find(context, arguments.inputs.model));
  keep_known_cuts(cluster, arguments);
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments.inputs.model, StepBar(context).control()));
  // Only the warm-up has a synthetic window.
  if (live && loaded.chain.signal) std::erase(loaded.made_up_inputs, loaded.chain.signal->tensor);
  note_made_up(context, loaded.made_up_inputs);
  note_left_out(context, loaded, arguments.inputs.model.input, settings.requests);
  PlanChoice choice = choice_by(arguments, settings);
  choice.with_candidates = is_prose(context) || !arguments.report.empty();
  choice.with_changes = !arguments.report.empty();
  PlanInputArguments inputs = arguments.inputs;
  std::function<void()> refine;
  inputs.find_profiles = short_profiles_of_nodes(context, arguments.cluster, refine);
  const Cluster as_read = cluster;
  TIDELINE_TRY(PlanAnswer chosen, choose_plan(choice, inputs, &loaded, cluster, StepBar(context).control()));
  // A short profile is no ground for a refusal.
  if (!chosen.why_not.empty() && std::exchange(refine, nullptr)) {
    inputs.find_profiles = profiles_of_nodes(context, arguments.cluster);
    cluster = as_read;
    TIDELINE_TRY(chosen, choose_plan(choice, inputs, &loaded, cluster, StepBar(context).control()));
  }
  if (!chosen.why_not.empty()) return Error{ErrorCode::kInfeasible, describe(chosen.why_not)};
  print_choice(context, chosen);
  TIDELINE_TRY(const auto second,
               SecondRun::plan(context, arguments, loaded, chosen, as_read, profiles_of_nodes(context, arguments.cluster)));
  const auto transport = make_node_transport(context.credentials);
  std::shared_ptr<void> second_deployed;
  if (second) {
    TIDELINE_TRY(second_deployed, second->deploy(context, cluster, *transport, settings));
  }
  settle_in_flight(chosen, settings);
  TIDELINE_TRY(const RunReport report, run_requests(settings, arguments.inputs.model.input, loaded, cluster, *transport, chosen,
                                                    StepBar(context).control(), live.get()));
  told.finish(context);
  // Only now, so that the run and the measurement do not disturb each other's times.
  if (refine) refine();
  Status finished = finish_run(context, arguments, report, chosen, cluster, "", answers.path());
  if (second) second->finish(context);
  return finished;
}

}  // namespace

void add_run_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("run", "Run a model on a running cluster and show a latency breakdown");
  const auto arguments = std::make_shared<RunArguments>();
  const auto beside = std::make_shared<std::string>();
  add_model_options(*command, arguments->inputs.model);
  command->add_option("cluster-file", *beside, "Cluster file, as an alternative to --cluster")->type_name("CLUSTER");
  command->add_option("--cluster", arguments->cluster, "Cluster file (docs/formats/cluster.md)")->type_name("FILE");
  add_run_options(*command, *arguments);
  const auto privately = add_private_options(*command);
  add_output_option(*command, context, true);
  command->footer(
      "Start `tideline node --name NAME --listen HOST:PORT` on each host of the cluster file first, or use `tideline local "
      "run`.\n"
      "Examples:\n"
      "  tideline run det.onnx --config det.yaml --cluster cluster.yaml --input photo.jpg --verify\n"
      "  tideline run resnet50.onnx --cluster cluster.yaml --profile resnet50.profile.json -n 100 -o json\n"
      "  tideline run det.onnx --config det.yaml --cluster cluster.yaml --input photos/ --plan best.plan.json\n"
      "  tideline run det.onnx --config det.yaml --cluster cluster.yaml --input rtsp://192.0.2.30/stream1   (until Ctrl-C)\n"
      "  tideline run branchy.onnx --config branchy.yaml --cluster cluster.yaml --exit exit1   (the best plan for that exit)");
  add_trust_option(*command, context);
  on_run(*command, context, [arguments, beside, command, privately, &context]() -> Status {
    TIDELINE_CHECK_OK(check_private_options(*command, *privately, private_run_options()));
    std::string& model = arguments->inputs.model.model;
    settle_words(std::string(model), *beside, false, model, arguments->cluster);
    TIDELINE_CHECK_OK(fetch_models(context, *arguments));
    return privately->is_on ? run_privately(*arguments, *privately, context) : run(*arguments, context);
  });
}

}  // namespace tideline::app
