#include "watch/watch_sites.h"

#include <algorithm>
#include <filesystem>
#include <functional>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "control/multisite/joining.h"
#include "control/multisite/site_table.h"
#include "control/multisite/versions.h"
#include "control/site/identity.h"
#include "control/watch/site_store.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/platform/wall_time.h"
#include "fleet/site_change.h"
#include "net/authority/folder.h"
#include "net/authority/issuer_address.h"
#include "net/trust/names.h"
#include "options/model_options.h"
#include "options/task_options.h"

namespace tideline::app {
namespace {

constexpr double kDefaultTrialSeconds = 600;

std::uint64_t order_time() { return static_cast<std::uint64_t>(std::max<std::int64_t>(0, wall_ms()) / 1000); }

Status commit_rollout(const Context& context, site::FolderEdit& edit, const multisite::Rollout& rollout,
                      const std::string& note) {
  TIDELINE_CHECK_OK(edit.write(multisite::kRolloutFile, multisite::rollout_text(rollout)));
  TIDELINE_CHECK_OK(edit.commit());
  multisite::remove_unused_versions(edit.folder());
  print_note(context, note);
  return {};
}

std::string rollout_note(const multisite::Rollout& rollout, const std::string& folder) {
  return fmt::format("{} goes to {}, and after its trial to the other sites; `tideline fleet status {}` shows how far it is",
                     rollout.wanted.name, rollout.first.empty() ? "one site" : rollout.first, suggested_word(folder));
}

Status settle_identity(const Context& context, const SitesArguments& arguments, const std::string& folder) {
  if (arguments.identity.empty()) return {};
  if (!site::is_site(folder)) CLI::refuse("--identity", "it needs the --site of an existing site");
  // So the command can be repeated, as by a service.
  if (!site::is_copy(folder) && site::has_place(folder)) {
    print_note(context, "this folder has last run here, and keeps its identity");
    return {};
  }
  if (arguments.identity == "keep") return site::keep_identity(folder);
  TIDELINE_TRY(const std::string name, site::renew_identity(folder));
  print_note(context,
             fmt::format("this site is now {}, with keys of its own and without its original's machines or server", name));
  return {};
}

// For a folder that is no site yet, and with `wants_model`, it returns the server's model with absolute paths.
Result<multisite::HeldVersion> join_site_to_server(const Context& context, const SitesArguments& arguments,
                                                   const std::string& folder, bool wants_model) {
  const auto server = authority::with_default_port(arguments.join, authority::kIssuerPort);
  if (!server || server->host.empty()) CLI::refuse("--join", "expected the server's HOST or HOST:PORT");
  if (context.credentials) CLI::refuse("--join", "it makes the site's certificates itself: leave out --trust");
  const bool is_new = !site::is_site(folder);
  if (!is_new) TIDELINE_CHECK_OK(site::claim_identity(folder));
  const bool has_joined = site::has(folder, site::path_in(site::kUplinkTrust, trust::kCertificateFile));
  const std::string token_file = arguments.token_file.empty() && !has_joined ? "-" : arguments.token_file;
  TIDELINE_TRY(const std::string name, multisite::join_server(folder, *server, token_file, context.interrupted));
  print_note(context, fmt::format("this is the site {} of the server {}", name, printable(to_string(*server), 300)));
  if (!is_new) TIDELINE_CHECK_OK(reload_running_site(context, folder));
  if (!is_new || !wants_model) return multisite::HeldVersion();
  const WaitNote note(context, "downloading the server's model");
  TIDELINE_TRY(multisite::HeldVersion held, multisite::fetch_first_version(folder, context.interrupted));
  if (held.id.empty()) return held;
  print_note(context, "using the server's model " + held.name);
  std::error_code ignored;
  for (std::string* path : {&held.file, &held.config}) *path = std::filesystem::absolute(site::path_in(folder, *path), ignored);
  return held;
}

Status leave_site_server(const Context& context, const std::string& folder) {
  TIDELINE_CHECK_OK(multisite::leave_server(folder, context.interrupted));
  print_note(context, "the site has left its server; `tideline fleet remove` there revokes its certificate");
  return reload_running_site(context, folder);
}

std::string server_node_name(const std::string& folder) {
  std::error_code ignored;
  const std::string name = (std::filesystem::absolute(folder, ignored) / "").lexically_normal().parent_path().filename();
  // Each site has this node in its cluster file, where a name must be no number and no word of YAML.
  const bool is_usable =
      is_name(name) && name.front() >= 'a' && name != "null" && name != site::kGatewayName && name != trust::kCoordinator;
  return is_usable ? name : "headquarters";
}

// `infer` returns a model.yaml, for a version without one that does not inherit one either. Returns whether the command has
// changed anything. Without a model, it confirms the present rollout.
Result<bool> roll_out(const Context& context, const SitesArguments& arguments, const std::string& folder,
                      multisite::NewVersion version, const std::function<Result<std::string>()>& infer) {
  TIDELINE_TRY(const auto edit, begin_site_edit(context, folder));
  TIDELINE_TRY(const site::Roster roster, site::read_roster(folder));
  TIDELINE_TRY(const multisite::Rollout before, multisite::read_rollout(folder));
  TIDELINE_TRY(const multisite::Reports reports, multisite::read_reports(folder));
  if (!arguments.first.empty() && !roster.sites.contains(arguments.first))
    return Error{ErrorCode::kInvalidArgument, fmt::format("--first: the server has no site '{}'", printable(arguments.first))};
  multisite::Rollout next;
  if (version.model.empty()) {
    if (!arguments.confirms) CLI::refuse(arguments.first.empty() ? "--trial" : "--first", "name the model to roll out");
    TIDELINE_TRY(next, multisite::confirmed(before, reports.progress, order_time()));
    if (!arguments.first.empty()) next.first = arguments.first;
    if (arguments.trial_s > 0) next.wanted.trial_ms = static_cast<std::int64_t>(1e3 * arguments.trial_s);
    TIDELINE_CHECK_OK(commit_rollout(context, *edit, next, rollout_note(next, folder)));
    return true;
  }
  TIDELINE_TRY(const TempFolder draft, TempFolder::make("tideline-rollout"));
  if (const auto kept =
          version.config.empty() ? multisite::inherited_config(folder, before.wanted.id, version.model) : std::nullopt) {
    version.config = *kept;
    print_note(context, "it has the graph of the last version, and keeps the settings of that");
  } else if (version.config.empty()) {
    TIDELINE_TRY(const std::string text, infer());
    version.config = site::path_in(draft.path(), "model.yaml");
    version.is_inferred = true;
    TIDELINE_CHECK_OK(write_file_atomic(version.config, text));
  }
  TIDELINE_TRY(multisite::Order order, multisite::stage_version(*edit, version, {.cancel = context.interrupted}));
  order.trial_ms = static_cast<std::int64_t>(1e3 * (arguments.trial_s > 0 ? arguments.trial_s : kDefaultTrialSeconds));
  order.is_confirmed = arguments.confirms;
  if (order.id == before.wanted.id && !arguments.is_about_rollout()) {
    // The command that has created the server also restarts it.
    if (multisite::progress_of(before, reports.progress).stage == multisite::Stage::kStopped)
      print_note(context, "the rollout of this version has stopped; --first or --confirm starts it again");
    return false;
  }
  if (roster.sites.empty()) {
    TIDELINE_CHECK_OK(commit_rollout(context, *edit, {order, order}, "sites that join get the model " + order.name));
    return true;
  }
  next = multisite::rolled_out(before, reports.progress, order, arguments.first, order_time());
  TIDELINE_CHECK_OK(commit_rollout(context, *edit, next, rollout_note(next, folder)));
  return true;
}

// A version is a model with its model.yaml. Each site has its own options.
void refuse_task_options(const WatchArguments& arguments) {
  const auto is_of_tasks = [](const auto& given) {
    return given.first->feature != Feature::kEvents && given.first->feature != Feature::kDevice;
  };
  if (std::ranges::any_of(arguments.task.texts, is_of_tasks) || !arguments.task.zones.empty() ||
      !arguments.task.cluster.empty() || arguments.has_rate || !arguments.task.then.model.empty() || !arguments.classes.empty() ||
      arguments.reports_changes || arguments.pauses)
    CLI::refuse("SOURCE", "a model without a source is for the sites of a server, and these set the options of tasks themselves");
}

}  // namespace

void add_sites_options(CLI::App& command, SitesArguments& arguments) {
  command
      .add_option("--identity", arguments.identity,
                  "For a copy of a site folder: `new` gives it its own name and keys; `keep` says that the site has moved here")
      ->check(CLI::IsMember({"new", "keep"}));
  command
      .add_option("--join", arguments.join,
                  "Join the server that has invited this site, and take its model unless one is named. --unset join leaves it")
      ->type_name("HOST[:PORT]")
      ->excludes("--cluster");
  command
      .add_option("--token-file", arguments.token_file, "With --join: the file with the invitation's token; - is standard input")
      ->type_name("FILE");
  command.add_option("--first", arguments.first, "On a server: the site that tries a new model first (default: any that is up)")
      ->type_name("SITE");
  add_seconds_option(command, "--trial", arguments.trial_s, multisite::kTrialMsMax / 1e3,
                     "On a server: for how long each site tries a new model (default: 10 minutes)");
  command.add_flag("--confirm", arguments.confirms,
                   "On a server: the model that is named or being rolled out need not find the objects of its predecessor");
}

bool is_server(const std::string& folder) {
  return site::is_site(folder) && (site::has(folder, multisite::kRolloutFile) || site::has(folder, site::kRosterFile));
}

Status apply_membership_options(const Context& context, WatchArguments& arguments) {
  const SitesArguments& sites = arguments.sites;
  if (arguments.site.empty() && !(sites.identity + sites.join).empty()) CLI::refuse("--site", "--identity and --join need it");
  if (sites.join.empty() && !sites.token_file.empty()) CLI::refuse("--token-file", "it needs --join");
  TIDELINE_CHECK_OK(settle_identity(context, arguments.sites, arguments.site));
  if (!arguments.site.empty() && site::is_site(arguments.site) && std::erase(arguments.unset, "join") > 0) {
    TIDELINE_CHECK_OK(leave_site_server(context, arguments.site));
    arguments.has_acted = true;
  }
  if (arguments.sites.join.empty()) return {};
  // The token works only once.
  if (!site::is_site(arguments.site) && arguments.sources.empty()) CLI::refuse("SOURCE", "name the cameras of the new site");
  const bool wants_model = arguments.model.empty() && arguments.config.empty() && arguments.detector_size.empty();
  TIDELINE_TRY(const multisite::HeldVersion held, join_site_to_server(context, arguments.sites, arguments.site, wants_model));
  if (!held.id.empty()) std::tie(arguments.model, arguments.config) = std::pair(held.file, held.config);
  arguments.has_acted = true;
  return {};
}

Status apply_rollout_options(const Context& context, WatchArguments& arguments) {
  const bool is_for_sites = !arguments.site.empty() && is_server(arguments.site) && arguments.sources.empty();
  if (!is_for_sites && arguments.sites.is_about_rollout())
    CLI::refuse("--site", "--first, --trial and --confirm need the folder of a server, and no source");
  if (!is_for_sites ||
      (!may_hold_model(arguments.model) && !arguments.model.starts_with("hf:") && !arguments.sites.is_about_rollout()))
    return {};
  refuse_task_options(arguments);
  watch::Site site{.config = absolute_path_of(std::exchange(arguments.config, ""))};
  if (!arguments.model.empty()) TIDELINE_CHECK_OK(set_first_model(context, std::exchange(arguments.model, ""), site));
  TIDELINE_TRY(arguments.has_acted, roll_out(context, arguments.sites, arguments.site, {site.model, site.config},
                                             [&] { return inferred_config(context, site, ""); }));
  return {};
}

Status start_new_server(Context& context, const WatchArguments& arguments) {
  refuse_task_options(arguments);
  if (!arguments.unset.empty() || context.credentials) CLI::refuse("--site", "a new server takes neither --unset nor --trust");
  TIDELINE_TRY(watch::Site site, read_watch_arguments(arguments));
  TIDELINE_CHECK_OK(set_first_model(context, arguments.model, site));
  TIDELINE_CHECK_OK(watch::check_unused(arguments.site, site));
  site.node = server_node_name(arguments.site);
  site.pace.deadline = std::chrono::seconds(1);
  if (site.config.empty()) {
    TIDELINE_TRY(site.files[watch::kConfigFile], inferred_config(context, site, ""));
  }
  TIDELINE_CHECK_OK(authority::make_private_folder(arguments.site));
  TIDELINE_CHECK_OK(roll_out(context, {}, arguments.site, {site.model, site.config},
                             [&] { return Result<std::string>(site.files.at(watch::kConfigFile)); }));
  TIDELINE_TRY(const TempFolder draft, TempFolder::make("tideline-watch"));
  TIDELINE_CHECK_OK(save_with_dashboard(context, arguments, site, draft.path()));
  print_note(context,
             fmt::format("without a source it is a server; to add a site: tideline fleet invite {} NAME --gateway --listen "
                         "ADDRESS_OF_THIS_MACHINE",
                         suggested_word(arguments.site)));
  return run_site(context, arguments, nullptr);
}

Status roll_back(Context& context, const WatchArguments& arguments) {
  TIDELINE_TRY(auto edit, begin_site_edit(context, arguments.site));
  TIDELINE_TRY(const multisite::Rollout before, multisite::read_rollout(arguments.site));
  TIDELINE_TRY(const multisite::Rollout next, multisite::returned(before, order_time()));
  TIDELINE_CHECK_OK(
      commit_rollout(context, *edit, next, fmt::format("the sites return from {} to {}", before.wanted.name, next.wanted.name)));
  edit.reset();
  return site::is_running(arguments.site) ? Status() : run_site(context, arguments, nullptr);
}

}  // namespace tideline::app
