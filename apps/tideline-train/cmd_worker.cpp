// tideline-train worker: some workers of a run (train/session/serve.h). Prints "worker K listens on ADDRESS" for each, in their
// order, once it can be called. With --serve it is a long-running parameter server instead (train/server/namespaces.h).
#include <csignal>
#include <cstdio>
#include <memory>
#include <optional>

#include <fmt/format.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "../tideline/cli/signals.h"
#include "../tideline/options/trust_option.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/units.h"
#include "net/access/account_upkeep.h"
#include "options/log_option.h"
#include "train/protocol/guarded.h"
#include "train/server/namespaces.h"
#include "train/session/serve.h"
#include "train_commands.h"

namespace tideline::app {
namespace {

Status run_workers(const Context& context, const train::ServeRequest& workers) {
  // What `ps` and `top` show of it: a copy has the command line of the run.
  const std::size_t last = workers.first + workers.count - 1;
  ::prctl(PR_SET_NAME, fmt::format("worker {}{}", workers.first, last > workers.first ? fmt::format("-{}", last) : "").c_str());
  watch_signals(context.interrupted);
  return train::serve_workers(workers, {.on_listening =
                                            [](std::size_t worker, const Address& address) {
                                              fmt::print("worker {} listens on {}\n", worker, to_string(address));
                                              std::fflush(stdout);
                                            },
                                        .note = [&](const std::string& text) { tell(context, text); },
                                        .cancel = context.interrupted});
}

// Libraries start threads before main() blocks signals. Such a thread blocks the signal and resends it for watch_signals().
void redirect_stray_signals() {
  struct sigaction action {};
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  action.sa_sigaction = [](int signal, siginfo_t*, void* thread) {
    sigaddset(&static_cast<ucontext_t*>(thread)->uc_sigmask, signal);
    ::kill(::getpid(), signal);
  };
  for (const int signal : {SIGINT, SIGTERM}) ::sigaction(signal, &action, nullptr);
}

struct ServerArguments {
  std::string address;
  std::optional<std::uint32_t> jobs;
  std::string memory;
  std::string keep;
};

Status run_parameter_server(const Context& context, const ServerArguments& arguments, const NodeAccess& access) {
  train::NamespaceLimits allowed;
  if (arguments.jobs) allowed.jobs = *arguments.jobs;
  if (!arguments.memory.empty()) {
    TIDELINE_TRY(allowed.memory_bytes, parse_bytes(arguments.memory));
  }
  if (!arguments.keep.empty()) {
    TIDELINE_TRY(const Millis keep, parse_duration(arguments.keep));
    if (keep > std::chrono::years(1)) return Error{ErrorCode::kInvalidArgument, "--keep is at most one year"};
    allowed.keep = std::chrono::duration_cast<std::chrono::nanoseconds>(keep);
  }
  TIDELINE_TRY(const Address address, parse_address(arguments.address));
  if (context.credentials && !train::check_worker_credentials(*context.credentials))
    return Error{ErrorCode::kPermissionDenied, "a parameter server needs a certificate of role node"};
  watch_signals(context.interrupted);
  redirect_stray_signals();
  const account::Upkeep upkeep(access);
  const auto transport = make_node_transport(access, {.connections_max = 4 * limits::kTrainWorkersMax});
  TIDELINE_TRY(const auto listener, transport->listen(address));
  fmt::print("listening on {}\n", to_string(listener->address()));
  std::fflush(stdout);
  train::serve_namespaces(*transport, *listener, allowed, context.interrupted);
  return {};
}

// REQUIRES: the options of workers have been added.
void add_server_options(CLI::App& command, ServerArguments& server) {
  auto* serve =
      command.add_option("--serve", server.address, "Run a parameter server for jobs with a `namespace`, until it is stopped")
          ->type_name("HOST:PORT");
  for (const char* option : {"--data", "--root", "--listen", "--first", "--count", "--place", "--coordinator"})
    serve->excludes(option);
  command.add_option("--max-jobs", server.jobs, "With --serve: limit on simultaneous jobs, and on namespaces (default: 16)")
      ->check(CLI::Range(std::size_t{1}, train::kServerJobsMax))
      ->excludes("--data");
  command.add_option("--memory", server.memory, "With --serve: memory that jobs and shared weights may reserve (default: 1GiB)")
      ->type_name("SIZE")
      ->excludes("--data");
  command.add_option("--keep", server.keep, "With --serve: how long a shared namespace outlives its last job (default: 24h)")
      ->type_name("TIME")
      ->excludes("--data");
}

}  // namespace

int run_copied_workers(Context& context, const train::ServeRequest& workers) {
  context = {.quiet = context.quiet};
  Status status;
  if (const Status thrown = train::guarded([&] { status = run_workers(context, workers); }); !thrown) status = thrown;
  return status ? context.exit_code : report(context, status.error());
}

void add_worker_command(CLI::App& app, Context& context) {
  CLI::App& command =
      *app.add_subcommand("worker", "Start the workers of one run; they wait for the coordinator and exit with it");
  const auto arguments = std::make_shared<train::ServeRequest>();
  command
      .add_option("--data", arguments->data,
                  "The only data that these workers read: idx:PREFIX, npy:, images: or csv:FOLDER; {worker} is replaced by the "
                  "worker number")
      ->type_name("DATA");
  command.add_option("--root", arguments->root, "Folder that contains the data; symbolic links may not point outside it")
      ->type_name("DIR");
  command.add_option("--listen", arguments->listen, "Address to listen on")->capture_default_str();
  command.add_option("--first", arguments->first, "Number of the first worker")->capture_default_str();
  command.add_option("--count", arguments->count, "Number of workers")
      ->check(CLI::Range(std::size_t{1}, limits::kTrainWorkersMax))
      ->capture_default_str();
  command
      .add_option(
          "--place", arguments->places,
          "For each worker SLOWDOWN:UP:DOWN:NANOSECONDS of an emulated site (bytes/s from and to the coordinator, round trip)")
      ->type_name("PLACE");
  add_trust_option(command, context);
  add_log_level_option(command);
  command
      .add_option("--coordinator", arguments->coordinator,
                  "The only certificate name that may coordinate these workers; required with --trust")
      ->type_name("NAME");
  command.add_option("--name", arguments->access.node, "Name in the account's certificate, unless it has joined under one")
      ->capture_default_str()
      ->excludes("--trust");
  const auto server = std::make_shared<ServerArguments>();
  add_server_options(command, *server);
  command.footer("Example:\n  tideline-train worker --data npy:gateway-data --first 3");
  on_run(command, context, [&context, arguments, server]() -> Status {
    if (!is_node_name(arguments->access.node))
      return Error{ErrorCode::kInvalidArgument, fmt::format("--name: a name is {}", kNodeNameRule)};
    train::ServeRequest request = *arguments;
    request.access = {context.credentials, context.open_to, arguments->access.node};
    if (!server->address.empty()) return run_parameter_server(context, *server, request.access);
    if (arguments->data.empty()) return Error{ErrorCode::kInvalidArgument, "--data is required, or --serve"};
    return run_workers(context, request);
  });
}

}  // namespace tideline::app
