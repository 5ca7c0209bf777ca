// tideline watch: a model on cameras or videos, as a fleet in a temporary folder.
#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "commands.h"
#include "control/launch/fleet_load.h"
#include "control/tasks/fleet_models.h"
#include "control/watch/site.h"
#include "core/base/address_parts.h"
#include "core/base/backoff.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/sink_options.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "device_option.h"
#include "fleet_up.h"
#include "hub_models.h"
#include "model_options.h"
#include "models/autoconfig/reading.h"
#include "models/hub/reference.h"
#include "models/hub/resolve.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "net/http/security.h"
#include "planning/task/options.h"
#include "runtime/camera/first_frame.h"
#include "runtime/sound/sound_input.h"
#include "task_options.h"
#include "trust_option.h"

namespace tideline::app {
namespace {

// Where `tideline node` listens by default.
constexpr const char* kSavedNodeAddress = "127.0.0.1:7411";
// The dashboard takes its title from this name.
constexpr const char* kWatchFleetFile = "watch.yaml";

struct WatchArguments {
  std::string model;
  std::vector<std::string> sources;
  std::string config;
  TaskSpec task{.entry = kAtWatch};
  double max_rate_hz = 5;
  bool has_rate = false;
  std::string save;
  std::string device;
  PageArguments page;
  FleetPlanArguments plan;
};

std::string absolute_path_of(const std::string& path) {
  std::error_code ignored;
  return path.empty() ? path : std::filesystem::absolute(path, ignored).string();
}

std::string pace_text(const watch::Pace& pace) {
  return fmt::format("{:g} frames/s per source, deadline {:g} s", pace.rate_hz, pace.deadline.count() / 1e3);
}

// Replaces the name with one that works from any folder and always means the same model. Returns the model's file.
Result<std::string> pin_model(const Context& context, std::string& name) {
  TIDELINE_TRY(const hub::ResolvedModel model, hub::resolve_model(name, caller_of(context).control));
  // Before the wait for a camera.
  if (std::error_code ignored; !std::filesystem::is_regular_file(model.file, ignored))
    return Error{ErrorCode::kNotFound, fmt::format("there is no model file '{}'", shown_value(model.file, 400))};
  name = model.pinned.empty() ? absolute_path_of(model.file) : model.pinned;
  return model.file;
}

Status settle_kind_of_input(watch::Site& site) {
  TIDELINE_TRY(const Configured configured, configure({.config = site.config}));
  const auto& signal = configured.signal;
  const std::string_view taken = !signal ? "images" : signal->is_sound() ? "sound" : "readings";
  for (const watch::Source& source : site.sources)
    if (const std::string_view sent = source.has_readings                        ? "readings"
                                      : reads_sound(source.address, site.config) ? "sound"
                                                                                 : "images";
        sent != taken)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} has {}: give --config a model.yaml with such an input section (docs/formats/model.md)",
                               source.shown, sent)};
  if (taken == "readings" && (site.task.camera_timeout || !site.task.hwaccel.empty()))
    return Error{ErrorCode::kInvalidArgument, "--camera-timeout and --hwaccel need a camera or a video"};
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

Result<std::string> inferred_config(const Context& context, const std::string& model, const std::string& photo) {
  const auto reading = read_a_model(model, {.photo = photo, .shapes = {}}, context.interrupted);
  if (!reading) return with_context(reading.error(), "the model needs a model.yaml (--config), and none could be generated");
  print_note(context, fmt::format("treating {} as {}; `tideline init` explains these settings", printable(reading->model, 200),
                                  printable(summary(*reading), 400)));
  return write_model_yaml(*reading);
}

// A fleet file takes the number of blocks, and no name.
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

// Starts the node, and writes its address to the cluster file in `folder`.
Result<std::unique_ptr<fleet::OwnNode>> start_watch_node(const Context& context, const watch::Site& site,
                                                         const std::string& folder) {
  if (!site.task.cluster.empty()) return std::unique_ptr<fleet::OwnNode>();
  const std::string file = fmt::format("{}/{}", folder, watch::kClusterFile);
  TIDELINE_TRY(Cluster cluster, parse_cluster(watch::cluster_yaml(site, kSavedNodeAddress), file));
  // As `tideline node` does by default.
  cluster.nodes.front().workers = site.device.empty() ? allowed_cores() : 1;
  TIDELINE_TRY(auto local, fleet::start_own_node(cluster, context.interrupted));
  const Node& node = local->node();
  TIDELINE_CHECK_OK(write_file_atomic(file, watch::cluster_yaml(site, fmt::format("{}:{}", node.host, node.port))));
  return local;
}

// The pace depends on the nodes' speeds, so this waits for those that have never been measured.
Result<fleet::LoadedFleet> load_when_measured(const Context& context, const std::string& file, double profile_seconds) {
  const TaskCaller silent{.control = {.cancel = context.interrupted}, .credentials = context.credentials};
  TIDELINE_TRY(const fleet::Fleet parsed, fleet::load_fleet(file));
  Backoff backoff(std::chrono::seconds(1), std::chrono::seconds(10));
  for (std::string awaited;;) {
    TIDELINE_TRY(fleet::LoadedFleet loaded, load_fleet_to_run(silent, parsed, fleet::Profiling::kToStart, profile_seconds));
    const auto lacking = std::ranges::find_if(loaded.pending, [](const auto& model) { return !model.needed_nodes.empty(); });
    if (lacking == loaded.pending.end()) return loaded;
    const std::string& node = parsed.cluster.nodes[lacking->needed_nodes.front()].name;
    if (std::exchange(awaited, node) != node)
      print_note(context, fmt::format("waiting for node '{}', which is unreachable", node));
    if (context.interrupted.wait_for(backoff.next())) return Error{ErrorCode::kCancelled, "interrupted"};
  }
}

// The profile stays beside the cluster file, where the coordinator finds it.
Result<watch::Pace> measure_pace(const Context& context, const WatchArguments& arguments, const watch::Site& site,
                                 const std::string& file) {
  print_note(context, site.task.cluster.empty() ? "measuring the model on this machine" : "measuring the model on the nodes");
  TIDELINE_TRY(const fleet::LoadedFleet loaded, load_when_measured(context, file, arguments.plan.profile_seconds));
  if (site.fixed_rate_hz == 0) return watch::choose_pace(loaded.fleet, loaded.profiles, arguments.max_rate_hz);
  TIDELINE_TRY(const watch::Pace pace, watch::choose_pace(loaded.fleet, loaded.profiles, site.fixed_rate_hz));
  if (pace.rate_hz >= site.fixed_rate_hz) return pace;
  return Error{ErrorCode::kInfeasible,
               fmt::format("the model takes {:g} windows of sound a second, and this machine sustains {:g} for each source",
                           site.fixed_rate_hz, pace.rate_hz)};
}

Status save_site(const Context& context, const std::string& folder, const watch::Site& site, watch::Files files) {
  if (site.task.cluster.empty()) files[watch::kClusterFile] = watch::cluster_yaml(site, kSavedNodeAddress);
  files[watch::kFleetFile] = watch::fleet_yaml(site);
  TIDELINE_CHECK_OK(watch::write_new_files(folder, files));
  std::string steps;
  for (const watch::Secret& secret : site.secrets)
    steps += fmt::format("\n  export {}=...   # {}", secret.variable, secret.meaning);
  if (site.task.cluster.empty())
    steps += fmt::format("\n  tideline node --name {}{} &", site.node, site.device.empty() ? "" : " --device " + site.device);
  print_note(context, fmt::format("saved the site in {0}, readable only by you; to run it:{1}\n  tideline fleet up {0}/{2}",
                                  printable(folder, 400), steps, watch::kFleetFile));
  return {};
}

// As after `| head -1`.
bool has_lost_its_only_reader(const watch::Site& site) {
  if (site.sinks.size() != 1 || !answers::is_standard_output(site.sinks[0])) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return ::poll(&output, 1, 0) > 0;
}

// `node`: null with --cluster.
Status supervise(Context& context, const WatchArguments& arguments, watch::Site site, const std::string& file,
                 const fleet::OwnNode* node) {
  watch::Supervisor supervisor(std::move(site), std::chrono::steady_clock::now());
  return run_owned_fleet(context, file, arguments.page, arguments.plan, [&](const fleet::FleetView& view) -> Result<FleetStep> {
    if (const auto ended = node != nullptr ? node->process->news() : std::vector<std::string>(); !ended.empty())
      return Error{ErrorCode::kDisconnected, ended.front()};
    TIDELINE_TRY(const FleetStep step, supervisor.step(view, std::chrono::steady_clock::now()));
    if (arguments.page.address == "off" && has_lost_its_only_reader(supervisor.site())) return FleetStep::kStop;
    if (step != FleetStep::kReload) return step;
    print_note(context, "not all sources fit any more: changing to " + pace_text(supervisor.site().pace));
    TIDELINE_CHECK_OK(write_file_atomic(file, watch::fleet_yaml(supervisor.site())));
    return step;
  });
}

Status run_watch(Context& context, const WatchArguments& arguments) {
  if (arguments.model == "-" || arguments.config == "-")
    return Error{ErrorCode::kInvalidArgument, "`watch` cannot read the model or --config from standard input: name a file"};
  if (is_live_input(arguments.model) && !hub::is_reference(arguments.model))
    return Error{ErrorCode::kInvalidArgument, "the model comes first: tideline watch MODEL SOURCE..."};
  // The dashboard shows its events.
  TIDELINE_CHECK_OK(check_task(arguments.task, {Feature::kEvents, Feature::kFleetTask}));
  for (const auto& [option, text] : arguments.task.texts)
    if (option->feature == Feature::kLimit && !text.starts_with("leakage="))
      return Error{ErrorCode::kInvalidArgument,
                   "--limit takes only leakage here: admission sets the others for all sources together"};
  TIDELINE_TRY(watch::Site site, watch::site_of(arguments.sources, arguments.task.events));
  TIDELINE_TRY(site.zones, parse_zone_options(arguments.task.zones));
  for (const answers::AnswerSink& sink : site.sinks) TIDELINE_CHECK_OK(check_zone_names(sink.filter.zones, site.zones));
  TIDELINE_CHECK_OK(watch::export_secrets(site.secrets));
  site.config = absolute_path_of(arguments.config);
  if (site.config.empty() && !hub::is_reference(arguments.model)) {
    const ConfigLookup found = find_config(arguments.model);
    if (!found.noise) print_note(context, found.noise.error().message);
    site.config = absolute_path_of(found.file);
    if (!site.config.empty()) print_note(context, fmt::format("using {}; --config selects another", printable(site.config, 400)));
  }
  site.task = arguments.task;
  site.task.cluster = absolute_path_of(site.task.cluster);
  if (site.task.cluster.empty() && context.credentials) return Error{ErrorCode::kInvalidArgument, "--trust needs --cluster"};
  if (!site.task.cluster.empty()) {
    TIDELINE_TRY(const Cluster cluster, load_cluster(site.task.cluster));
    const Node& source = cluster.nodes[static_cast<std::size_t>(cluster.source)];
    if (source.tier == Tier::kDevice) TIDELINE_CHECK_OK(check_task(site.task, {Feature::kEvents, Feature::kDeviceSource}));
    site.node = source.name;
  }
  TIDELINE_CHECK_OK(settle_kind_of_input(site));
  if (site.fixed_rate_hz > 0 && arguments.has_rate)
    return Error{ErrorCode::kInvalidArgument, "sound has a fixed rate: leave out --rate, or set `hop` in model.yaml"};
  if (arguments.device != "cpu") site.device = arguments.device;
  if (!arguments.save.empty()) TIDELINE_CHECK_OK(watch::check_unused(arguments.save, site));
  // Wrong flags should not wait for a download and a measurement.
  TIDELINE_CHECK_OK(http::open_security(arguments.page.http));
  site.model = arguments.model;
  TIDELINE_TRY(const std::string model, pin_model(context, site.model));
  if (!site.task.then.model.empty()) TIDELINE_CHECK_OK(pin_model(context, site.task.then.model));
  site.task.then.config = absolute_path_of(site.task.then.config);

  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-watch"));
  const auto path_of = [&](const char* name) { return fmt::format("{}/{}", folder.path(), name); };
  watch::Files files;
  if (site.has_images) {
    TIDELINE_TRY(files[watch::kSampleFile], sample_frame(context, site));
    TIDELINE_CHECK_OK(write_file_atomic(path_of(watch::kSampleFile), files[watch::kSampleFile]));
  }
  if (site.config.empty()) {
    TIDELINE_TRY(files[watch::kConfigFile], inferred_config(context, model, path_of(watch::kSampleFile)));
    TIDELINE_CHECK_OK(write_file_atomic(path_of(watch::kConfigFile), files[watch::kConfigFile]));
  }
  TIDELINE_CHECK_OK(count_kept_blocks(context,
                                      {.model = model,
                                       .config = site.config.empty() ? path_of(watch::kConfigFile) : site.config,
                                       .input = site.has_images ? path_of(watch::kSampleFile) : ""},
                                      site.task));
  TIDELINE_TRY(const auto node, start_watch_node(context, site, folder.path()));
  const std::string file = path_of(kWatchFleetFile);
  TIDELINE_CHECK_OK(write_file_atomic(file, watch::fleet_yaml(site)));
  TIDELINE_TRY(site.pace, measure_pace(context, arguments, site, file));
  TIDELINE_CHECK_OK(write_file_atomic(file, watch::fleet_yaml(site)));

  for (const watch::Source& source : site.sources)
    print_note(context, fmt::format("task {} reads {}", source.task, source.shown));
  print_note(context,
             pace_text(site.pace) +
                 (site.fixed_rate_hz == 0 && site.pace.rate_hz < arguments.max_rate_hz ? ": this machine sustains no more" : ""));
  if (!arguments.save.empty()) TIDELINE_CHECK_OK(save_site(context, arguments.save, site, std::move(files)));
  print_note(context, "Ctrl-C stops; for counters run: tideline fleet status " + printable(file, 400));
  return supervise(context, arguments, std::move(site), file, node.get());
}

}  // namespace

void add_watch_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("watch", "Run a model on cameras, videos, sound or readings, with a dashboard");
  const auto arguments = std::make_shared<WatchArguments>();
  command.add_option("model", arguments->model, kModelHelp)->required()->type_name("MODEL");
  command
      .add_option("sources", arguments->sources,
                  "Cameras (rtsp://.., http://.., /dev/video0), video files, sound, or readings (a .csv file, mqtt://HOST/TOPIC)")
      ->required()
      ->type_name("SOURCE");
  command.add_option("--config", arguments->config, "model.yaml (default: NAME.yaml beside NAME.onnx, or else inferred)")
      ->type_name("FILE");
  command.add_option("--cluster", arguments->task.cluster, "Run the model on these nodes (default: on this machine)")
      ->type_name("FILE");
  add_trust_option(command, context);
  add_task_options(command, arguments->task);
  command.get_option("--limit")->description("leakage=0.5: keep blocks on the source, by NAME.leakage.json beside the model");
  add_rate_option(
      command, arguments->max_rate_hz,
      "Frames, or windows of readings, per second for each source; lowered to what this machine sustains (default: 5)");
  command
      .add_option("--save", arguments->save,
                  "Also write the files for `tideline node` and `tideline fleet up` to this folder. Passwords become environment "
                  "variables, and no file is overwritten")
      ->type_name("DIR");
  add_device_option(command, arguments->device)->excludes("--cluster");
  add_page_option(command, arguments->page);
  add_seconds_option(command, "--profile-time", arguments->plan.profile_seconds, 3600,
                     "Approximate time of the background profiling");
  command.footer(
      "Runs until Ctrl-C, or until all videos have ended (docs/start/first-camera.md).\n"
      "Examples:\n"
      "  tideline watch yolov8n.onnx /dev/video0\n"
      "  tideline watch yolov8n.onnx clip.mp4 --events -\n"
      "  tideline watch yolov8n.onnx 'rtsp://viewer:${PASSWORD}@192.0.2.31/stream' --events mqtt://192.0.2.40 --save site");
  on_run(command, context, [&context, &command, arguments] {
    arguments->has_rate = command.get_option("--rate")->count() > 0;
    return run_watch(context, *arguments);
  });
}

}  // namespace tideline::app
