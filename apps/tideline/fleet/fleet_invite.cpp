#include "fleet_invite.h"

#include <cstdio>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/site/folder.h"
#include "control/site/invitations.h"
#include "control/site/roster.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "net/access/account_invitation.h"
#include "net/authority/issuer_address.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "site_change.h"

namespace tideline::app {
namespace {

struct InviteArguments {
  std::string first;  // a site, or else the node's name
  site::InviteRequest request;
  std::string out;
  bool is_gateway = false;
};

void print_invitation(const Context& context, const InviteArguments& arguments, const site::Invited& invited) {
  if (context.output == Output::kJson)
    fmt::print("{}\n", nlohmann::json{{"name", invited.name},
                                      {"command", invited.command},
                                      {"token", invited.token.empty() ? nlohmann::json() : nlohmann::json(invited.token)}}
                           .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  else if (arguments.is_gateway && invited.token.empty())
    fmt::print("Site '{}' gets the new terms with its next report.\n", invited.name);
  else if (arguments.is_gateway)
    fmt::print(
        "At the site, add its cameras to this command, as in door=rtsp://CAMERA/stream, and run it:\n\n  {}\n\n"
        "Then paste this token, which works once, within an hour:\n\n  {}\n\n",
        invited.command, invited.token);
  else if (invited.has_new_budget)
    fmt::print("The link to '{}' now has a monthly budget of {}.\n", invited.name, printable(arguments.request.monthly));
  else if (invited.has_moved)
    fmt::print("Node '{}' has proven its identity at the new address, and the cluster file now has that.\n", invited.name);
  else if (invited.token.empty())
    fmt::print(
        "Copy the folder {} to the new machine over a private channel, and run there:\n\n  {}\n\nIts certificate lasts a year.\n",
        printable(arguments.out, 400), invited.command);
  else
    fmt::print("On the new machine, run:\n\n  {}\n\nand paste this token, which works once, within an hour:\n\n  {}\n\n",
               invited.command, invited.token);
  std::fflush(stdout);
}

Status invite_to_site(const Context& context, const InviteArguments& arguments, const std::string& folder) {
  TIDELINE_CHECK_OK(enter_site(context, folder));
  if (!arguments.out.empty())
    return with_fix({ErrorCode::kInvalidArgument, "--out is not for sites"},
                    "make that machine a server, and have this site join it (docs/start/many-sites.md)");
  if (arguments.is_gateway && arguments.request.name.empty())
    CLI::refuse("--gateway", "name the site behind the server's folder");
  TIDELINE_TRY(const site::Invited invited,
               (arguments.is_gateway ? site::invite_site : site::invite)(folder, arguments.request, context.interrupted));
  if (invited.has_moved || invited.has_new_budget) TIDELINE_CHECK_OK(reload_running_site(context, folder));
  print_invitation(context, arguments, invited);
  if (!site::is_running(folder))
    print_note(context, "start the site too: tideline watch --site " + suggested_word(folder));
  else if (!invited.is_member && !arguments.is_gateway)
    print_note(context, fmt::format("the site adds node '{}' as soon as that responds; `tideline doctor {}` checks it",
                                    invited.name, suggested_word(folder)));
  if (invited.is_member && !invited.token.empty() && !arguments.is_gateway)
    print_note(context,
               fmt::format("'{}' is already a member. If only this machine's address has changed, nothing needs to be run "
                           "there: running nodes follow it",
                           invited.name));
  return {};
}

Status invite_to_account(const Context& context, const InviteArguments& arguments) {
  const std::string& name = arguments.first;
  const site::InviteRequest& request = arguments.request;
  if (!arguments.out.empty()) {
    TIDELINE_CHECK_OK(account::invite_by_folder(name, arguments.out));
    const std::string copied = (std::filesystem::path(arguments.out) / "").parent_path().filename().string();
    print_invitation(
        context, arguments,
        {.name = name, .command = "tideline node --listen 0.0.0.0:7411 --trust " + suggested_word(copied), .token = {}});
    return {};
  }
  TIDELINE_TRY(const account::Invitation invitation, account::invite(name, request.listen));
  print_invitation(context, arguments,
                   {.name = name,
                    .command = "tideline trust join " + authority::issuer_word(invitation.issuer),
                    .token = format_token(invitation.token)});
  print_note(context, fmt::format("waiting for '{}' to join", name));
  TIDELINE_CHECK_OK(account::wait_until_joined(invitation, context.interrupted));
  print_note(context, fmt::format("'{}' has joined", name));
  return {};
}

Status invite_machine(const Context& context, const InviteArguments& arguments) {
  if (!arguments.is_gateway && !arguments.request.report_period.empty()) CLI::refuse("--report-period", "it needs --gateway");
  if (const auto folder = site::folder_of(site::fleet_file_of(arguments.first)))
    return invite_to_site(context, arguments, *folder);
  const site::InviteRequest& request = arguments.request;
  const std::string& first = arguments.first;
  const bool means_site = arguments.is_gateway || !request.name.empty() || !request.address.empty() || !request.monthly.empty() ||
                          first.find('/') != std::string::npos || first.ends_with(".yaml") || first.ends_with(".yml");
  // An unreadable site looks like none. Under `sudo -u`, the working directory is often unreadable itself, and a name is no path.
  if (const std::string why = site::access_problem(site::path_in(first, site::kSettingsFile));
      !why.empty() && (means_site || site::has(".", first)))
    return Error{ErrorCode::kInvalidArgument, why};
  if (!means_site) return invite_to_account(context, arguments);
  return with_fix({ErrorCode::kInvalidArgument, fmt::format("{} is no site of `tideline watch --site`", printable(first, 400))},
                  "for other clusters, run `tideline fleet invite NAME --listen ADDRESS`");
}

}  // namespace

void add_fleet_invite_command(CLI::App& fleet, Context& context) {
  const auto arguments = std::make_shared<InviteArguments>();
  CLI::App* const command = fleet.add_subcommand("invite", "Print the command and the token that admit another machine");
  command
      ->add_option("SITE_OR_NAME", arguments->first,
                   "The folder of a site; without a site, the new node's name in the cluster file")
      ->required();
  add_output_option(*command, context);
  site::InviteRequest& invitation = arguments->request;
  command->add_option("NAME", invitation.name,
                      "With a site: name of the new node (default: server, server2, ...), or of the new site");
  command->add_flag("--gateway", arguments->is_gateway,
                    "Invite another site, which then uses this one as its server and needs no open port");
  command
      ->add_option("--listen", invitation.listen,
                   "This machine's address, where nodes join and renew their certificates from now on (default port: 7410)")
      ->type_name("HOST[:PORT]");
  command
      ->add_option(
          "--address", invitation.address,
          "With a site: the node's address (default: the host that it joins from, port 7411); another one for a member moves it. "
          "With --gateway: where sites reach this server's node (default: the host of --listen, and the next port)")
      ->type_name("[HOST][:PORT]");
  command
      ->add_option("--out", arguments->out,
                   "Without a site, for a machine that cannot reach this one: write its trust folder instead of a token")
      ->type_name("FOLDER")
      ->excludes("--listen");
  command
      ->add_option("--monthly", invitation.monthly,
                   "With a site: data budget of the link to the node, such as 5GB; also changes a member's")
      ->type_name("SIZE");
  command
      ->add_option("--report-period", invitation.report_period,
                   "With --gateway: time between the site's reports, 1s to 60s (default: 60s)")
      ->type_name("DURATION");
  command->footer(
      "Examples:\n"
      "  tideline fleet invite server --listen 192.0.2.10\n"
      "  tideline fleet invite home --listen 192.0.2.10\n"
      "  tideline fleet invite hq north --gateway --listen server.example.org --monthly 5GB");
  on_run(*command, context, [arguments, &context] { return invite_machine(context, *arguments); });
}

}  // namespace tideline::app
