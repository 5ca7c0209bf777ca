// tideline operator: runs the Fleet and Task resources of a Kubernetes namespace.
#include <algorithm>
#include <array>
#include <filesystem>

#include <fmt/format.h>
#include <unistd.h>

#include "commands.h"
#include "control/launch/fleet_load.h"
#include "control/operator/fleet_operator.h"
#include "core/base/log_level.h"
#include "core/base/name.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/platform/heap.h"
#include "fleet_print.h"
#include "net/trust/credentials.h"
#include "options/log_option.h"
#include "options/metrics_option.h"
#include "options/task_options.h"
#include "options/trust_option.h"

namespace tideline::app {
namespace {

struct OperatorArguments {
  std::string name_space;
  std::string kubeconfig;
  std::string identity;
  std::string cache;
  std::string secrets;
  std::string probes;
  std::string lease_duration = "8s";
  std::string model_bytes = "2GB";
  std::string switch_interval = "5s";
  FleetPlanArguments plan;
  MetricsArguments metrics;
};

Error operator_usage(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

std::string own_host_name() {
  std::array<char, 256> name{};
  return ::gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "";
}

fleet_operator::FleetLoader operator_loader(const Context& context, const OperatorArguments& arguments, Millis switch_interval) {
  return
      [&context, &arguments, switch_interval](fleet::Fleet fleet, const CancelToken& cancel) -> Result<fleet::CoordinatorSetup> {
        const fleet::FleetPlanOptions plan = plan_options(fleet, arguments.plan, cancel);
        const TaskCaller caller{.control = {.cancel = cancel}, .access = context.access()};
        TIDELINE_TRY(fleet::CoordinatorSetup setup,
                     load_coordinator_setup(caller, std::move(fleet), plan, arguments.plan.profile_seconds, arguments.cache));
        setup.readmit = fleet::kRecoveryLimits;
        setup.switch_interval = switch_interval;
        return setup;
      };
}

Result<fleet_operator::OperatorSettings> operator_settings(const Context& context, const OperatorArguments& arguments,
                                                           const kube::Credentials& credentials) {
  const auto absolute = [](const std::string& path) { return path.empty() ? path : std::filesystem::absolute(path).string(); };
  fleet_operator::OperatorSettings settings{
      .name_space = arguments.name_space.empty() ? credentials.name_space : arguments.name_space,
      .identity = arguments.identity.empty() ? own_host_name() : arguments.identity,
      .cache = absolute(arguments.cache),
      .secrets = absolute(arguments.secrets)};
  if (settings.name_space.empty()) settings.name_space = "default";
  if (!is_name(settings.name_space))
    return operator_usage(fmt::format("--namespace: '{}' is not the name of a namespace", printable(settings.name_space)));
  if (settings.identity.empty() || printable(settings.identity, 253) != settings.identity)
    return operator_usage("--identity must be 1 to 253 printable ASCII characters");
  if (settings.cache.empty()) return operator_usage("--cache: the name of the folder is empty");
  TIDELINE_TRY(const Millis lease, parse_seconds(arguments.lease_duration));
  settings.lease_duration = std::chrono::round<std::chrono::seconds>(lease);
  if (lease != settings.lease_duration || lease < std::chrono::seconds(2) || lease > std::chrono::hours(1))
    return operator_usage("--lease-duration must be a whole number of seconds, from 2s to 1h");
  TIDELINE_TRY(settings.model_bytes_max, parse_bytes(arguments.model_bytes));
  TIDELINE_TRY(const Millis switch_interval, parse_seconds(arguments.switch_interval));
  TIDELINE_CHECK_OK(adapt::check_switch_interval(switch_interval));
  settings.load = operator_loader(context, arguments, switch_interval);
  return settings;
}

// Apart from the metrics, because the kubelet has no key.
Result<std::unique_ptr<http::Server>> serve_probes(const std::string& listen, const fleet_operator::Operator& running) {
  if (listen.empty()) return std::unique_ptr<http::Server>();
  const auto address = parse_address(listen);
  if (!address) return with_context(address.error(), "--probes");
  auto server = http::Server::open({.listen = *address, .body_bytes_max = 0}, [&running](const http::Request& request) {
    if (request.path != "/healthz" && request.path != "/readyz")
      return http::plain_error(404, "the paths are /healthz and /readyz");
    if (const auto reason = request.path == "/readyz" ? running.why_not_ready() : std::nullopt)
      return http::plain_error(503, *reason);
    return http::Response{.type = "text/plain", .body = "ok\n"};
  });
  if (!server) return with_context(server.error(), "--probes");
  log(LogLevel::kInfo, fmt::format("probes at http://{}", to_string((*server)->address())));
  return server;
}

Status run_operator(const OperatorArguments& arguments, Context& context) {
  if (context.quiet) set_default_log_level(LogLevel::kError);
  if (context.credentials && context.credentials->identity().role == trust::Role::kObserver)
    return Error{ErrorCode::kPermissionDenied, "an observer's certificate reads status only; issue one with --role caller"};
  use_one_heap_arena();
  TIDELINE_TRY(kube::Credentials credentials,
               arguments.kubeconfig.empty() ? kube::service_account() : kube::load_kubeconfig(arguments.kubeconfig));
  TIDELINE_TRY(fleet_operator::OperatorSettings settings, operator_settings(context, arguments, credentials));
  log(LogLevel::kInfo, fmt::format("operator '{}' of the namespace '{}' at {}", settings.identity, settings.name_space,
                                   printable(credentials.server)));
  TIDELINE_TRY(const auto client, kube::Client::open(std::move(credentials), "tideline-operator"));
  const auto transport = make_node_transport(context.access());
  TIDELINE_TRY(const auto running, fleet_operator::Operator::start(std::move(settings), *client, *transport));
  TIDELINE_TRY(const auto metrics_endpoint,
               serve_metrics(context, arguments.metrics, [&](metrics::Exposition& out) { running->add_metrics(out); }));
  TIDELINE_TRY(const auto probes, serve_probes(arguments.probes, *running));
  running->run(context.interrupted);
  return {};
}

}  // namespace

void add_operator_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("operator", "Run the Fleet and Task resources of a Kubernetes namespace");
  const auto arguments = std::make_shared<OperatorArguments>();
  command->add_option("--cache", arguments->cache, "Folder for downloaded models, profiles and event spools")
      ->required()
      ->type_name("DIR");
  command->add_option("--kubeconfig", arguments->kubeconfig, "How to reach the API server (default: the pod's service account)")
      ->type_name("FILE");
  command
      ->add_option("--namespace", arguments->name_space, "Namespace to serve (default: that of the service account or context)")
      ->type_name("NAME");
  command->add_option("--identity", arguments->identity, "This operator's name in Leases (default: the host name)")
      ->type_name("NAME");
  command->add_option("--secrets", arguments->secrets, "Folder with a subfolder for each Secret that resources may name")
      ->type_name("DIR");
  command->add_option("--probes", arguments->probes, "Serve /healthz and /readyz at HOST:PORT, without authentication")
      ->type_name("ADDRESS");
  command
      ->add_option("--lease-duration", arguments->lease_duration,
                   "Time without a renewal after which another operator takes over")
      ->capture_default_str()
      ->type_name("DURATION");
  command->add_option("--model-bytes", arguments->model_bytes, "Maximum size of a downloaded file")->capture_default_str();
  command->add_option("--switch-interval", arguments->switch_interval, "The least time before a planned change of a plan")
      ->capture_default_str()
      ->type_name("DURATION");
  command->add_option("--seed", arguments->plan.seed, "Random seed for search policies")->capture_default_str();
  command->add_option("--time-limit", arguments->plan.time_limit_s, "Time limit per search, in seconds")
      ->check(CLI::Range(0.001, 86400.0))
      ->capture_default_str();
  add_seconds_option(*command, "--profile-time", arguments->plan.profile_seconds, 3600,
                     "Approximate time for profiling a model on a node");
  add_log_level_option(*command);
  add_trust_option(*command, context);
  add_metrics_option(*command, arguments->metrics);
  command->footer(
      "Example:\n  tideline operator --kubeconfig operator.kubeconfig --namespace tideline --cache /var/cache/tideline");
  on_run(*command, context, [arguments, &context] { return run_operator(*arguments, context); });
}

}  // namespace tideline::app
