// tideline detector: a detector for Frigate, over ZeroMQ.
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>

#include "commands.h"
#include "control/frigate/service.h"
#include "core/base/limits.h"
#include "core/base/log_level.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/heap.h"
#include "models/load/config_lookup.h"
#include "options/hub_models.h"
#include "options/log_option.h"
#include "options/metrics_option.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "planning/cluster/monthly_budget.h"

namespace tideline::app {
namespace {

struct DetectorArguments {
  std::string model;
  std::string config;
  std::string models;
  bool allows_uploads = false;
  std::string upload_bytes;
  std::string models_bytes;
  std::string listen = "tcp://127.0.0.1:5555";
  TaskSpec task{.entry = kAtDetector, .is_shared = true};
  std::string timeout = "200ms";
  std::optional<int> threads;
  MetricsArguments metrics;
};

Error detector_usage(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

Result<frigate::ModelFolder> detector_folder(const DetectorArguments& arguments) {
  frigate::ModelFolder folder{.path = arguments.models, .allows_uploads = arguments.allows_uploads};
  if (!folder.allows_uploads) {
    if (!arguments.upload_bytes.empty() || !arguments.models_bytes.empty())
      return detector_usage("--upload-bytes and --models-bytes need --allow-uploads");
    if (std::error_code ignored; !folder.path.empty() && !std::filesystem::is_directory(folder.path, ignored))
      return Error{ErrorCode::kNotFound, fmt::format("--models '{}': there is no such folder", printable(folder.path))};
    return folder;
  }
  if (folder.path.empty()) return detector_usage("--allow-uploads needs --models");
  TIDELINE_TRY(folder.upload_bytes_max, parse_bytes(arguments.upload_bytes.empty() ? "256MB" : arguments.upload_bytes));
  TIDELINE_TRY(folder.folder_bytes_max, parse_bytes(arguments.models_bytes.empty() ? "2GB" : arguments.models_bytes));
  if (folder.upload_bytes_max > Bytes{2} << 30) return detector_usage("--upload-bytes: an ONNX file has at most 2GiB");
  TIDELINE_CHECK_OK(make_folders(folder.path));
  return folder;
}

Result<frigate::ServiceOptions> detector_options(const DetectorArguments& arguments, const Context& context) {
  if (arguments.model.empty() == arguments.models.empty()) return detector_usage("give either a MODEL or --models");
  if (arguments.model.empty() && !arguments.config.empty())
    return detector_usage("--config needs a MODEL; with --models, put NAME.yaml beside NAME.onnx");
  if (arguments.model == "-" || arguments.config == "-" || arguments.task.cluster == "-")
    return detector_usage("the detector reads its files more than once, so none can be standard input");
  if (arguments.task.cluster.empty() && context.credentials) return detector_usage("--trust needs --cluster");
  frigate::ServiceOptions options{
      .detector = {.task = arguments.task, .access = context.access(), .threads = arguments.threads.value_or(0)}};
  adapt_if_possible(options.detector.task);
  TIDELINE_CHECK_OK(check_task(options.detector.task));
  TIDELINE_TRY(options.detector.timeout, parse_latency(arguments.timeout));
  if (options.detector.timeout <= Millis(0) || options.detector.timeout > std::chrono::hours(1))
    return detector_usage("--timeout must be above 0 and at most 1h");
  // The cluster is deployed in the background, where a mistake in its file would look like an outage.
  if (!arguments.task.cluster.empty()) {
    TIDELINE_TRY(const SourcedCluster sourced, read_with_source(arguments.task.cluster, {.name = arguments.task.source}));
    TIDELINE_CHECK_OK(check_no_monthly_budget(sourced.cluster));
  }
  TIDELINE_TRY(options.folder, detector_folder(arguments));
  if (arguments.model.empty()) return options;
  options.model = frigate::ModelPaths{arguments.model, arguments.config};
  TIDELINE_CHECK_OK(fetch_model(context, options.model->model));
  options.model->config = find_config(options.model->model, arguments.config).file;
  options.model->is_config_found = arguments.config.empty();
  return options;
}

Status run_detector(const DetectorArguments& arguments, Context& context) {
  // Requests are allocated and freed on many threads.
  use_one_heap_arena();
  if (context.quiet) set_default_log_level(LogLevel::kError);
  TIDELINE_TRY(frigate::ServiceOptions options, detector_options(arguments, context));
  TIDELINE_TRY(const auto service, frigate::Service::open(std::move(options), context.interrupted));
  TIDELINE_TRY(const auto server, frigate::ReplyServer::open(arguments.listen, service->frame_bytes_max(), context.open_to));
  TIDELINE_TRY(const auto metrics_endpoint,
               serve_metrics(context, arguments.metrics, [&](metrics::Exposition& out) { service->add_metrics(out); }));
  fmt::print("listening on {}\n", server->endpoint());
  std::fflush(stdout);
  return server->serve([&](const frigate::ReplyServer::Message& message) { return service->handle(message); },
                       context.interrupted);
}

}  // namespace

void add_detector_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("detector", "Run a detector for Frigate (type: zmq), locally or on a cluster");
  const auto arguments = std::make_shared<DetectorArguments>();
  command->add_option("model", arguments->model, kModelHelp)->type_name("FILE");
  command
      ->add_option("--config", arguments->config, "Its model.yaml (default: NAME.yaml beside it, or else Frigate's model_type)")
      ->type_name("FILE");
  command
      ->add_option("--models", arguments->models,
                   "Instead of one model: a folder from which Frigate selects by file name. NAME.yaml configures NAME.onnx")
      ->type_name("DIR");
  command->add_flag("--allow-uploads", arguments->allows_uploads, "Let clients upload models that the folder lacks");
  command->add_option("--upload-bytes", arguments->upload_bytes, "Maximum size of an uploaded model (default: 256MB)");
  command->add_option("--models-bytes", arguments->models_bytes, "Maximum size of the folder after an upload (default: 2GB)");
  command->add_option("--listen", arguments->listen, "tcp://HOST:PORT or ipc://PATH. Beyond loopback it needs --open-to")
      ->capture_default_str();
  command
      ->add_option("--cluster", arguments->task.cluster,
                   "Run on this cluster, and on this host whenever it does not respond in time")
      ->type_name("FILE");
  add_trust_option(*command, context);
  add_log_level_option(*command);
  add_task_options(*command, arguments->task);
  command->add_option("--timeout", arguments->timeout, "Frigate's request_timeout_ms, which must also cover a local fallback")
      ->capture_default_str();
  command->add_option("--threads", arguments->threads, "Threads of a local run (default: one per core)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax));
  add_metrics_option(*command, arguments->metrics);
  command->footer(
      "Examples:\n"
      "  tideline detector yolov8n.onnx --config yolov8n.yaml\n"
      "  tideline detector --models /var/lib/tideline/models --allow-uploads --listen ipc:///run/frigate/detector\n"
      "  tideline detector yolov8n.onnx --cluster cluster.yaml --trust /etc/tideline/trust");
  on_run(*command, context, [arguments, &context] { return run_detector(*arguments, context); });
}

}  // namespace tideline::app
