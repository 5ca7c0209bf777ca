// tideline fleet: many tasks on one site.
#include <algorithm>
#include <cstdio>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/coordinator/control.h"
#include "control/doctor/fleet_limits.h"
#include "control/launch/fleet_load.h"
#include "control/site/invitations.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/local_socket.h"
#include "core/platform/open_files.h"
#include "fleet_print.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "options/trust_option.h"
#include "planning/fleet/online_arrivals.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/schedule/online/run.h"
#include "planning/schedule/policy.h"

namespace tideline::app {
namespace {

struct FleetArguments {
  std::string file;
  std::string out;
  bool has_mean_loads = false;
  FleetPlanArguments plan;
  site::InviteRequest invitation;
};

Result<fleet::FleetProfiles> load_with_profiles(Context& context, const FleetArguments& arguments, fleet::Fleet& fleet) {
  TIDELINE_TRY(const auto host, open_host(context, arguments.file));
  // A fleet without `cluster` is profiled without a node.
  TIDELINE_TRY(fleet, host->folder() ? host->load_fleet(context.interrupted) : fleet::load_fleet(arguments.file));
  return load_fleet_to_plan(caller_of(context), fleet, arguments.plan.profile_seconds);
}

// Applies the new address or budget of a member to the site, if that runs.
Status reload_moved(const Context& context, const std::string& folder, const std::string& fleet_file) {
  // A reload may have to profile a model.
  constexpr std::chrono::minutes kReloadTimeout{10};
  if (!site::is_running(folder)) return {};
  std::error_code unknown;
  const fleet::ControlRequest request{.command = fleet::ControlCommand::kReload,
                                      .file = std::filesystem::absolute(fleet_file, unknown).string()};
  const auto line = ask_local(fleet_file + ".sock", fleet::write_control(request), limits::kControlAnswerBytesMax,
                              deadline_in(kReloadTimeout), context.interrupted);
  const auto reply = line ? fleet::parse_answer(*line) : line;
  return reply ? Status() : with_context(reply.error(), "the cluster file has been changed, but the site has not reloaded it");
}

Status invite_machine(const Context& context, const FleetArguments& arguments) {
  const auto folder = site::folder_of(arguments.file);
  if (!folder)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} is no site of `tideline watch --site`; for other fleets see docs/operate/certificates.md",
                             printable(arguments.file, 400))};
  TIDELINE_CHECK_OK(enter_site(context, *folder));
  TIDELINE_TRY(const site::Invited invited, site::invite(*folder, arguments.invitation, context.interrupted));
  if (invited.has_moved || invited.has_new_budget) TIDELINE_CHECK_OK(reload_moved(context, *folder, arguments.file));
  if (context.output == Output::kJson)
    fmt::print("{}\n", nlohmann::json{{"name", invited.name},
                                      {"command", invited.command},
                                      {"token", invited.token.empty() ? nlohmann::json() : nlohmann::json(invited.token)}}
                           .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  else if (invited.has_new_budget)
    fmt::print("The link to '{}' now has a monthly budget of {}.\n", invited.name, printable(arguments.invitation.monthly));
  else if (invited.has_moved)
    fmt::print("Node '{}' has proven its identity at the new address, and the cluster file now has that.\n", invited.name);
  else if (invited.token.empty())
    fmt::print(
        "Copy the folder {} to the new machine over a private channel, and run there:\n\n  {}\n\nIts certificate lasts a year.\n",
        printable(arguments.invitation.out, 400), invited.command);
  else
    fmt::print("On the new machine, run:\n\n  {}\n\nand paste this token, which works once, within an hour:\n\n  {}\n\n",
               invited.command, invited.token);
  if (!site::is_running(*folder))
    print_note(context, "start the site too: tideline watch --site " + suggested_word(*folder));
  else if (!invited.is_member)
    print_note(context, fmt::format("the site adds node '{}' as soon as that responds; `tideline doctor {}` checks it",
                                    invited.name, suggested_word(*folder)));
  if (invited.is_member && !invited.token.empty())
    print_note(context,
               fmt::format("'{}' is already a member. If only this machine's address has changed, nothing needs to be run "
                           "there: running nodes follow it",
                           invited.name));
  return {};
}

Status write_fleet_instance(Context& context, const FleetArguments& arguments) {
  fleet::Fleet fleet;
  TIDELINE_TRY(const fleet::FleetProfiles profiles, load_with_profiles(context, arguments, fleet));
  TIDELINE_TRY(fleet::SiteInstance site, fleet::site_instance(fleet, profiles));
  if (arguments.has_mean_loads) {
    TIDELINE_TRY(site.instance, fleet::online_instance(fleet, profiles));
  }
  const std::string text = schedule::write_instance(site.instance);
  if (arguments.out.empty()) {
    fmt::print("{}", text);
    return {};
  }
  TIDELINE_CHECK_OK(write_file_atomic(arguments.out, text));
  const auto models = site.instance.models.size();
  if (context.output == Output::kJson)
    fmt::print("{}\n", nlohmann::json{{"file", arguments.out},
                                      {"servers", site.instance.servers.size()},
                                      {"tasks", site.instance.tasks.size()},
                                      {"models", models}}
                           .dump());
  else
    fmt::print("{}: {} tasks of {} models on {} servers; work is in milliseconds of the gateways\n", arguments.out,
               site.instance.tasks.size(), models, site.instance.servers.size());
  return {};
}

Status plan(Context& context, const FleetArguments& arguments) {
  fleet::Fleet fleet;
  TIDELINE_TRY(const fleet::FleetProfiles profiles, load_with_profiles(context, arguments, fleet));
  TIDELINE_TRY(const fleet::FleetPlan planned,
               fleet::plan_fleet(fleet, profiles, plan_options(fleet, arguments.plan, context.interrupted)));
  if (context.output == Output::kJson)
    fmt::print("{}\n", fleet_plan_json(fleet, planned).dump());
  else
    print_fleet_plan(fleet, planned);
  for (const doctor::Finding& limit : doctor::check_limits(fleet, &planned, open_file_limit()))
    print_note(context, fmt::format("{} {}: {}", limit.subject, limit.message, limit.fix));
  return {};
}

}  // namespace

void add_fleet_command(CLI::App& app, Context& context) {
  CLI::App* command = app.add_subcommand("fleet", "Plan, deploy and supervise many inference tasks");
  command->require_subcommand(1);
  const auto arguments = std::make_shared<FleetArguments>();
  const auto add = [&](const char* name, const char* help) {
    CLI::App* each = command->add_subcommand(name, help);
    add_fleet_argument(*each, arguments->file);
    add_output_option(*each, context);
    return each;
  };
  CLI::App* plan_command =
      add("plan", "Decide which tasks are admitted, where each runs, and how much link and CPU capacity it reserves");
  add_fleet_plan_options(*plan_command, arguments->plan);
  plan_command->footer(
      "Examples:\n  tideline fleet plan site/fleet.yaml\n  tideline fleet plan site/fleet.yaml --model paper --policy fixed:2 -o "
      "json");
  add_trust_option(*plan_command, context);
  on_run(*plan_command, context, [arguments, &context] { return plan(context, *arguments); });
  CLI::App* instance_command = add("instance", "Export the fleet as an instance file for `tideline schedule`");
  instance_command->add_option("--out", arguments->out, "Output file")->type_name("FILE");
  instance_command->add_flag("--mean-loads", arguments->has_mean_loads,
                             "Export the costs that the fleet's online policy sees, for example as its `history`");
  instance_command->footer(
      "Example:\n  tideline fleet instance fleet.yaml --out city.json\n  tideline schedule city.json --model queueing --arrivals "
      "periodic --cloud-gflops 1000");
  add_trust_option(*instance_command, context);
  on_run(*instance_command, context, [arguments, &context] { return write_fleet_instance(context, *arguments); });
  add_fleet_up_commands(*command, context);

  CLI::App* invite_command = add("invite", "Print the command and the token that add another machine to a site");
  site::InviteRequest& invitation = arguments->invitation;
  invite_command->add_option("NAME", invitation.name, "Name of the new node (default: server, server2, ...)");
  invite_command
      ->add_option("--listen", invitation.listen,
                   "This machine's address, where nodes join and renew their certificates from now on (default port: 7410)")
      ->type_name("HOST[:PORT]");
  invite_command
      ->add_option("--address", invitation.address,
                   "The node's address (default: the host that it joins from, port 7411); another one for a member moves it")
      ->type_name("[HOST][:PORT]");
  invite_command
      ->add_option("--out", invitation.out, "For a machine that cannot reach this one: write its trust folder instead of a token")
      ->type_name("FOLDER")
      ->excludes("--listen");
  invite_command
      ->add_option("--monthly", invitation.monthly, "Data budget of the link to the node, such as 5GB; also changes a member's")
      ->type_name("SIZE");
  invite_command->footer(
      "Examples:\n"
      "  tideline fleet invite home --listen 192.0.2.10\n"
      "  tideline fleet invite home --address server.example.org --out server-trust");
  on_run(*invite_command, context, [arguments, &context] { return invite_machine(context, *arguments); });
}

}  // namespace tideline::app
