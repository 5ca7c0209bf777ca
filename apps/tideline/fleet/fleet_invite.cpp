#include "fleet_invite.h"

#include <cstdio>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/control.h"
#include "control/site/folder.h"
#include "control/site/invitations.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/local_socket.h"
#include "net/access/account_invitation.h"
#include "net/authority/issuer_address.h"
#include "options/model_options.h"
#include "options/site_options.h"

namespace tideline::app {
namespace {

struct InviteArguments {
  std::string first;  // a site, or else the node's name
  site::InviteRequest request;
};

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

void print_invitation(const Context& context, const InviteArguments& arguments, const site::Invited& invited) {
  if (context.output == Output::kJson)
    fmt::print("{}\n", nlohmann::json{{"name", invited.name},
                                      {"command", invited.command},
                                      {"token", invited.token.empty() ? nlohmann::json() : nlohmann::json(invited.token)}}
                           .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  else if (invited.has_new_budget)
    fmt::print("The link to '{}' now has a monthly budget of {}.\n", invited.name, printable(arguments.request.monthly));
  else if (invited.has_moved)
    fmt::print("Node '{}' has proven its identity at the new address, and the cluster file now has that.\n", invited.name);
  else if (invited.token.empty())
    fmt::print(
        "Copy the folder {} to the new machine over a private channel, and run there:\n\n  {}\n\nIts certificate lasts a year.\n",
        printable(arguments.request.out, 400), invited.command);
  else
    fmt::print("On the new machine, run:\n\n  {}\n\nand paste this token, which works once, within an hour:\n\n  {}\n\n",
               invited.command, invited.token);
  std::fflush(stdout);
}

Status invite_to_site(const Context& context, const InviteArguments& arguments, const std::string& folder) {
  TIDELINE_CHECK_OK(enter_site(context, folder));
  TIDELINE_TRY(const site::Invited invited, site::invite(folder, arguments.request, context.interrupted));
  if (invited.has_moved || invited.has_new_budget)
    TIDELINE_CHECK_OK(reload_moved(context, folder, site::fleet_file_of(arguments.first)));
  print_invitation(context, arguments, invited);
  if (!site::is_running(folder))
    print_note(context, "start the site too: tideline watch --site " + suggested_word(folder));
  else if (!invited.is_member)
    print_note(context, fmt::format("the site adds node '{}' as soon as that responds; `tideline doctor {}` checks it",
                                    invited.name, suggested_word(folder)));
  if (invited.is_member && !invited.token.empty())
    print_note(context,
               fmt::format("'{}' is already a member. If only this machine's address has changed, nothing needs to be run "
                           "there: running nodes follow it",
                           invited.name));
  return {};
}

Status invite_to_account(const Context& context, const InviteArguments& arguments) {
  const std::string& name = arguments.first;
  const site::InviteRequest& request = arguments.request;
  if (!request.out.empty()) {
    TIDELINE_CHECK_OK(account::invite_by_folder(name, request.out));
    const std::string copied = (std::filesystem::path(request.out) / "").parent_path().filename().string();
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
  if (const auto folder = site::folder_of(site::fleet_file_of(arguments.first)))
    return invite_to_site(context, arguments, *folder);
  const site::InviteRequest& request = arguments.request;
  const std::string& first = arguments.first;
  const bool means_site = !request.name.empty() || !request.address.empty() || !request.monthly.empty() ||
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
  command->add_option("NAME", invitation.name, "With a site: name of the new node (default: server, server2, ...)");
  command
      ->add_option("--listen", invitation.listen,
                   "This machine's address, where nodes join and renew their certificates from now on (default port: 7410)")
      ->type_name("HOST[:PORT]");
  command
      ->add_option(
          "--address", invitation.address,
          "With a site: the node's address (default: the host that it joins from, port 7411); another one for a member moves it")
      ->type_name("[HOST][:PORT]");
  command
      ->add_option("--out", invitation.out, "For a machine that cannot reach this one: write its trust folder instead of a token")
      ->type_name("FOLDER")
      ->excludes("--listen");
  command
      ->add_option("--monthly", invitation.monthly,
                   "With a site: data budget of the link to the node, such as 5GB; also changes a member's")
      ->type_name("SIZE");
  command->footer(
      "Examples:\n"
      "  tideline fleet invite server --listen 192.0.2.10\n"
      "  tideline fleet invite home --listen 192.0.2.10\n"
      "  tideline fleet invite home --address server.example.org --out server-trust");
  on_run(*command, context, [arguments, &context] { return invite_machine(context, *arguments); });
}

}  // namespace tideline::app
