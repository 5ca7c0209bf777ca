#include "run_private.h"

#include <algorithm>

#include <fmt/format.h>

#include "planning/choose/read_inputs.h"
#include "run_answers.h"
#include "run_page.h"
#include "run_report.h"
#include "runtime/executors/private_executor.h"
#include "trust_option.h"

namespace tideline::app {
namespace {

// Anyone who reads the dealer's links can unmask everything.
Status check_private_links(const Context& context, const PrivateRoles& roles) {
  if (context.credentials) return {};
  for (const Address& address :
       {address_over(roles.device_to_server, roles.server), address_over(roles.device_to_dealer, roles.dealer),
        address_over(roles.server_to_dealer, roles.dealer)})
    if (!is_loopback(address))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--private needs --trust to reach {}: on plain TCP, anyone who reads the links recovers the input "
                               "and the weights (docs/operate/certificates.md)",
                               to_string(address))};
  return {};
}

Status check_private_run(const RunSettings& settings, const std::string& model, bool is_local) {
  if (settings.in_flight > kPrivateInFlightMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("with --private, --in-flight is at most {}", kPrivateInFlightMax)};
  if (!peek_private_file(model)) return {};
  if (settings.verify) return Error{ErrorCode::kInvalidArgument, "--verify needs the ONNX model: a public file has no weights"};
  if (is_local) return Error{ErrorCode::kInvalidArgument, "`local run` starts the server too, so it needs the ONNX model"};
  return {};
}

void note_private_limits(const Context& context, const PrivateRun& run, bool is_local) {
  const PrivateRoles& roles = run.roles;
  if (is_local) {
    if (std::max({roles.device.slowdown, roles.server.slowdown, roles.dealer.slowdown}) > 1)
      print_note(context, "--private does not emulate `slowdown`");
    return;
  }
  if (run.model.server)
    print_note(context, "this is a trial: this process has all weights. To hide them, run the public file of `plan --private`");
  if (!context.credentials)
    print_note(context, "without --trust the links are not encrypted: this machine's administrator can read input and weights");
  else if (roles.server.host == roles.dealer.host)
    print_note(context, "server and dealer have the same host: its owner can recover the input");
}

std::unique_ptr<Transport> shaped_as(Transport& inner, const Link& link) {
  return make_shaped_transport(inner, {link.bytes_per_s, link.back_bytes_per_s, std::chrono::duration_cast<Nanos>(link.rtt)});
}

}  // namespace

std::vector<std::string_view> private_run_options(std::vector<std::string_view> more) {
  more.insert(more.end(), {"--requests", "--warmup", "--timeout", "--in-flight", "--rate", "--camera-timeout", "--hwaccel",
                           "--duration", "--drop", "--tolerance", "--verify", "--save-output", "--report", "--events",
                           "--answers", "--zone", "--reader", "--characters"});
  return more;
}

Status run_privately(RunArguments arguments, const PrivateArguments& privately, Context& context, const StartNodes& start) {
  const bool is_local = start != nullptr;
  ModelArguments& model = arguments.inputs.model;
  TIDELINE_TRY(Cluster cluster, read_cluster(arguments.cluster));
  TIDELINE_TRY(RunSettings settings, settings_of(arguments));
  TIDELINE_CHECK_OK(check_private_run(settings, model.model, is_local));
  const auto run = std::make_shared<PrivateRun>();
  TIDELINE_TRY(run->roles, private_roles(cluster, privately.server, privately.dealer));
  if (!is_local) TIDELINE_CHECK_OK(check_private_links(context, run->roles));
  TIDELINE_TRY(const RunAnswers told, RunAnswers::open(context, arguments.answers, model.model, settings));
  TIDELINE_TRY(const AnswerFolder answers, AnswerFolder::make(arguments, settings));
  TIDELINE_TRY(const auto live, open_live_input(arguments, settings, StepBar(context).control()));
  TIDELINE_TRY(LoadedPrivateModel split, load_private_model(context, model, arguments.choice.cuts));
  LoadedModel& loaded = split.loaded;
  if (live && loaded.chain.signal) {
    // The warm-up would have a synthetic window, which need not be in the model's range.
    settings.warmup = 0;
    std::erase(loaded.made_up_inputs, loaded.chain.signal->tensor);
  }
  note_made_up(context, loaded.made_up_inputs);
  note_left_out(context, loaded, model.input, settings.requests);
  run->model = std::move(split.parts);
  run->verify = settings.verify;
  run->in_flight = settings.in_flight = std::max(settings.in_flight, 1U);
  note_private_limits(context, *run, is_local);

  EmulatedNodes nodes;
  if (is_local) {
    TIDELINE_TRY(nodes, start(cluster, run->roles.dealer.name));
    cluster = nodes.cluster;
    TIDELINE_TRY(run->roles, private_roles(cluster, privately.server, privately.dealer));
  }
  const auto transport = make_node_transport(context.credentials);
  const auto to_server = nodes.is_shaped ? shaped_as(*transport, run->roles.device_to_server) : nullptr;
  const auto to_dealer = nodes.is_shaped ? shaped_as(*transport, run->roles.device_to_dealer) : nullptr;
  run->to_server = to_server ? to_server.get() : transport.get();
  run->to_dealer = to_dealer ? to_dealer.get() : transport.get();
  settings.two_party = run;

  PlanAnswer chosen;
  chosen.plan.planner = "private";
  TIDELINE_TRY(const RunReport report,
               run_requests(settings, model.input, loaded, cluster, *transport, chosen, StepBar(context).control(), live.get()));
  told.finish(context);
  return finish_run(context, arguments, report, chosen, cluster, nodes.emulation, answers.path());
}

}  // namespace tideline::app
