// tideline serve: a folder of models behind the Open Inference Protocol.
#include <algorithm>
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>

#include "commands.h"
#include "control/api/found_config.h"
#include "control/serve/inference_service.h"
#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/log_level.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "models/hub/reference.h"
#include "models/load/config_lookup.h"
#include "net/access/account_upkeep.h"
#include "options/http_options.h"
#include "options/hub_models.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/task/rules.h"
#include "run/run_answers.h"
#include "runtime/pipeline/live_input.h"

namespace tideline::app {
namespace {

// Each waiting request holds a connection and a thread. This is half of the usual limit of open files.
constexpr std::size_t kServeConnectionsMax = 512;
// Enough to keep every node and link of a route busy.
constexpr int kServeClusterWorkers = 8;
// Keeps a --timeout that means "never" within the range of the clock.
constexpr std::chrono::hours kServeDrainMax{24};

struct ServeArguments {
  std::string model;
  std::string models;
  std::string config;
  TaskSpec task{.entry = kAtServe, .dynamic_shapes = true, .is_shared = true};
  std::string listen = "127.0.0.1:8000";
  std::string public_url;
  std::optional<int> threads;
  std::optional<int> workers;
  int queue = 64;
  std::string request_bytes = "128MB";
  http::SecurityFiles http;
};

Status place_served_models(const ServeArguments& arguments, const Context& context, serve::ServeOptions& options) {
  const auto refused = [](std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; };
  TaskSpec& task = options.task;
  adapt_if_possible(task);
  TIDELINE_CHECK_OK(check_task(task));
  if (task.cluster.empty()) {
    if (context.credentials) return refused("--trust needs --cluster");
    task.inputs.model.cut_width = task.inputs.model.cut_width.value_or(1);
    const int cores = std::min(allowed_cores(), limits::kEngineThreadsMax);
    const int workers = arguments.workers.value_or(cores);
    const int threads = arguments.threads.value_or(cores);
    // Concurrent requests share the engine's helper threads, of which more than the cores would be of no use.
    task.engine = local_engine(arguments.threads.value_or(0), std::clamp(cores / threads, 1, workers));
    options.queue.running = static_cast<std::size_t>(workers);
    return {};
  }
  if (arguments.threads) return refused("--threads is for models in this process: with --cluster, set it on the nodes");
  if (task.cluster == "-") return refused("--cluster must be a file: it is read for each model");
  TIDELINE_TRY(const SourcedCluster sourced, read_with_source(task.cluster, {.name = task.source}));
  TIDELINE_CHECK_OK(check_no_monthly_budget(sourced.cluster));
  options.queue.running = static_cast<std::size_t>(arguments.workers.value_or(kServeClusterWorkers));
  return {};
}

Result<serve::ServeOptions> serve_options_of(const ServeArguments& arguments, const Context& context) {
  serve::ServeOptions options{.task = arguments.task, .access = context.access()};
  TIDELINE_CHECK_OK(place_served_models(arguments, context, options));
  options.queue.waiting = static_cast<std::size_t>(arguments.queue);
  TIDELINE_TRY(options.request_bytes_max, parse_bytes(arguments.request_bytes));
  if (options.request_bytes_max == 0 || options.request_bytes_max > limits::kHttpBodiesBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--request-bytes must be above 0 and at most {}", format_bytes(limits::kHttpBodiesBytesMax))};
  return options;
}

// `path`: where the model or folder that was `given` is on this host.
Result<serve::Repository> served_models(const ServeArguments& arguments, const std::string& given, const std::string& path) {
  if (std::error_code ignored; !arguments.model.empty() && !std::filesystem::exists(path, ignored))
    return Error{ErrorCode::kNotFound, fmt::format("there is no model file '{}'", shown_value(path, 400))};
  TIDELINE_TRY(serve::Repository repository, serve::scan_repository(path, !arguments.task.cluster.empty()));
  if (!arguments.config.empty()) {
    // What the lookup has to say concerns files that are not used.
    repository.notes.clear();
    repository.entries.front().error.reset();
    repository.entries.front().config = arguments.config;
  }
  if (const std::string& input = arguments.task.inputs.model.input; !input.empty()) repository.entries.front().sample = input;
  // Most files of the hub are called model.onnx.
  if (const auto reference = hub::parse_reference(given); reference && hub::is_reference(given))
    repository.entries.front().name = reference->name;
  return repository;
}

Status serve_models(const ServeArguments& arguments, const serve::ServeOptions& options, const Context& context) {
  TIDELINE_TRY(const Address listen, parse_address(arguments.listen));
  serve::KnownHosts hosts{.own_name = listen.host};
  if (!arguments.public_url.empty()) {
    TIDELINE_TRY(hosts.proxy, http::parse_public_url(arguments.public_url, "--public-url"));
  }
  TIDELINE_TRY(http::Security security,
               http::protect({arguments.http, context.open_to}, {http::Purpose::kInference, listen, hosts.proxy.host}));
  security.is_public = serve::InferenceService::is_public;
  hosts.security = security;
  const auto drain = std::chrono::ceil<std::chrono::milliseconds>(std::min<Millis>(options.task.timeout, kServeDrainMax));
  const std::string& given = arguments.model.empty() ? arguments.models : arguments.model;
  std::string path = given;
  TIDELINE_CHECK_OK(fetch_model(context, path));
  TIDELINE_TRY(serve::Repository repository, served_models(arguments, given, path));
  if (std::error_code ignored; !arguments.config.empty() && std::filesystem::is_directory(path, ignored))
    CLI::refuse("--config", "needs one MODEL");
  const auto upkeep = options.task.cluster.empty() ? nullptr : std::make_unique<account::Upkeep>(context.access());
  serve::InferenceService service(repository, options, std::move(hosts), context.credentials);
  // It listens while the models load, so that liveness probes pass. Its destructor drains.
  TIDELINE_TRY(const auto server,
               http::Server::open({.listen = listen,
                                   .connections_max = kServeConnectionsMax,
                                   .body_bytes_max = options.request_bytes_max,
                                   .drain = drain,
                                   .error_reply = kserve::error_response,
                                   .security = security,
                                   // An event is published also if its client has gone.
                                   .watches_clients = options.publisher == nullptr || options.publisher->sinks().empty(),
                                   .screen = [&service](const http::Request& head) { return service.screen(head); }},
                                  [&service](const http::Request& request) { return service.handle(request); }));
  TIDELINE_TRY(const std::string client, http::prepare_client(security, server->address(), "/v2/models"));
  TIDELINE_CHECK_OK(http::prepare_client(security, server->address(), "/metrics"));
  if (service.start_on_source(repository, {.cancel = context.interrupted}))
    fmt::print("the source answers at {}\n", security.url(server->address()));
  std::fflush(stdout);
  if (Status loaded = service.reconcile(repository, {.cancel = context.interrupted}); !loaded && !context.interrupted.cancelled())
    return loaded;
  if (!context.interrupted.cancelled())
    fmt::print("serving at {}\n{}{}", security.url(server->address()), client, client.empty() ? "" : "\n");
  std::fflush(stdout);
  while (!context.interrupted.wait_for(std::chrono::seconds(1))) {
    if (auto present = served_models(arguments, given, path)) repository = std::move(*present);
    (void)service.reconcile(repository, {.cancel = context.interrupted});
    // Open connections pin the heap between the engine's freed buffers, and glibc keeps those: gigabytes after an overload.
    trim_heap();
  }
  log(LogLevel::kInfo, "draining");
  return {};
}

// Finds the sample and its model.yaml as `plan` does.
Result<FoundConfig> settle_sample(ServeArguments& arguments, const Context& context) {
  ModelArguments& given = arguments.task.inputs.model;
  if (given.input.empty() && given.values.empty() && given.shapes.empty()) return FoundConfig();
  if (std::error_code ignored; arguments.model.empty() || std::filesystem::is_directory(arguments.model, ignored))
    CLI::refuse(given.shapes.empty() ? "--input" : "--shape", "needs one MODEL");
  if (!given.values.empty())
    CLI::refuse("--input", "clients send all inputs, so it takes no NAME=FILE: give a folder of requests");
  if (given.input.empty()) return FoundConfig();
  if (std::error_code ignored; !is_live_input(given.input) && !std::filesystem::exists(given.input, ignored))
    return Error{ErrorCode::kNotFound, fmt::format("--input: there is no '{}'", shown_value(given.input, 400))};
  ModelArguments named = given;
  named.model = arguments.model;
  named.config = arguments.config;
  TIDELINE_CHECK_OK(fetch_model(context, named.model));
  if (named.config.empty()) TIDELINE_CHECK_OK(find_config(named.model).noise);
  TIDELINE_TRY(FoundConfig found, FoundConfig::find(caller_of(context), named));
  arguments.config = named.config;
  given.input = named.input;
  return found;
}

Status run_serve(ServeArguments arguments, Context& context) {
  // Requests are allocated and freed on many threads.
  use_one_heap_arena();
  if (arguments.model.empty() == arguments.models.empty()) CLI::refuse("--models", "give either a MODEL or --models");
  if (context.quiet) set_default_log_level(LogLevel::kError);
  TIDELINE_TRY(const FoundConfig found, settle_sample(arguments, context));
  TIDELINE_TRY(serve::ServeOptions options, serve_options_of(arguments, context));
  TIDELINE_TRY(RunAnswers events, RunAnswers::open(context, options.task.events, "serve"));
  options.publisher = events.publisher();
  const auto tracks = [](const answers::AnswerSink& sink) { return sink.filter.needs_tracking(); };
  if (options.publisher != nullptr && std::ranges::any_of(options.publisher->sinks(), tracks))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("`visits` and `zones` do not apply here: {}", why_absent("--zone", kAtServe))};
  TIDELINE_CHECK_OK(serve_models(arguments, options, context));
  (void)events.finish(context);  // Its next start sends what is spooled.
  return {};
}

}  // namespace

void add_serve_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("serve", "Serve models over HTTP with the Open Inference Protocol (KServe v2)");
  const auto arguments = std::make_shared<ServeArguments>();
  command->add_option("model", arguments->model, kModelHelp)->type_name("MODEL");
  command
      ->add_option("--models", arguments->models,
                   "Instead of one model: a folder with NAME.onnx files, or Triton's NAME/VERSION/model.onnx")
      ->type_name("FOLDER");
  command
      ->add_option("--cluster", arguments->task.cluster,
                   "Split the models over these nodes, with re-planning and fail-over (default: run them in this process)")
      ->type_name("FILE");
  command->add_option("--config", arguments->config, "model.yaml of MODEL (default: NAME.yaml beside NAME.onnx)")
      ->type_name("FILE");
  add_sample_options(*command, arguments->task.inputs.model);
  command->get_option("--input")->description(
      "Sample to plan with, as for `tideline plan`. With an image, a video or sound, the model takes only files of that kind "
      "(default: NAME.sample.* beside the model, or synthetic data)");
  command->add_option("--listen", arguments->listen, "Address to listen on")->type_name("HOST:PORT")->capture_default_str();
  command
      ->add_option("--public-url", arguments->public_url, "Address at which web pages reach the server through a reverse proxy")
      ->type_name("URL");
  command->add_option("--threads", arguments->threads, "Threads per request, without --cluster (default: one per core)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax));
  command
      ->add_option("--workers", arguments->workers,
                   "Most requests of one model that run at once (default: one per core; 8 with --cluster)")
      ->check(CLI::Range(1, static_cast<int>(kServeConnectionsMax / 2)));
  command->add_option("--queue", arguments->queue, "Requests of one model that may wait; further ones get status 429")
      ->check(CLI::Range(0, static_cast<int>(kServeConnectionsMax / 2)))
      ->capture_default_str();
  command->add_option("--request-bytes", arguments->request_bytes, "Maximum size of a request body, also after decompression")
      ->capture_default_str();
  add_task_options(*command, arguments->task);
  command->get_option("--timeout")
      ->description("Time limit of a request, including its wait in the queue (default: --deadline, at most 30s)");
  add_trust_option(*command, context);
  add_log_level_option(*command);
  add_http_options(*command, arguments->http);
  command->footer(
      "Examples:\n"
      "  tideline serve resnet50.onnx\n"
      "  tideline serve det.onnx --input photo.jpg --cluster cluster.yaml --cuts Conv_44\n"
      "  tideline serve det.onnx --input photo.jpg --cluster cluster.yaml --source gateway-2 --deadline 1s\n"
      "  tideline serve --models models --cluster cluster.yaml --listen 192.0.2.10:8000\n"
      "Under overload, a request that could not meet --deadline or --timeout after its wait gets status 503.\n"
      "SIGTERM or Ctrl-C drains: accepted requests finish within --timeout, new connections are refused.");
  on_run(*command, context, [arguments, &context] { return run_serve(*arguments, context); });
}

}  // namespace tideline::app
