// tideline run: one model over a cluster that is up, or in this process.
#include "commands.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "options/trust_option.h"
#include "run_session.h"

namespace tideline::app {

void add_run_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("run", "Run a model on this machine or a running cluster, and show a latency breakdown");
  const auto arguments = std::make_shared<RunArguments>();
  const auto beside = std::make_shared<std::string>();
  add_model_options(*command, arguments->inputs.model);
  command->add_option("cluster-file", *beside, "Cluster file, as an alternative to --cluster")->type_name("CLUSTER");
  command
      ->add_option("--cluster", arguments->cluster,
                   "Cluster file (docs/guides/clusters.md); without one the model runs in this process")
      ->type_name("FILE");
  add_run_options(*command, *arguments);
  arguments->profile_source = ProfileSource::kNodeQuickly;
  add_output_option(*command, context, true);
  command->footer(
      "Start `tideline node --name NAME --listen HOST:PORT` on each host of the cluster file first, or use `tideline local "
      "run`.\n"
      "Examples:\n"
      "  tideline run pump.onnx --input pump.csv --events scores.jsonl  # in this process, with pump.yaml\n"
      "  tideline run det.onnx --config det.yaml --cluster cluster.yaml --input photo.jpg --verify\n"
      "  tideline run resnet50.onnx --cluster cluster.yaml --profile resnet50.profile.json -n 100 -o json\n"
      "  tideline run det.onnx --config det.yaml --cluster cluster.yaml --input photos/ --plan best.plan.json\n"
      "  tideline run det.onnx --config det.yaml --cluster cluster.yaml --input rtsp://192.0.2.30/stream1  # until Ctrl-C\n"
      "  tideline run branchy.onnx --config branchy.yaml --cluster cluster.yaml --exit exit1  # the best plan for that exit");
  add_trust_option(*command, context);
  add_log_level_option(*command);
  on_run(*command, context, [arguments, beside, command, &context]() -> Status {
    std::string& model = arguments->inputs.model.model;
    settle_words(std::string(model), *beside, false, model, arguments->cluster);
    return checked_run(*command, *arguments, [&] { return run_task(context, *arguments); });
  });
}

}  // namespace tideline::app
