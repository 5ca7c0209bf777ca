// tideline watch: a model on cameras or videos, as a one-node fleet in a temporary folder.
#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "commands.h"
#include "control/local/local_cluster.h"
#include "control/watch/site.h"
#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/sink_options.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "device_option.h"
#include "fleet_load.h"
#include "fleet_up.h"
#include "hub_models.h"
#include "model_options.h"
#include "models/autoconfig/reading.h"
#include "models/hub/reference.h"
#include "models/hub/resolve.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "net/http/security.h"
#include "runtime/camera/first_frame.h"
#include "runtime/sound/sound_input.h"
#include "task_options.h"

namespace tideline::app {
namespace {

// Where `tideline node` listens by default.
constexpr const char* kSavedNodeAddress = "127.0.0.1:7411";
// The dashboard takes its title from this name.
constexpr const char* kWatchFleetFile = "watch.yaml";
constexpr std::chrono::seconds kPaceReviewPeriod{5};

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
  TIDELINE_TRY(const hub::ResolvedModel model, hub::resolve_model(name, DownloadBar(context).control()));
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

// Starts the node, and writes its address to the cluster file in `folder`.
Result<std::unique_ptr<LocalCluster>> start_watch_node(const Context& context, const watch::Site& site,
                                                       const std::string& folder) {
  const std::string file = fmt::format("{}/{}", folder, watch::kClusterFile);
  TIDELINE_TRY(Cluster cluster, parse_cluster(watch::cluster_yaml(site, kSavedNodeAddress), file));
  // As `tideline node` does by default.
  cluster.nodes.front().workers = site.device.empty() ? allowed_cores() : 1;
  const LocalOptions options{
      .store_folder = folder + "/segments", .emulation = LinkEmulation::kNone, .log_folder = folder + "/logs", .cameras = {}};
  TIDELINE_TRY(auto local, LocalCluster::start(cluster, options, context.interrupted));
  const Node& node = local->cluster().nodes.front();
  TIDELINE_CHECK_OK(write_file_atomic(file, watch::cluster_yaml(site, fmt::format("{}:{}", node.host, node.port))));
  return local;
}

// The profile stays beside the cluster file, where the coordinator finds it.
Result<watch::Pace> measure_pace(const Context& context, const WatchArguments& arguments, const watch::Site& site,
                                 const std::string& file) {
  print_note(context, "measuring the model on this machine");
  Context silent = context;
  silent.quiet = true;
  TIDELINE_TRY(fleet::Fleet parsed, fleet::load_fleet(file));
  TIDELINE_TRY(const LoadedFleet loaded,
               load_fleet_to_run(silent, std::move(parsed), Profiling::kToStart, arguments.plan.profile_seconds));
  if (site.fixed_rate_hz == 0) return watch::choose_pace(loaded.fleet, loaded.profiles, arguments.max_rate_hz);
  TIDELINE_TRY(const watch::Pace pace, watch::choose_pace(loaded.fleet, loaded.profiles, site.fixed_rate_hz));
  if (pace.rate_hz >= site.fixed_rate_hz) return pace;
  return Error{ErrorCode::kInfeasible,
               fmt::format("the model takes {:g} windows of sound a second, and this machine sustains {:g} for each source",
                           site.fixed_rate_hz, pace.rate_hz)};
}

Status save_site(const Context& context, const std::string& folder, const watch::Site& site, watch::Files files) {
  files[watch::kClusterFile] = watch::cluster_yaml(site, kSavedNodeAddress);
  files[watch::kFleetFile] = watch::fleet_yaml(site);
  TIDELINE_CHECK_OK(watch::write_new_files(folder, files));
  std::string steps;
  for (const watch::Secret& secret : site.secrets)
    steps += fmt::format("\n  export {}=...   # {}", secret.variable, secret.meaning);
  print_note(context, fmt::format("saved the site in {0}, readable only by you; to run it:{1}\n  tideline node --name {2}{3} &\n "
                                  " tideline fleet up {0}/{4}",
                                  printable(folder, 400), steps, watch::kNodeName,
                                  site.device.empty() ? "" : " --device " + site.device, watch::kFleetFile));
  return {};
}

// As after `| head -1`.
bool has_lost_its_only_reader(const watch::Site& site) {
  if (site.sinks.size() != 1 || !answers::is_standard_output(site.sinks[0])) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return ::poll(&output, 1, 0) > 0;
}

// Ends the fleet with its node, its videos or its only reader, and lowers the rate when a task has had no capacity for a while.
class WatchOwner {
 public:
  WatchOwner(const Context& context, watch::Site site, std::string file, LocalCluster& node, bool has_dashboard)
      : context_(context), site_(std::move(site)), file_(std::move(file)), node_(node), has_dashboard_(has_dashboard) {}

  Result<FleetStep> operator()(const fleet::FleetView& view) {
    if (const std::vector<std::string> ended = node_.news(); !ended.empty())
      return Error{ErrorCode::kDisconnected, ended.front()};
    // The coordinator does not retry a video whose reader cannot start.
    for (const fleet::TaskView& task : view.tasks)
      if (task.state == fleet::TaskState::kEnded && task.frames && task.frames->read == 0)
        return Error{ErrorCode::kDisconnected,
                     fmt::format("cannot read the {} of task {}: {}", site_.has_images ? "video" : "file", task.task.name,
                                 task.frames->why.empty() ? "it has no frames" : task.frames->why)};
    if (!has_dashboard_ && has_lost_its_only_reader(site_)) return FleetStep::kStop;
    const SteadyTime now = std::chrono::steady_clock::now();
    const auto count = [&](fleet::TaskState state) {
      return static_cast<std::size_t>(std::ranges::count(view.tasks, state, &fleet::TaskView::state));
    };
    // The last results are due one deadline after the last frame.
    const auto is_reading = [](const fleet::TaskView& task) {
      return task.state != fleet::TaskState::kEnded && task.task.frames.kind != fleet::FrameOrigin::Kind::kCrops;
    };
    if (std::ranges::any_of(view.tasks, is_reading)) last_active_ = now;
    if (now - last_active_ > site_.pace.deadline) return FleetStep::kStop;
    if (std::ranges::all_of(view.tasks, &fleet::TaskView::runs)) last_complete_ = now;
    if (site_.fixed_rate_hz > 0 || now - last_complete_ < kPaceReviewPeriod) return FleetStep::kContinue;
    last_complete_ = now;
    const watch::Pace pace = count(fleet::TaskState::kRefused) > 0 ? measured_pace(view) : slowed_pace(view);
    if (pace == site_.pace) return FleetStep::kContinue;
    site_.pace = pace;
    print_note(context_, "not all sources fit any more: changing to " + pace_text(site_.pace));
    TIDELINE_CHECK_OK(write_file_atomic(file_, watch::fleet_yaml(site_)));
    return FleetStep::kReload;
  }

 private:
  // By the profile and the cost of decoding as they are known now. If nothing fits, the coordinator has logged why.
  watch::Pace measured_pace(const fleet::FleetView& view) const {
    if (!view.site || !view.profiles) return site_.pace;
    fleet::Fleet measured = *view.site;
    measured.tasks.clear();
    for (const fleet::TaskView& task : view.tasks)
      if (!task.submitted) measured.tasks.push_back(task.task);
    if (measured.tasks.empty()) return site_.pace;
    const auto pace = watch::choose_pace(std::move(measured), *view.profiles, site_.pace.rate_hz);
    return pace ? watch::Pace{.rate_hz = pace->rate_hz, .deadline = std::max(pace->deadline, site_.pace.deadline)} : site_.pace;
  }

  // On a slow node the controller keeps the first tasks at their rates and stops the last. Once for each of its plans, so that a
  // task that is down for another reason does not lower the rate again and again.
  watch::Pace slowed_pace(const fleet::FleetView& view) {
    if (view.switches.empty() || view.switches.back().at <= handled_switch_) return site_.pace;
    double total_hz = 0;
    for (const fleet::TaskView& task : view.tasks) {
      if (task.is_starting) return site_.pace;
      if (task.runs()) total_hz += task.rate_share * std::min(task.task.rate_hz, site_.pace.rate_hz);
    }
    if (total_hz <= 0) return site_.pace;
    handled_switch_ = view.switches.back().at;
    return {.rate_hz = std::min(site_.pace.rate_hz, watch::equal_rate_hz(total_hz, view.tasks.size())),
            .deadline = site_.pace.deadline};
  }

  const Context& context_;
  watch::Site site_;
  const std::string file_;
  LocalCluster& node_;
  const bool has_dashboard_;
  SteadyTime last_active_ = std::chrono::steady_clock::now();
  SteadyTime last_complete_ = last_active_;
  Millis handled_switch_{0};
};

Status run_watch(Context& context, const WatchArguments& arguments) {
  if (arguments.model == "-" || arguments.config == "-")
    return Error{ErrorCode::kInvalidArgument, "`watch` cannot read the model or --config from standard input: name a file"};
  if (is_live_input(arguments.model) && !hub::is_reference(arguments.model))
    return Error{ErrorCode::kInvalidArgument, "the model comes first: tideline watch MODEL SOURCE..."};
  // The dashboard shows its events.
  TIDELINE_CHECK_OK(check_task(arguments.task, {Feature::kEvents}));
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
  return run_owned_fleet(context, file, arguments.page, arguments.plan,
                         WatchOwner(context, std::move(site), file, *node, arguments.page.address != "off"));
}

}  // namespace

void add_watch_command(CLI::App& app, Context& context) {
  CLI::App& command =
      *app.add_subcommand("watch", "Run a model on cameras, videos, sound or readings on this machine, with a dashboard");
  const auto arguments = std::make_shared<WatchArguments>();
  command.add_option("model", arguments->model, kModelHelp)->required()->type_name("MODEL");
  command
      .add_option("sources", arguments->sources,
                  "Cameras (rtsp://.., http://.., /dev/video0), video files, sound, or readings (a .csv file, mqtt://HOST/TOPIC)")
      ->required()
      ->type_name("SOURCE");
  command.add_option("--config", arguments->config, "model.yaml (default: NAME.yaml beside NAME.onnx, or else inferred)")
      ->type_name("FILE");
  add_task_options(command, arguments->task);
  add_rate_option(
      command, arguments->max_rate_hz,
      "Frames, or windows of readings, per second for each source; lowered to what this machine sustains (default: 5)");
  command
      .add_option("--save", arguments->save,
                  "Also write the files for `tideline node` and `tideline fleet up` to this folder. Passwords become environment "
                  "variables, and no file is overwritten")
      ->type_name("DIR");
  add_device_option(command, arguments->device);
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
