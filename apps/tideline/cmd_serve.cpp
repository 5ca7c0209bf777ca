// tideline serve: a folder of models behind the Open Inference Protocol.
#include <algorithm>
#include <cstdio>

#include <fmt/format.h>

#include "commands.h"
#include "control/serve/inference_service.h"
#include "core/base/limits.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "http_options.h"
#include "planning/choose/read_inputs.h"
#include "trust_option.h"

namespace tideline::app {
namespace {

// Each waiting request holds a connection and a thread. This is half of the usual limit of open files.
constexpr std::size_t kServeConnectionsMax = 512;
// Enough to keep every node and link of a route busy.
constexpr int kServeClusterWorkers = 8;
// Keeps a --timeout that means "never" within the range of the clock.
constexpr std::chrono::hours kServeDrainMax{24};

struct ServeArguments {
  std::string models;
  std::string cluster;
  std::string listen = "127.0.0.1:8000";
  std::string public_url;
  std::optional<int> threads;
  std::optional<int> workers;
  int queue = 64;
  std::string timeout = "30s";
  std::string request_bytes = "128MB";
  std::optional<std::string> profile_time;
  std::optional<std::string> switch_interval;
  std::string keep_on_source;
  std::optional<double> min_accuracy;
  std::optional<std::string> deadline;
  http::SecurityFiles http;
};

Status place_served_models(const ServeArguments& arguments, const Context& context, serve::ServeOptions& options) {
  const auto refused = [](std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; };
  DeploymentOptions& deployment = options.deployment;
  if (arguments.cluster.empty()) {
    if (!context.trust_folder.empty() || arguments.profile_time || arguments.switch_interval || !arguments.keep_on_source.empty())
      return refused("--trust, --profile-time, --switch-interval and --keep-on-source need --cluster");
    if (arguments.min_accuracy || arguments.deadline) return refused("--min-accuracy and --deadline need --cluster");
    const int cores = std::min(allowed_cores(), limits::kEngineThreadsMax);
    const int workers = arguments.workers.value_or(cores);
    deployment.threads = arguments.threads.value_or(cores);
    // Concurrent requests share the engine's helper threads, of which more than the cores would be of no use.
    deployment.concurrent_runs = std::clamp(cores / deployment.threads, 1, workers);
    options.queue.running = static_cast<std::size_t>(workers);
    return {};
  }
  if (arguments.threads) return refused("--threads is for models in this process: with --cluster, set it on the nodes");
  if (arguments.cluster == "-") return refused("--cluster must be a file: it is read for each model");
  TIDELINE_CHECK_OK(read_cluster(arguments.cluster));
  deployment.cluster = arguments.cluster;
  deployment.trust = context.trust_folder;
  deployment.keep_on_source = arguments.keep_on_source;
  deployment.min_accuracy = arguments.min_accuracy;
  if (arguments.deadline) {
    TIDELINE_TRY(deployment.deadline, parse_duration(*arguments.deadline));
  }
  deployment.adapt = true;
  deployment.profiles_on_nodes = true;
  if (arguments.profile_time) {
    // Other commands take this option in seconds, without a unit.
    const bool is_number = arguments.profile_time->find_first_not_of("0123456789.") == std::string::npos;
    TIDELINE_TRY(const Millis time, parse_duration(*arguments.profile_time + (is_number ? "s" : "")));
    deployment.profile_seconds = time.count() / 1e3;
  }
  if (arguments.switch_interval) {
    TIDELINE_TRY(deployment.switch_interval, parse_duration(*arguments.switch_interval));
  }
  options.queue.running = static_cast<std::size_t>(arguments.workers.value_or(kServeClusterWorkers));
  return {};
}

Result<serve::ServeOptions> serve_options_of(const ServeArguments& arguments, const Context& context) {
  serve::ServeOptions options;
  TIDELINE_CHECK_OK(place_served_models(arguments, context, options));
  options.queue.waiting = static_cast<std::size_t>(arguments.queue);
  TIDELINE_TRY(options.deployment.timeout, parse_duration(arguments.timeout));
  if (options.deployment.timeout.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--timeout must be above 0"};
  TIDELINE_TRY(options.request_bytes_max, parse_bytes(arguments.request_bytes));
  if (options.request_bytes_max == 0 || options.request_bytes_max > limits::kHttpBodiesBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--request-bytes must be above 0 and at most {}", format_bytes(limits::kHttpBodiesBytesMax))};
  return options;
}

Status run_serve(const ServeArguments& arguments, Context& context) {
  set_log_level(context.quiet ? LogLevel::kError : LogLevel::kInfo);
  TIDELINE_TRY(const serve::ServeOptions options, serve_options_of(arguments, context));
  TIDELINE_TRY(const Address listen, parse_address(arguments.listen));
  TIDELINE_TRY(http::Security security, http::open_security(arguments.http));
  security.is_public = serve::InferenceService::is_public;
  serve::KnownHosts hosts{.own_name = listen.host, .security = security};
  if (!arguments.public_url.empty()) {
    TIDELINE_TRY(hosts.proxy, http::parse_public_url(arguments.public_url, "--public-url"));
  }
  const auto drain = std::chrono::ceil<std::chrono::milliseconds>(std::min<Millis>(options.deployment.timeout, kServeDrainMax));
  TIDELINE_TRY(serve::Repository repository, serve::scan_repository(arguments.models, !arguments.cluster.empty()));
  serve::InferenceService service(std::move(repository), options, std::move(hosts), context.credentials);
  // It listens while the models load, so that liveness probes pass. Its destructor drains.
  TIDELINE_TRY(const auto server,
               http::Server::open({.listen = listen,
                                   .connections_max = kServeConnectionsMax,
                                   .body_bytes_max = options.request_bytes_max,
                                   .drain = drain,
                                   .error_reply = kserve::error_response,
                                   .security = security},
                                  [&service](const http::Request& request) { return service.handle(request); }));
  warn_if_exposed("the inference server", server->address(), security);
  if (Status loaded = service.load({.cancel = context.interrupted}); !loaded && !context.interrupted.cancelled()) return loaded;
  if (!context.interrupted.cancelled()) fmt::print("serving at {}\n", security.url(server->address()));
  std::fflush(stdout);
  // Open connections pin the heap between the engine's freed buffers, and glibc keeps those: gigabytes after an overload.
  while (!context.interrupted.wait_for(std::chrono::seconds(1))) trim_heap();
  log(LogLevel::kInfo, "draining");
  return {};
}

}  // namespace

void add_serve_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("serve", "Serve models over HTTP with the Open Inference Protocol (KServe v2)");
  const auto arguments = std::make_shared<ServeArguments>();
  command->add_option("--models", arguments->models, "Folder with NAME.onnx files, or Triton's NAME/VERSION/model.onnx")
      ->type_name("FOLDER")
      ->required();
  command
      ->add_option("--cluster", arguments->cluster,
                   "Split the models over these nodes, with re-planning and fail-over (default: run them in this process)")
      ->type_name("FILE");
  command->add_option("--listen", arguments->listen, "Address to listen on")->type_name("HOST:PORT")->capture_default_str();
  command
      ->add_option("--public-url", arguments->public_url, "Address at which web pages reach the server through a reverse proxy")
      ->type_name("URL");
  command->add_option("--threads", arguments->threads, "Threads per request, without --cluster (default: one per core)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax));
  command
      ->add_option("--workers", arguments->workers,
                   "Requests of one model that run at once (default: one per core; 8 with --cluster)")
      ->check(CLI::Range(1, static_cast<int>(kServeConnectionsMax / 2)));
  command->add_option("--queue", arguments->queue, "Requests of one model that may wait; further ones get status 429")
      ->check(CLI::Range(0, static_cast<int>(kServeConnectionsMax / 2)))
      ->capture_default_str();
  command->add_option("--timeout", arguments->timeout, "Time limit of a request, including its wait in the queue")
      ->capture_default_str();
  command->add_option("--request-bytes", arguments->request_bytes, "Maximum size of a request body, also after decompression")
      ->capture_default_str();
  command->add_option("--profile-time", arguments->profile_time,
                      "Time to profile a model on a node that has no stored profile of it (default: 5s)");
  command->add_option("--switch-interval", arguments->switch_interval, "Minimum time between planned switches (default: 5s)");
  command->add_option("--keep-on-source", arguments->keep_on_source,
                      "Blocks that stay on the source node: a number, `input`, or the name of the last one");
  command->add_option("--min-accuracy", arguments->min_accuracy,
                      "Allow variants with at least this accuracy while the full model cannot meet --deadline");
  command->add_option("--deadline", arguments->deadline, "Latency that plans should meet, such as 100ms");
  add_trust_option(*command, context);
  add_http_options(*command, arguments->http);
  command->footer(
      "Examples:\n"
      "  tideline serve --models models\n"
      "  tideline serve --models models --cluster site.yaml --listen 192.0.2.10:8000 --api-key-file keys\n"
      "SIGTERM or Ctrl-C drains: accepted requests finish within --timeout, new connections are refused.");
  on_run(*command, context, [arguments, &context] { return run_serve(*arguments, context); });
}

}  // namespace tideline::app
