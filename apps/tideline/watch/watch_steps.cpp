#include "watch/watch_steps.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "control/api/site_profiles.h"
#include "control/watch/detector_size.h"
#include "control/watch/ending.h"
#include "control/watch/model_choice.h"
#include "control/watch/site_editor.h"
#include "control/watch/site_store.h"
#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/endpoints/sink_options.h"
#include "core/platform/command_folder.h"
#include "core/platform/file_stamp.h"
#include "core/platform/temp_folder.h"
#include "fleet/site_change.h"
#include "models/autoconfig/reading.h"
#include "models/load/config_lookup.h"
#include "net/http/protection.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "options/task_options.h"
#include "planning/fleet/task_zones.h"
#include "runtime/camera/known_keys.h"
#include "runtime/sinks/site_id.h"
#include "runtime/sound/sound_input.h"

namespace tideline::app {
namespace {

// As after `| head -1`.
bool has_lost_its_only_reader(const fleet::FleetView& view) {
  if (!view.site || view.sinks.size() != 1 || std::ranges::none_of(view.site->answers, answers::is_standard_output)) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return ::poll(&output, 1, 0) > 0;
}

// For what a new folder gets in the same way as an existing one. The edit is still to be committed.
Result<std::unique_ptr<site::FolderEdit>> amend_site(const Context& context, const std::string& folder, watch::Site change) {
  TIDELINE_TRY(auto edit, begin_site_edit(context, folder));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(*edit));
  TIDELINE_TRY(const watch::EditedSite edited, watch::edit_site(*edit, stored, std::move(change)));
  TIDELINE_CHECK_OK(print_site_notes(context, edited.notes));
  return edit;
}

Status save_site(const Context& context, const WatchArguments& arguments, const watch::Site& site, const std::string& draft) {
  const std::string& folder = arguments.lasting_folder();
  TIDELINE_CHECK_OK(print_site_notes(context, watch::create_site(folder, site)));
  if (site.reports_changes) TIDELINE_CHECK_OK(report_changes(context, folder));
  print_note(context, fmt::format("saved the site, readable only by you; to run it again: tideline watch --site {}",
                                  suggested_word(folder)));
  // With --save this run stays in the draft, and must announce the same entities as later ones.
  std::error_code ignored;
  std::filesystem::copy(site::path_in(folder, answers::kSiteIdFile), site::path_in(draft, answers::kSiteIdFile), ignored);
  std::filesystem::copy(site::path_in(draft, site::kCameraKeysFolder), site::path_in(folder, site::kCameraKeysFolder), ignored);
  if (arguments.site.empty() || !site.task.cluster.empty() || site.sources.empty()) return {};
  // Without them the model is measured again.
  std::filesystem::copy(profiles_folder(site::path_in(draft, site::kClusterFile)),
                        profiles_folder(site::path_in(folder, site::kClusterFile)), ignored);
  if (!arguments.sites.join.empty()) return {};
  print_note(context,
             fmt::format("to add a machine: tideline fleet invite {} --listen ADDRESS_OF_THIS_MACHINE", suggested_word(folder)));
  return {};
}

}  // namespace

std::string absolute_path_of(const std::string& path) {
  std::error_code ignored;
  return path.empty() ? path : std::filesystem::absolute(path, ignored).string();
}

bool may_hold_model(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::is_directory(path, error)) return std::filesystem::exists(path, error);
  for (std::filesystem::directory_iterator each(path, error), end; !error && each != end; each.increment(error))
    if (lower_case(each->path().string()).ends_with(".onnx")) return true;
  return false;
}

void print_run_note(const Context& context, const OwnedFleet& fleet) {
  print_note(context, "Ctrl-C stops; for counters run: tideline fleet status " + suggested_word(fleet.file));
}

Status print_site_notes(const Context& context, const Result<std::vector<std::string>>& notes) {
  if (!notes) return notes.error();
  for (const std::string& note : *notes) print_note(context, note);
  return {};
}

Result<watch::Site> read_watch_arguments(const WatchArguments& arguments, const site::Texts& stored_secrets, Features known) {
  if (arguments.model == "-" || arguments.config == "-")
    return Error{ErrorCode::kInvalidArgument, "`watch` cannot read the model or --config from standard input: name a file"};
  for (const std::string& source : arguments.sources)
    if (arguments.model.empty() && watch::names_model(source, true))
      return Error{ErrorCode::kInvalidArgument, "the model comes first: tideline watch MODEL SOURCE..."};
  // A site is a cluster, also while it has one machine. The dashboard shows its events.
  TaskSpec checked = arguments.task;
  if (checked.cluster.empty() && !arguments.lasting_folder().empty()) {
    checked.cluster = site::kClusterFile;
    // The site gives the device to its own node.
    std::erase(checked.given, find_option("--device", kAtWatch));
  }
  TIDELINE_CHECK_OK(check_task(checked, known | Features{Feature::kEvents, Feature::kFleetTask}));
  for (const auto& [option, text] : arguments.task.texts)
    if (option->feature == Feature::kLimit && !text.starts_with("leakage="))
      return Error{ErrorCode::kInvalidArgument,
                   "--limit takes only leakage here: admission sets the others for all sources together"};
  TIDELINE_TRY(watch::Site site,
               watch::site_of(arguments.sources, arguments.task.events, arguments.home_assistant, stored_secrets));
  TIDELINE_TRY(site.zones, parse_zone_options(arguments.task.zones));
  watch::store_secrets(site.secrets);
  site.classes = arguments.classes;
  if (arguments.opens_to_phone) {
    if (arguments.site.empty() || arguments.page.address == "off") CLI::refuse("--phone", "it needs --site, and the dashboard");
    site.phone = {.port = page::kDefaultPort, .keeps_address = !arguments.page.address.empty()};
  }
  site.handed_files = arguments.handed.copies;
  site.reports_changes = arguments.reports_changes;
  site.config = absolute_path_of(arguments.config);
  site.task = arguments.task;
  if (const auto deadline = site.task.choice.question.limits.of(Objective::kLatency)) site.fixed_deadline = Millis(*deadline);
  site.tolerance = arguments.tolerance;
  if ((features_of(site.task) | known).has(Feature::kLossyCodec) != (site.tolerance > 0))
    return Error{ErrorCode::kInvalidArgument,
                 "a lossy --codec and --tolerance need each other, as in --codec fp16 --tolerance 0.01"};
  std::string& leakage_file = site.task.choice.question.limits.leakage_file;
  leakage_file = absolute_path_of(leakage_file);
  site.task.cluster = absolute_path_of(site.task.cluster);
  if (!site.task.cluster.empty()) {
    SourceQuery query = source_query_of(site.task);
    query.model = arguments.model;
    query.config = arguments.config;
    TIDELINE_TRY(const SourcedCluster sourced, read_with_source(site.task.cluster, query));
    const Cluster& cluster = sourced.cluster;
    const Node& source = cluster.nodes[static_cast<std::size_t>(cluster.source)];
    if (source.tier == Tier::kDevice)
      TIDELINE_CHECK_OK(check_task(site.task, known | Features{Feature::kEvents, Feature::kDeviceSource}));
    site.node = source.name;
    site.node_note = sourced.note;
  }
  if (arguments.task.device != "cpu") site.device = arguments.task.device;
  TIDELINE_CHECK_OK(http::check_files(arguments.page.http));
  if (const std::string& address = arguments.page.address; !address.empty() && address != "off" && !arguments.site.empty())
    if (const auto parsed = parse_address(address); !parsed) return with_context(parsed.error(), "--dashboard");
  return site;
}

Status set_first_model(const Context& context, const std::string& word, watch::Site& site) {
  if (word.empty()) {
    for (const watch::Source& source : site.sources)
      if (source.has_readings || reads_sound(source.address, site.config))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("{} has no images, so it needs a model: tideline watch MODEL SOURCE{}", source.shown,
                                 source.has_readings ? ". `tideline train --anomaly FILE.csv --out MODEL` makes one" : "")};
    print_note(context, watch::kDefaultDetectorNote);
    site.has_default_detector = true;
  }
  TIDELINE_TRY(const watch::ChosenModel model, watch::choose_model(word, caller_of(context).control));
  site.model = model.file;
  site.model_name = model.name;
  site.pinned = model.pinned;
  if (!site.config.empty() || !model.pinned.empty()) return {};
  const ConfigLookup found = find_config(model.file, model.config);
  if (!found.noise) print_note(context, found.noise.error().message);
  site.config = absolute_path_of(found.file);
  if (!site.config.empty()) print_note(context, fmt::format("using {}; --config selects another", printable(site.config, 400)));
  return {};
}

Result<std::string> inferred_config(const Context& context, const watch::Site& site, const std::string& photo) {
  ReadingOptions options = watch::reading_options(site.has_default_detector, photo);
  if (!site.has_default_detector)
    options.has_photo_shape = [&] { return watch::cameras_share_shape(site, {.cancel = context.interrupted}); };
  auto reading = read_a_model(site.model, options, context.interrupted);
  if (!reading) return with_context(reading.error(), "the model needs a model.yaml (--config), and none could be generated");
  TIDELINE_CHECK_OK(check_normalisation_is_known(*reading, site.model));
  if (site.has_default_detector)
    watch::set_default_thresholds(*reading);
  else
    print_note(context, fmt::format("treating {} as {}; `tideline init` explains these settings", printable(reading->model, 200),
                                    printable(summary(*reading), 400)));
  if (!reading->config.output || reading->config.output->steps.empty())
    for (const std::string& note : reading->notes) print_note(context, printable(note, 400));
  // The site chooses the default detector's size.
  return write_model_yaml(*reading, site.has_default_detector ? "" : site.model);
}

Status report_changes(const Context& context, const std::string& folder) {
  TIDELINE_TRY(const auto edit, amend_site(context, folder, {.reports_changes = true}));
  return edit->commit();
}

Status try_dashboard(const Context& context, const site::FolderEdit& edit, PageArguments options) {
  TIDELINE_TRY(const site::Settings stored, site::read_settings(edit.folder()));
  TIDELINE_TRY(const watch::StoredSite staged, watch::StoredSite::open(edit));
  if (staged.settings.dashboard == stored.dashboard) return {};
  const bool is_running = site::is_running(edit.folder());
  if (is_running) options = {};
  TIDELINE_CHECK_OK(apply_stored_options(edit.folder(), staged.settings, options));
  if (auto address = parse_address(options.address); is_running && address) {
    TIDELINE_TRY(const auto running, running_dashboard(context, edit.folder()));
    // The site has that port itself.
    if (const auto own = parse_address(running ? running->address : ""); own && own->port == address->port)
      options.address = to_string(Address{.host = address->host, .port = 0});
  }
  options.http.logins = edit.staged(options.http.logins);
  TIDELINE_CHECK_OK(http::check_files(options.http));
  // A change that is refused leaves no key behind.
  TIDELINE_TRY(const TempFolder trust, TempFolder::make("tideline-dashboard"));
  const Context silent{.quiet = true, .interrupted = context.interrupted};
  TIDELINE_CHECK_OK(open_page(silent, options, site::path_in(edit.folder(), site::kFleetFile), staged.fleet,
                              {.files = options.http, .trust_folder = trust.path()}));
  return {};
}

Status save_with_dashboard(const Context& context, const WatchArguments& arguments, const watch::Site& site,
                           const std::string& draft) {
  TIDELINE_CHECK_OK(save_site(context, arguments, site, draft));
  site::Texts dashboard = options_to_store(arguments.page);
  // With --save, the dashboard's address and login concern this run only.
  if (arguments.site.empty()) std::erase_if(dashboard, [](const auto& option) { return !option.first.starts_with("history"); });
  TIDELINE_TRY(const auto options,
               amend_site(context, arguments.lasting_folder(), {.dashboard = dashboard, .phone = site.phone}));
  TIDELINE_CHECK_OK(try_dashboard(context, *options, arguments.page));
  return options->commit();
}

Result<bool> commit_change(const Context& context, const WatchArguments& arguments, site::FolderEdit& edit,
                           const fleet::Fleet& before, const std::vector<std::string>& tasks) {
  return commit_site_edit(context, edit, {before, tasks, arguments.plan.profile_seconds},
                          site::path_in(edit.folder(), site::kFleetFile) + ".sock");
}

Status run_until_ended(Context& context, const OwnedFleet& fleet, std::unique_ptr<site::FolderEdit> committed) {
  watch::Ending ending(!fleet.is_temporary, std::chrono::steady_clock::now());
  return run_owned_fleet(context, fleet, [&](const fleet::FleetView& view) -> Result<bool> {
    committed.reset();
    TIDELINE_TRY(const bool has_ended, ending.has_ended(view, std::chrono::steady_clock::now()));
    return has_ended || (fleet.page.address == "off" && has_lost_its_only_reader(view));
  });
}

Status run_site(Context& context, const WatchArguments& arguments, std::unique_ptr<site::FolderEdit> committed) {
  OwnedFleet owned{.file = site::path_in(arguments.site, site::kFleetFile),
                   .page = arguments.page,
                   .plan = arguments.plan,
                   .is_temporary = false};
  owned.page.edits_by_default = true;
  TIDELINE_TRY(const site::Settings settings, site::read_settings(arguments.site));
  TIDELINE_TRY(const fleet::Fleet fleet, fleet::load_fleet(owned.file, true));
  const auto own_credentials = context.credentials;
  // From the start, so that a machine can be added without a restart.
  if (!own_credentials && fleet.cluster.nodes.size() == 1 && site::own_node_in(fleet.cluster, settings) != nullptr)
    TIDELINE_CHECK_OK(site::create_trust(arguments.site, settings.own_node));
  print_run_note(context, owned);
  Status ended = run_until_ended(context, owned, std::move(committed));
  if (ended || ended.error().code != ErrorCode::kInfeasible) return ended;
  // No task can run, as after a move to a slower machine.
  context.credentials = own_credentials;
  std::vector<std::string> tasks;
  for (const fleet::FleetTask& task : fleet.tasks) tasks.push_back(task.name);
  TIDELINE_TRY(auto edit, begin_site_edit(context, arguments.site));
  const std::string before = file_stamp(owned.file);
  if (!commit_change(context, arguments, *edit, fleet, tasks) || file_stamp(owned.file) == before) return ended;
  return run_until_ended(context, owned, std::move(edit));
}

}  // namespace tideline::app
