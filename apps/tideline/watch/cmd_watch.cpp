// tideline watch: a model on cameras, sound or readings, as the fleet of a lasting or a temporary site.
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "commands.h"
#include "control/api/site_profiles.h"
#include "control/launch/fleet_load.h"
#include "control/tasks/fleet_models.h"
#include "control/watch/detector_size.h"
#include "control/watch/fleet_text.h"
#include "control/watch/handed_files.h"
#include "control/watch/model_choice.h"
#include "control/watch/previous_model.h"
#include "control/watch/site_editor.h"
#include "control/watch/site_store.h"
#include "core/base/address_parts.h"
#include "core/base/backoff.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/sink_options.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/state_folder.h"
#include "core/platform/temp_folder.h"
#include "fleet/fleet_up.h"
#include "fleet/site_change.h"
#include "models/load/configured.h"
#include "net/authority/folder.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "planning/fleet/task_check.h"
#include "planning/fleet/task_zones.h"
#include "planning/task/options.h"
#include "runtime/camera/first_frame.h"
#include "runtime/camera/known_keys.h"
#include "runtime/sound/sound_input.h"
#include "train/accept/accepted_periods.h"
#include "watch/password_prompt.h"
#include "watch/watch_sites.h"
#include "watch/watch_steps.h"

namespace tideline::app {
namespace {

std::string pace_text(const watch::Pace& pace) {
  return fmt::format("{:g} frames/s per source, deadline {:g} s", pace.rate_hz, pace.deadline.count() / 1e3);
}

// `config`: the model.yaml that will be used; empty: one for images will be inferred.
Status settle_kind_of_input(const WatchArguments& arguments, watch::Site& site, const std::string& config) {
  TIDELINE_TRY(const Configured configured, configure({.config = config}));
  const auto& signal = configured.signal;
  const std::string_view taken = !signal ? "images" : signal->is_sound() ? "sound" : "readings";
  for (const watch::Source& source : site.sources)
    if (const std::string_view sent = source.has_readings                   ? "readings"
                                      : reads_sound(source.address, config) ? "sound"
                                                                            : "images";
        sent != taken)
      return Error{ErrorCode::kInvalidArgument,
                   config.empty() || site.files.contains(watch::kConfigFile)
                       ? fmt::format("{} has {}: give --config a model.yaml with such an input section (docs/formats/model.md)",
                                     source.shown, sent)
                       : fmt::format("{} has {}, but the input section of {} is for {}", source.shown, sent,
                                     printable(config, 400), taken)};
  if (taken == "readings" && (site.task.camera_timeout || !site.task.hwaccel.empty()))
    return Error{ErrorCode::kInvalidArgument, "--camera-timeout and --hwaccel need a camera or a video"};
  if (taken == "sound" && arguments.has_rate)
    return Error{ErrorCode::kInvalidArgument, "sound has a fixed rate: leave out --rate, or set `hop` in model.yaml"};
  site.has_images = !signal;
  if (taken == "sound") site.pace.rate_hz = site.fixed_rate_hz = signal->rate / signal->hop;
  return {};
}

// A frame of the first source that sends one. The coordinator keeps trying the others.
Result<std::string> sample_frame(const Context& context, const watch::Site& site) {
  for (const watch::Source& source : site.sources) {
    auto frame = camera::first_frame(
        {.address = source.address, .timeout = site.task.camera_timeout.value_or(camera::kDefaultTimeout), .logs = false},
        StepBar(context).control());
    if (frame) return std::move(frame->bytes);
    if (frame.error().code != ErrorCode::kDisconnected || &source == &site.sources.back())
      return with_context(frame.error(), source.task);
    print_note(context, fmt::format("{}: {}", source.task, printable(frame.error().message, 400)));
  }
  return Error{ErrorCode::kInvalidArgument, "no source given"};
}

// Beside `max_loss`, a fleet file takes only the number of blocks.
Status count_kept_blocks(const Context& context, const ModelArguments& model, TaskSpec& task) {
  for (auto& [option, text] : task.texts) {
    if (option->feature != Feature::kKeepOnSource) continue;
    TIDELINE_TRY(const LoadedModel loaded,
                 load_model(fleet::arguments_of({.file = model.model, .config = model.config, .input = model.input}),
                            caller_of(context).control));
    std::vector<std::string> names;
    for (const Block& block : loaded.chain.blocks) names.push_back(block.name);
    Question question;
    TIDELINE_CHECK_OK(keep_blocks(text, names, question));
    text = std::to_string(question.keep_on_source.value_or(0));
  }
  return {};
}

// The pace of a new site depends on the nodes' speeds, so this waits for those that have never been measured.
Result<fleet::LoadedFleet> load_when_measured(Context context, const std::string& folder, double profile_seconds) {
  TIDELINE_TRY(const auto host, open_host(context, site::path_in(folder, site::kFleetFile)));
  host->ignore_running_node();
  const TaskCaller silent{.control = {.cancel = context.interrupted}, .access = context.access()};
  TIDELINE_TRY(const fleet::Fleet parsed, host->load_fleet(context.interrupted));
  TIDELINE_CHECK_OK(fleet::check_fleet_zones(parsed));
  Backoff backoff(std::chrono::seconds(1), std::chrono::seconds(10));
  for (std::string awaited;;) {
    TIDELINE_TRY(fleet::LoadedFleet loaded, load_fleet_to_run(silent, parsed, fleet::Profiling::kToStart, profile_seconds));
    const auto lacking = std::ranges::find_if(loaded.pending, [](const auto& model) { return !model.needed_nodes.empty(); });
    if (lacking == loaded.pending.end()) return loaded;
    const std::size_t node = lacking->needed_nodes.front();
    const auto failure = lacking->failures.find(node);
    const std::string note =
        fmt::format("waiting for node '{}'{}", parsed.cluster.nodes[node].name,
                    failure == lacking->failures.end() ? ", which is unreachable"
                                                       : ": " + printable(failure->second.message, kMessageBytesMax));
    if (std::exchange(awaited, note) != note) print_note(context, note);
    if (context.interrupted.wait_for(backoff.next())) return Error{ErrorCode::kCancelled, "interrupted"};
  }
}

// The profile stays beside the cluster file, where the coordinator finds it.
Result<watch::Pace> measure_pace(const Context& context, const WatchArguments& arguments, const watch::Site& site,
                                 const std::string& draft) {
  TIDELINE_TRY(const fleet::LoadedFleet loaded, load_when_measured(context, draft, arguments.plan.profile_seconds));
  const double rate_hz = site.fixed_rate_hz > 0 ? site.fixed_rate_hz : arguments.max_rate_hz;
  TIDELINE_TRY(const watch::Pace pace, watch::choose_pace(loaded.fleet, loaded.profiles, rate_hz, site.fixed_deadline));
  if (pace.rate_hz >= site.fixed_rate_hz) return pace;
  return watch::too_much_sound(site.fixed_rate_hz, pace);
}

// Zeros if it is not given.
watch::DetectorSize wanted_detector_size(const WatchArguments& arguments) {
  if (arguments.detector_size.empty()) return {};
  const auto size = watch::parse_detector_size(arguments.detector_size);
  if (!size) CLI::refuse("--detector-size", size.error().message);
  return *size;
}

// A model.yaml of the user's has its own size, and a measurement of leakage holds for one file.
bool has_resizable_detector(const WatchArguments& arguments) {
  return arguments.model.empty() && arguments.config.empty() && !arguments.task.choice.question.limits.leakage;
}

Status fit_default_detector(const Context& context, const WatchArguments& arguments, watch::Site& site,
                            const std::string& draft) {
  const auto measure = [&](const watch::Site& resized) -> Result<Millis> {
    TIDELINE_CHECK_OK(watch::write_draft(draft, resized));
    TIDELINE_TRY(const fleet::LoadedFleet loaded, load_when_measured(context, draft, arguments.plan.profile_seconds));
    return watch::quickest_run(loaded.fleet, loaded.profiles);
  };
  const watch::DetectorFit fit{absolute_path_of(site::path_in(draft, "detector")), wanted_detector_size(arguments), measure};
  TIDELINE_TRY(const std::string note, watch::fit_detector(site, fit, {.cancel = context.interrupted}));
  print_note(context, note);
  for (const std::string& warning : watch::shape_warnings(site, arguments.site, {.cancel = context.interrupted}))
    print_note(context, warning);
  return watch::write_draft(draft, site);
}

// What options of the command line need, and tasks of the site have already. The edited fleet file is checked for each task.
Features needs_met_by(const watch::StoredSite& stored, const WatchArguments& arguments) {
  Features present, met;
  for (const fleet::FleetTask& task : stored.fleet.tasks) {
    present = present | fleet::features_of(stored.fleet, task);
    if (task.tolerance > 0) present.set(Feature::kLossyCodec);
  }
  // A new source inherits no second model, and a configuration is copied only with its model.
  if (!arguments.sources.empty() || !arguments.task.then.config.empty()) present.set(Feature::kThen, false);
  for (const TaskOption* option : arguments.task.given)
    if (option->needs != Feature::kNone && present.has(option->needs)) met.set(option->needs);
  const bool keeps_codec = arguments.task.choice.codecs.empty() && present.has(Feature::kLossyCodec);
  return met.set(Feature::kLossyCodec, arguments.tolerance > 0 && keeps_codec);
}

Status set_second_model(const Context& context, watch::Site& site) {
  TaskSpec::Second& then = site.task.then;
  if (then.model.empty()) return {};
  TIDELINE_TRY(const watch::ChosenModel model, watch::choose_model(then.model, caller_of(context).control));
  then.config = then.config.empty() ? model.config : absolute_path_of(then.config);
  // Its configuration is inferred from the other files of its repository.
  then.model = then.config.empty() && !model.pinned.empty() ? model.pinned : model.file;
  site.second_name = model.name;
  return {};
}

// Supplies the sample frame and a missing model.yaml, and leaves a draft in `folder` that can be measured.
Status complete_draft(const Context& context, const WatchArguments& arguments, watch::Site& site, const std::string& folder) {
  const std::string config = site.config.empty() ? site::path_in(folder, watch::kConfigFile) : site.config;
  const auto supply_config = [&](const std::string& photo) -> Status {
    if (site.config.empty() && !site.files.contains(watch::kConfigFile)) {
      TIDELINE_TRY(site.files[watch::kConfigFile], inferred_config(context, site, photo));
    }
    return watch::write_draft(folder, site);
  };
  const bool is_sound = !site.sources.empty() && camera::is_sound_only(site.sources.front().address);
  if (is_sound) TIDELINE_CHECK_OK(supply_config(""));
  TIDELINE_CHECK_OK(settle_kind_of_input(arguments, site, is_sound ? config : site.config));
  const std::string sample = site.has_images ? site::path_in(folder, watch::kSampleFile) : "";
  if (site.has_images) {
    if (!site.files.contains(watch::kSampleFile)) {
      TIDELINE_TRY(site.files[watch::kSampleFile], sample_frame(context, site));
    }
    TIDELINE_CHECK_OK(watch::write_draft(folder, site));
    TIDELINE_CHECK_OK(supply_config(sample));
  }
  TIDELINE_CHECK_OK(count_kept_blocks(context, {.model = site.model, .config = config, .input = sample}, site.task));
  return watch::write_draft(folder, site);
}

// Where an explicit --history-days keeps the visits of a run without --site. Empty: they end with the run.
Result<std::string> lasting_history(const Context& context, const WatchArguments& arguments, const watch::Site& site) {
  if (arguments.page.history_days.value_or(0) == 0 || arguments.page.address == "off") return std::string();
  if (!arguments.save.empty()) return site::path_in(arguments.save, site::kFleetFile) + ".state.visits";
  const auto state = state_folder();
  if (!state) return Error{ErrorCode::kInvalidArgument, "--history-days needs --site, or the variable HOME"};
  std::set<std::string> sources;
  for (const watch::Source& source : site.sources)
    sources.insert(fmt::format("{} {} {} {}", source.task, source.address, source.shown, fmt::join(source.keys, " ")));
  const std::string folder = site::path_in(*state, "history");
  TIDELINE_CHECK_OK(authority::make_private_folder(folder));
  const std::string file = site::path_in(folder, watch::fingerprint(fmt::format("{}", fmt::join(sources, "\n"))) + ".visits");
  print_note(context, "the visits of these sources are kept in " + printable(file, 400));
  return file;
}

// The port that --phone opens unless the site has stored one: a running site keeps its own.
Result<std::uint16_t> phone_port(const Context& context, const std::string& folder) {
  if (!site::is_running(folder)) return page::kDefaultPort;
  TIDELINE_TRY(const auto running, running_dashboard(context, folder));
  if (!running || running->is_pinned)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--phone: the running site {}; start it again without --dashboard",
                             running ? "has the dashboard's address from its command line" : "has no dashboard")};
  TIDELINE_TRY(const Address address, parse_address(running->address));
  return address.port;
}

// A running site starts again for --phone, and returns to its previous options if another program has the port on one interface.
Status confirm_dashboard(const Context& context, const std::string& folder, const site::Texts& wanted) {
  TIDELINE_TRY(const auto restarted, begin_site_edit(context, folder));
  TIDELINE_TRY(const site::Settings settings, site::read_settings(folder));
  if (watch::value_of(settings.dashboard, "dashboard") == watch::value_of(wanted, "dashboard")) return {};
  return Error{ErrorCode::kOverloaded,
               fmt::format("--phone: the site cannot listen at {}, and keeps its dashboard as it was; choose another port with "
                           "--dashboard 0.0.0.0:PORT",
                           printable(watch::value_of(wanted, "dashboard"), 400))};
}

// A running site checks an edit on the node that it has, so a new device is tried on a temporary one.
Status try_node(Context context, const site::FolderEdit& edit, const watch::StoredSite& stored) {
  TIDELINE_TRY(const watch::StoredSite staged, watch::StoredSite::open(edit));
  if (staged.fleet.cluster == stored.fleet.cluster || !site::is_running(edit.folder())) return {};
  TIDELINE_TRY(const auto host, open_host(context, site::path_in(edit.folder(), site::kFleetFile)));
  const auto started = host->load_fleet(context.interrupted, &edit);
  return started ? Status() : with_context(edit.with_final_paths(started.error()), "the site stays as it was");
}

// Measures a new site in a temporary folder, and runs it there unless it is for --site.
Status start_new_site(Context& context, const WatchArguments& arguments) {
  if (!arguments.unset.empty()) CLI::refuse("--unset", "it needs the --site of an existing site");
  if (arguments.pauses) CLI::refuse("--pause", "it needs the --site of an existing site");
  TIDELINE_TRY(watch::Site site, read_watch_arguments(arguments));
  for (const answers::AnswerSink& sink : site.sinks) TIDELINE_CHECK_OK(check_zone_names(sink.filter.zones, site.zones));
  if (site.task.cluster.empty() && !site.task.source.empty())
    return Error{ErrorCode::kInvalidArgument, "--source needs --cluster"};
  print_note(context, site.node_note);
  if (site.task.cluster.empty() && context.credentials) return Error{ErrorCode::kInvalidArgument, "--trust needs --cluster"};
  TIDELINE_CHECK_OK(set_first_model(context, arguments.model, site));
  TIDELINE_CHECK_OK(set_second_model(context, site));
  const std::string& lasting = arguments.lasting_folder();
  if (!lasting.empty()) TIDELINE_CHECK_OK(watch::check_unused(lasting, site));
  std::optional<TempFolder> temporary;
  TIDELINE_TRY(temporary, TempFolder::make("tideline-watch"));
  // The dashboard takes its title from this name.
  const std::string draft = site::path_in(temporary->path(), "watch");
  camera::remember_keys_in(site::path_in(draft, site::kCameraKeysFolder));
  TIDELINE_CHECK_OK(complete_draft(context, arguments, site, draft));
  print_note(context, site.task.cluster.empty() ? "measuring the model on this machine" : "measuring the model on the nodes");
  if (has_resizable_detector(arguments)) TIDELINE_CHECK_OK(fit_default_detector(context, arguments, site, draft));
  TIDELINE_TRY(site.pace, measure_pace(context, arguments, site, draft));

  for (const watch::Source& source : site.sources)
    print_note(context, fmt::format("task {} reads {}", source.task, source.shown));
  const bool is_slower = site.fixed_rate_hz == 0 && site.pace.rate_hz < arguments.max_rate_hz;
  const char* const limit =
      site.task.cluster.empty() ? ": this machine sustains no more" : ": the nodes and links sustain no more";
  print_note(context, pace_text(site.pace) + (is_slower ? limit : ""));
  if (is_slower && site.pace.is_elastic) site.pace.rate_hz = arguments.max_rate_hz;
  if (!lasting.empty()) TIDELINE_CHECK_OK(save_with_dashboard(context, arguments, site, draft));
  if (!arguments.site.empty()) {
    temporary.reset();
    return run_site(context, arguments, nullptr);
  }
  TIDELINE_CHECK_OK(watch::write_draft(draft, site));
  if (site.reports_changes) TIDELINE_CHECK_OK(report_changes(context, draft));
  OwnedFleet owned{.file = site::path_in(draft, site::kFleetFile), .page = arguments.page, .plan = arguments.plan};
  TIDELINE_TRY(owned.history_file, lasting_history(context, arguments, site));
  print_run_note(context, owned);
  return run_until_ended(context, owned, nullptr);
}

// Finds the model that the command line means. For a new one it supplies the sample and a missing model.yaml.
Status complete_change(const Context& context, const WatchArguments& arguments, const watch::StoredSite& stored,
                       watch::Site& site) {
  if (!arguments.model.empty() || !stored.model_for(site)) TIDELINE_CHECK_OK(set_first_model(context, arguments.model, site));
  TIDELINE_CHECK_OK(set_second_model(context, site));
  std::optional<std::size_t> known = stored.model_for(site);
  if (!known && site.config.empty() && site.pinned.empty() && (known = watch::retrained_model_of(stored, site))) {
    site.config = absolute_path_of(stored.fleet.models[*known].config);
    print_note(context,
               fmt::format("it has the graph of the site's model, and keeps the settings in {}", printable(site.config, 400)));
  }
  if (known) {
    if (!site.model.empty() && site.config.empty())
      TIDELINE_CHECK_OK(watch::check_settings_fit(stored.fleet.models[*known], site.model, context.interrupted));
    ModelArguments model = fleet::arguments_of(stored.fleet.models[*known]);
    if (!site.model.empty()) model.model = site.model;
    if (!site.config.empty()) model.config = site.config;
    TIDELINE_CHECK_OK(settle_kind_of_input(arguments, site, model.config));
    return count_kept_blocks(context, model, site.task);
  }
  constexpr std::uint64_t kSampleBytesMax = 64'000'000;
  if (auto sample = read_file(site::path_in(stored.folder, watch::kSampleFile), kSampleBytesMax))
    site.files[watch::kSampleFile] = std::move(*sample);
  TIDELINE_TRY(const TempFolder draft, TempFolder::make("tideline-watch"));
  return complete_draft(context, arguments, site, draft.path());
}

// The first word may name both a task and a model's folder. For a sink or a pause of bare names, it means the task.
void take_task_name(const watch::StoredSite& stored, WatchArguments& arguments) {
  std::string word = arguments.model;
  for (const auto& [original, copy] : arguments.handed.copies)
    if (copy == arguments.model && stored.task(original) != nullptr) word = original;
  if (stored.task(word) == nullptr) return;
  const auto selects = [](const std::string& flag) {
    return flag == "pause" || flag == "home-assistant" || flag.starts_with("events");
  };
  const auto is_other_task = [&](const std::string& name) { return name != word && stored.task(name) != nullptr; };
  const bool selects_tasks = arguments.pauses || !arguments.task.events.empty() || !arguments.home_assistant.empty() ||
                             std::ranges::any_of(arguments.unset, selects);
  if (may_hold_model(arguments.model) && !(selects_tasks && std::ranges::all_of(arguments.sources, is_other_task))) return;
  arguments.model.clear();
  arguments.sources.insert(arguments.sources.begin(), word);
}

// Applies the command line to the existing site of --site, and runs that unless it runs already.
Status change_site(Context& context, WatchArguments arguments) {
  const std::string& folder = arguments.site;
  TIDELINE_TRY(auto edit, begin_site_edit(context, folder));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(*edit));
  camera::remember_keys_in(site::path_in(folder, site::kCameraKeysFolder));
  take_task_name(stored, arguments);
  std::vector<std::string> named_tasks;
  TIDELINE_TRY(arguments.sources, stored.name_sources(arguments.sources, named_tasks));
  // Their variables are about to get new values.
  std::set<std::string> places;
  for (const fleet::FleetTask& task : stored.fleet.tasks) places.insert(task.name + " " + watch::place_of(task.frames.text));
  TIDELINE_TRY(watch::Site site, read_watch_arguments(arguments, stored.secrets, needs_met_by(stored, arguments)));
  site.named_tasks = std::move(named_tasks);
  site.unset = arguments.unset;
  site.pauses = arguments.pauses;
  if (site.phone) {
    TIDELINE_TRY(site.phone->port, phone_port(context, folder));
  }
  site.device = arguments.task.device;
  site.dashboard = options_to_store(arguments.page);
  // The history remembers its last limits, so it has to be given the defaults.
  for (const auto& limit : default_history_options())
    if (std::ranges::count(site.unset, limit.first) > 0) site.dashboard.insert(limit);
  if (arguments.has_rate) site.rate_hz = arguments.max_rate_hz;
  TIDELINE_CHECK_OK(complete_change(context, arguments, stored, site));
  // A mistyped address must not become a task.
  watch::TaskFrames frames;
  for (const watch::Source& source : site.sources)
    if (site.has_images && !places.contains(source.task + " " + source.place)) {
      TIDELINE_TRY(frames[source.task], sample_frame(context, {.sources = {source}, .task = site.task}));
    }

  TIDELINE_TRY(watch::EditedSite edited, watch::edit_site(*edit, stored, std::move(site)));
  if (const watch::DetectorSize size = wanted_detector_size(arguments); size.width > 0)
    TIDELINE_CHECK_OK(watch::resize_site_detector(*edit, size, {.cancel = context.interrupted}, edited));
  if (!arguments.model.empty() || !arguments.config.empty() || !arguments.task.then.model.empty())
    TIDELINE_CHECK_OK(watch::retire_replaced_model(*edit, stored));
  TIDELINE_TRY(const auto warnings, watch::shape_warnings(*edit, std::move(frames)));
  edited.notes.insert(edited.notes.end(), warnings.begin(), warnings.end());
  if (!arguments.model.empty() || !arguments.config.empty()) {
    TIDELINE_TRY(const watch::StoredSite changed, watch::StoredSite::open(*edit));
    TIDELINE_CHECK_OK(accepted::apply_periods(*edit, changed.fleet));
  }
  bool is_taken = false;
  if (edit->has_changes()) {
    TIDELINE_CHECK_OK(try_dashboard(context, *edit, arguments.page));
    TIDELINE_CHECK_OK(try_node(context, *edit, stored));
    TIDELINE_TRY(const watch::StoredSite staged, watch::StoredSite::open(*edit));
    TIDELINE_TRY(is_taken, commit_change(context, arguments, *edit, stored.fleet, edited.tasks));
    if (is_taken && arguments.opens_to_phone) {
      edit.reset();
      TIDELINE_CHECK_OK(confirm_dashboard(context, folder, staged.settings.dashboard));
    }
  } else if (site::is_running(folder)) {
    TIDELINE_CHECK_OK(print_site_notes(context, edited.notes));
    // It is repeated to see the address again.
    if (arguments.opens_to_phone || arguments.has_acted) return {};
    TIDELINE_CHECK_OK(check_coordinator_version(context, folder));
    return Error{ErrorCode::kOverloaded,
                 fmt::format("the site is already running, with these settings; `tideline fleet down {}` stops it",
                             suggested_word(folder))};
  } else {
    edit.reset();
  }
  TIDELINE_CHECK_OK(print_site_notes(context, edited.notes));
  if (!is_taken) return run_site(context, arguments, std::move(edit));
  print_note(context, "the running site has taken the change");
  return {};
}

Status restore_previous(Context& context, const WatchArguments& arguments) {
  if (!arguments.site.empty()) TIDELINE_CHECK_OK(enter_site(context, arguments.site));
  if (arguments.site.empty() || !site::is_site(arguments.site))
    CLI::refuse("--previous", "it needs the --site of an existing site");
  if (is_server(arguments.site)) return roll_back(context, arguments);
  TIDELINE_TRY(auto edit, begin_site_edit(context, arguments.site));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(*edit));
  camera::remember_keys_in(site::path_in(arguments.site, site::kCameraKeysFolder));
  TIDELINE_TRY(const watch::EditedSite edited, watch::restore_previous_model(*edit, stored));
  TIDELINE_TRY(const watch::StoredSite restored, watch::StoredSite::open(*edit));
  TIDELINE_CHECK_OK(accepted::apply_periods(*edit, restored.fleet));
  TIDELINE_TRY(const bool is_taken, commit_change(context, arguments, *edit, stored.fleet, edited.tasks));
  TIDELINE_CHECK_OK(print_site_notes(context, edited.notes));
  return is_taken ? Status() : run_site(context, arguments, std::move(edit));
}

bool unsets_accept(const std::string& word) { return word == "accept" || word.starts_with("accept="); }

// --accept and --unset accept. Unlike other changes they do not start the site.
Status change_accepted_periods(const Context& context, const WatchArguments& arguments) {
  const std::string& folder = arguments.site;
  if (!folder.empty()) TIDELINE_CHECK_OK(enter_site(context, folder));
  if (folder.empty() || !site::is_site(folder)) CLI::refuse("--accept", "it needs the --site of an existing site");
  TIDELINE_TRY(const auto edit, begin_site_edit(context, folder));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(*edit));
  const std::string unset = arguments.unset.empty() ? "" : arguments.unset.front();
  std::string note;
  if (unset.empty()) {
    TIDELINE_CHECK_OK(flush_site_readings(context, folder));
    TIDELINE_TRY(const accepted::Period period, accepted::accept_period(*edit, stored.fleet, arguments.accept));
    note = fmt::format("accepted as normal: {}; --unset accept={} undoes it",
                       period.kept.normal.empty() ? "readings that the trained model calls normal too" : period.kept.normal,
                       suggested_word(period.first().name()));
  } else {
    const std::string alarm = unset == "accept" ? "" : unset.substr(unset.find('=') + 1);
    TIDELINE_TRY(const std::vector<accepted::Period> periods, accepted::withdraw_periods(*edit, stored.fleet, alarm));
    note = fmt::format("{} period{} no longer accepted", periods.size(), periods.size() == 1 ? " is" : "s are");
  }
  TIDELINE_CHECK_OK(commit_change(context, arguments, *edit, stored.fleet, {}));
  print_note(context, printable(note, kMessageBytesMax));
  return {};
}

// Root first hands over the files that the site is going to copy.
Status enter_site_with_files(const Context& context, WatchArguments& arguments) {
  std::vector<std::string*> named{&arguments.config, &arguments.task.then.model, &arguments.task.then.config,
                                  &arguments.task.choice.question.limits.leakage_file};
  std::vector<std::string> paths, sources = arguments.sources;
  if (watch::names_model(arguments.model, sources.empty()))
    named.push_back(&arguments.model);
  else
    sources.push_back(arguments.model);
  for (const std::string* path : named) paths.push_back(*path);
  // Only a map names password files. Errors are reported when the owner parses these words again.
  std::erase_if(sources, [](const std::string& word) { return !watch::split_name(word).second.starts_with('{'); });
  if (const auto parsed = watch::site_of(sources, arguments.task.events)) {
    for (const answers::AnswerSink& sink : parsed->sinks)
      paths.insert(paths.end(), {sink.password_file, sink.token_file, sink.ca_file, sink.certificate_file, sink.key_file});
    for (const watch::Source& source : parsed->sources)
      for (const auto& [key, path] : source.paths)
        if (key != "file") paths.push_back(path);
  }
  TIDELINE_TRY(arguments.handed, watch::hand_files_to_owner(arguments.site, std::move(paths)));
  for (std::string* path : named)
    if (arguments.handed.copies.contains(*path)) *path = arguments.handed.copies.at(*path);
  return enter_site(context, arguments.site);
}

// The first word may be a source too.
Status ask_for_passwords(const Context& context, WatchArguments& arguments) {
  std::vector<std::string*> words{&arguments.model};
  for (std::string& source : arguments.sources) words.push_back(&source);
  for (std::string* word : words) {
    const auto [name, address] = watch::split_name(*word);
    if (scheme_of(address).empty()) continue;
    TIDELINE_TRY(const std::string complete, with_typed_password(address, context.interrupted));
    word->replace(word->size() - address.size(), address.size(), complete);
  }
  TIDELINE_TRY(arguments.home_assistant, with_typed_password(arguments.home_assistant, context.interrupted));
  return {};
}

// It does not start the site. A running one reads the key at its next attempt.
Status accept_camera_key(const Context& context, const WatchArguments& arguments) {
  if (!arguments.site.empty()) TIDELINE_CHECK_OK(enter_site(context, arguments.site));
  if (arguments.site.empty() || !site::is_site(arguments.site))
    CLI::refuse("--accept-key", "it needs the --site of an existing site");
  TIDELINE_TRY(const std::vector<std::string> cameras,
               camera::accept_key(site::path_in(arguments.site, site::kCameraKeysFolder), arguments.accepted_key));
  print_note(context, printable(fmt::format("accepted the new key of {}", fmt::join(cameras, ", ")), 400));
  return {};
}

Status run_watch(Context& context, WatchArguments arguments) {
  TIDELINE_CHECK_OK(ask_for_passwords(context, arguments));
  if (!arguments.site.empty()) TIDELINE_CHECK_OK(enter_site_with_files(context, arguments));
  if (!arguments.model.empty() && !watch::names_model(arguments.model, arguments.sources.empty()))
    arguments.sources.insert(arguments.sources.begin(), std::exchange(arguments.model, ""));
  if (wanted_detector_size(arguments).width > 0 && !has_resizable_detector(arguments))
    CLI::refuse("--detector-size", "it is for the default detector, without a model, --config or --limit");
  TIDELINE_CHECK_OK(apply_membership_options(context, arguments));
  TIDELINE_CHECK_OK(apply_rollout_options(context, arguments));
  if (!arguments.site.empty() && site::is_site(arguments.site)) return change_site(context, std::move(arguments));
  if (!arguments.site.empty() && site::has(arguments.site, site::kFleetFile))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{0} has a fleet, but is no site: run it with `tideline fleet up {0}`",
                                                          suggested_word(arguments.site))};
  if (arguments.sources.empty() && !arguments.site.empty() && !arguments.model.empty())
    return start_new_server(context, arguments);
  if (arguments.sources.empty())
    CLI::refuse("SOURCE", arguments.site.empty() ? "name a camera, a file or a broker, or resume a site with --site DIR"
                                                 : fmt::format("there is no site in {} yet; name a source to create it",
                                                               printable(arguments.site, 400)));
  return start_new_site(context, arguments);
}

}  // namespace

void add_watch_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("watch", "Run a model on cameras, videos, sound or readings, with a dashboard");
  const auto arguments = std::make_shared<WatchArguments>();
  command.add_option("model", arguments->model, "ONNX file, hf:OWNER/NAME or model folder (default: a detector from the hub)")
      ->type_name("MODEL");
  command
      .add_option(
          "sources", arguments->sources,
          "Cameras (rtsp://.., http://.., /dev/video0), video files, sound, or readings (a .csv file, mqtt://HOST/TOPIC). "
          "NAME=SOURCE names one, and NAME alone selects a task of the site")
      ->type_name("SOURCE");
  command
      .add_option("--site", arguments->site,
                  "Keep configuration, models and history in this folder; or change the site in it, and resume it unless it runs")
      ->type_name("DIR");
  command
      .add_option("--home-assistant", arguments->home_assistant,
                  "Publish to Home Assistant through this MQTT broker: [USER:PASSWORD@]HOST[:PORT]")
      ->type_name("BROKER");
  command.add_flag("--changes", arguments->reports_changes,
                   "Run the model only on frames with motion, and send brokers and webhooks changes instead of every result. "
                   "Home Assistant also gets visits and a picture");
  command.add_flag(
      "--pause", arguments->pauses,
      "Disconnect the named cameras of the site, or all, and keep their zones and options. --unset pause resumes them");
  command.add_option("--classes", arguments->classes, "Report only objects of these classes, such as person,car (default: all)")
      ->delimiter(',')
      ->further([](const std::string&) { return false; })
      ->type_name("NAME,...");
  command
      .add_option("--unset", arguments->unset,
                  "Remove an option from the site (repeatable), such as max-loss, home-assistant, zone=NAME or events=SINK")
      ->type_name("OPTION")
      ->take_all();
  command
      .add_option(
          "--accept", arguments->accept,
          "Make the levels of the latest incident of TASK[/SENSOR] normal to the site's anomaly model. Append @START for one "
          "alarm, or @START+ for its incident. --unset accept[=ALARM] undoes it")
      ->type_name("ALARM");
  command
      .add_option("--accept-key", arguments->accepted_key,
                  "Trust the changed TLS key of a camera of the site. The status and the log show its fingerprint")
      ->type_name("SHA256");
  command.add_flag("--previous", arguments->restores_previous,
                   "Return to the model version that the site's last update has replaced, with its settings. On a server, "
                   "return all its sites");
  command.add_option("--config", arguments->config, "model.yaml (default: NAME.yaml beside NAME.onnx, or else inferred)")
      ->type_name("FILE");
  command
      .add_option("--detector-size", arguments->detector_size,
                  "Input of the default detector in pixels: its longer side, 320 to 640, or WIDTHxHEIGHT (default: the camera's "
                  "aspect ratio, as large as runs in half a second)")
      ->type_name("SIZE");
  command.add_option("--cluster", arguments->task.cluster, "Run the model on these nodes (default: on this machine)")
      ->type_name("FILE");
  add_trust_option(command, context);
  add_log_level_option(command);
  add_task_options(command, arguments->task);
  // The model and the source may follow an option that takes several values.
  command.get_option("--events")->further([](const std::string&) { return false; });
  command.get_option("--unset")->further([](const std::string&) { return false; });
  for (const char* list : {"--zone", "--limit"})
    command.get_option(list)->further([](const std::string& word) { return CLI::has_equals(word) && !watch::is_source(word); });
  command.get_option("--events")
      ->description(
          "Publish events to this sink (repeatable): a file, - for standard output, mqtt://HOST:PORT/TOPIC, http://.., or a sink "
          "as in "
          "fleet.yaml, such as '{post: \"URL\", format: ntfy}' for a phone. It serves the tasks given by NAME alone, or else "
          "all");
  command.get_option("--limit")->description("leakage=0.5: keep blocks on the source, by NAME.leakage.json beside the model");
  command
      .add_option("--tolerance", arguments->tolerance,
                  "Error allowed for a lossy --codec, as a fraction of the largest output value")
      ->check(CLI::Range(0.0, 1.0))
      ->type_name("SHARE");
  add_rate_option(
      command, arguments->max_rate_hz,
      "Frames, or windows of readings, per second for each source; lowered to what this machine sustains (default: 5)");
  command.add_option("--save", arguments->save, "Write a new site to this folder, but run without it. No file is overwritten")
      ->type_name("DIR")
      ->excludes("--site");
  command.add_flag(
      "--phone", arguments->opens_to_phone,
      "Open the site's dashboard to the local network, with HTTPS and a login that it prints. --unset phone closes it");
  add_sites_options(command, arguments->sites);
  add_page_option(command, arguments->page);
  add_seconds_option(command, "--profile-time", arguments->plan.profile_seconds, 3600,
                     "Approximate time of the background profiling");
  command.footer(
      "Runs until Ctrl-C, or until all videos have ended (docs/start/first-camera.md).\n"
      "Examples:\n"
      "  tideline watch door=rtsp://192.0.2.31/stream --site home --changes --home-assistant 192.0.2.40\n"
      "  tideline watch door --site home --max-loss 3%\n"
      "  tideline watch --site home\n"
      "  tideline watch shop_v2.onnx --site hq --first north\n"
      "  tideline watch yolov8n.onnx clip.mp4 --events -\n"
      "  tideline watch pump mqtt://192.0.2.40/plant/+/pump --site plant");
  on_run(command, context, [&context, &command, arguments] {
    // As from an unset shell variable.
    for (const char* flag : {"--site", "--home-assistant", "--accept", "--accept-key", "--detector-size", "--join", "--first"})
      if (command.given_values(flag) == std::vector<std::string>{""}) CLI::refuse(flag, "the value is empty");
    if (const std::string why = site::access_problem(site::path_in(arguments->site, site::kSettingsFile));
        !arguments->site.empty() && !why.empty())
      CLI::refuse("--site", why);
    arguments->page.open_to = context.open_to;
    arguments->has_rate = command.get_option("--rate")->count() > 0;
    const bool accepts_key = !arguments->accepted_key.empty();
    const bool restores = arguments->restores_previous;
    if (!accepts_key && !restores && arguments->accept.empty() && std::ranges::none_of(arguments->unset, unsets_accept))
      return run_watch(context, *arguments);
    const std::array others{accepts_key, restores, !arguments->accept.empty()};
    bool has_more = !arguments->model.empty() || !arguments->task.given.empty() || !options_to_store(arguments->page).empty() ||
                    std::ssize(arguments->unset) + std::ranges::count(others, true) != 1;
    for (const char* flag :
         {"--home-assistant", "--changes", "--config", "--cluster", "--events", "--tolerance", "--rate", "--detector-size",
          "--pause", "--classes", "--phone", "--join", "--identity", "--first", "--trial", "--confirm"})
      has_more = has_more || command.get_option(flag)->count() > 0;
    if (restores && has_more) CLI::refuse("--previous", "make other changes in another command");
    if (restores) return restore_previous(context, *arguments);
    if (accepts_key && has_more) CLI::refuse("--accept-key", "make other changes in another command");
    if (accepts_key) return accept_camera_key(context, *arguments);
    if (has_more) CLI::refuse("--accept", "accept or undo one alarm at a time, and make other changes in another command");
    if (arguments->unset == std::vector<std::string>{"accept="}) CLI::refuse("--unset", "the alarm is empty");
    return change_accepted_periods(context, *arguments);
  });
}

}  // namespace tideline::app
