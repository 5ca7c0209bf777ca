// tideline fleet up, status, report, reload, submit, remove, down: the commands that operate a running fleet.
#include "fleet_up.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <future>
#include <list>
#include <map>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include "cli/readiness.h"
#include "cli/signals.h"
#include "control/coordinator/coordinator.h"
#include "control/coordinator/site_edit.h"
#include "control/launch/fleet_load.h"
#include "control/launch/fleet_reload.h"
#include "control/launch/fleet_update.h"
#include "control/site/identity.h"
#include "control/site/reception.h"
#include "control/site/roster.h"
#include "control/site/start_options.h"
#include "control/watch/detector_size.h"
#include "core/base/error_reason.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"
#include "core/platform/heap.h"
#include "core/platform/local_socket.h"
#include "fleet_page.h"
#include "fleet_print.h"
#include "fleet_status.h"
#include "net/access/account_upkeep.h"
#include "net/trust/credentials.h"
#include "options/log_option.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "options/trust_option.h"
#include "planning/fleet/fleet_loader.h"
#include "runtime/sinks/sink_summary.h"
#include "site_change.h"
#include "site_roles.h"
#include "train/accept/accepted_periods.h"

namespace tideline::app {
namespace {

using UpJson = nlohmann::ordered_json;

// A submission plans and deploys before it is answered.
constexpr std::chrono::seconds kControlTimeout{300};
constexpr std::chrono::milliseconds kServePeriod{100};
constexpr std::chrono::seconds kTrimPeriod{30};
constexpr std::chrono::seconds kTrimDelay{1};

struct UpArguments {
  std::string file;
  std::string state;   // empty: FILE.state
  std::string socket;  // empty: FILE.sock
  PageArguments page;
  std::optional<int> moves;
  std::uint32_t evictions = 0;
  fleet::ReadmitLimits of_recovery = fleet::kRecoveryLimits;
  std::string switch_interval = "5s";
  int takeover_exit_code = kExitResourceLimit;
  FleetPlanArguments plan;
  std::string name;
  std::map<std::string, std::string> task;  // keys of the file
  std::string camera;
  std::vector<std::string> zones;
  std::int64_t count = 0, priority = 0, keep_on_source = 0;
  std::vector<std::string> allowed_cuts;
  double tolerance = 0;
  bool is_private = false;
  std::optional<double> min_accuracy;
  std::string svg;
  bool is_temporary = false;  // this and the next as in OwnedFleet
  std::string history_file;
};

std::string socket_of(const UpArguments& arguments) {
  return arguments.socket.empty() ? arguments.file + ".sock" : arguments.socket;
}

std::string state_of(const UpArguments& arguments) {
  return arguments.state.empty() ? arguments.file + ".state" : arguments.state;
}

fleet::UpdateTrial trial_of(const UpArguments& arguments, const fleet::FleetView* running) {
  return {arguments.is_temporary ? "" : fleet::kept_models_folder(state_of(arguments)), running};
}

// `running`: the fleet of the coordinator that reloads; null at the start. `stop` ends searches for a plan.
Result<fleet::CoordinatorSetup> load_setup(const Context& context, const UpArguments& arguments, const fleet::Fleet* running,
                                           site::Host& host, const CancelToken& stop, fleet::Profiling profiling,
                                           const fleet::ModelChoice& choose) {
  TIDELINE_TRY(const Millis switch_interval, parse_seconds(arguments.switch_interval));
  TIDELINE_TRY(const std::string text, read_file(arguments.file, limits::kYamlFileBytesMax));
  TIDELINE_TRY(fleet::Fleet parsed, host.load_fleet(stop, nullptr, choose));
  if (running != nullptr) TIDELINE_CHECK_OK(fleet::check_sink_classes(parsed, running));
  if (running != nullptr) parsed = fleet::with_node_indices_of(running->cluster, std::move(parsed));
  auto files = std::make_shared<const fleet::SiteFiles>(fleet::stamp_files(arguments.file, parsed));
  const std::string state = state_of(arguments);
  const std::string folder = std::filesystem::path(state).parent_path().string();
  const fleet::FleetPlanOptions plan = plan_options(parsed, arguments.plan, stop);
  TIDELINE_TRY(fleet::CoordinatorSetup setup,
               load_coordinator_setup(caller_of(context), std::move(parsed), plan, arguments.plan.profile_seconds,
                                      folder.empty() ? "." : folder, profiling));
  setup.file_sha256 = sha256(text).hex();
  setup.readmit = arguments.of_recovery;
  setup.state_file = state;
  setup.input_folder = state + ".inputs";
  setup.spool_prefix = state + ".answers";
  setup.switch_interval = switch_interval;
  setup.files = std::move(files);
  setup.is_site = host.folder().has_value();
  setup.variables = host.secrets();
  return setup;
}

bool has_silent_server(const fleet::FleetView& view) {
  return std::ranges::any_of(view.site->cluster.nodes, [&](const Node& node) {
    return node.tier == Tier::kCloud && std::ranges::count(view.silent, node.name, &fleet::SilentNode::name) > 0;
  });
}

// Returns notes for the edit's author.
Result<std::vector<std::string>> commit_staged_edit(const Context& context, const UpArguments& arguments, site::Host& host,
                                                    const fleet::FleetView& running, const fleet::ControlRequest& request) {
  const std::string folder = std::filesystem::path(site::edited_file(arguments.file)).parent_path();
  TIDELINE_TRY(const auto edit, site::FolderEdit::join(folder, request.stage));
  watch::EditCheck check{*running.site, request.tasks, arguments.plan.profile_seconds, trial_of(arguments, &running)};
  for (const fleet::TaskView& task : running.tasks) check.before.tasks.push_back(task.task);
  return watch::check_and_commit({.control = {.cancel = context.interrupted}, .access = context.access()}, host, *edit, check);
}

// Of a lasting site, with those that its earlier runs have lost.
std::uint64_t undelivered_events(const fleet::FleetView& view, bool with_queued) {
  std::uint64_t count = 0;
  for (const answers::SinkStatus& sink : view.sinks)
    count += sink.lost + (with_queued && sink.kind != "orphan" ? sink.queued : 0);
  return count;
}

void print_final_counters(const Context& context, const fleet::FleetView& view, bool is_temporary) {
  const auto print = [&](const std::string& line) {
    if (!context.quiet) fmt::print(stderr, "{}\n", printable(line, kMessageBytesMax));
  };
  for (const fleet::TaskView& task : view.tasks) {
    if (!task.totals) continue;
    const fleet::TaskTotals& totals = *task.totals;
    print(fmt::format("frames of {}: {} processed ({} late), {} dropped, {} failed", task.task.name, totals.latency.count(),
                      totals.late - std::min(totals.late, totals.failed), totals.dropped, totals.failed));
  }
  for (answers::SinkStatus sink : view.sinks) {
    if (is_temporary) sink.lost += std::exchange(sink.queued, 0);
    print("events to " + answers::summary_line(sink));
  }
}

// A reload after which the coordinator may have to start again. Its caller gets the reply first.
struct PendingReload {
  std::future<std::string> reloaded;
  std::promise<std::string> reply = {};

  // Returns whether the reload was accepted; nothing while it runs.
  std::optional<bool> pass_on() {
    if (reloaded.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return std::nullopt;
    const std::string line = reloaded.get();
    reply.set_value(line);
    return fleet::parse_answer(line).has_value();
  }
};

// Makes begin_site_edit() wait until the result is closed. The control socket and its lock are gone during a restart.
// This is a record lock on the folder, which is independent of the flock() that edits hold.
Descriptor announce_restart(const std::string& folder) {
  Descriptor held(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  struct flock lock {};
  lock.l_type = F_RDLCK;
  if (!held || ::fcntl(held.get(), F_OFD_SETLK, &lock) != 0)
    log(LogLevel::kWarning, "cannot lock the site's folder: an edit during this restart may need `tideline fleet reload`");
  return held;
}

struct UpProgress {
  std::optional<Descriptor> restart_lock;  // from the end of one run until the next answers commands
  bool has_started = false;
  bool restarts = false;  // it has ended for a change that a reload cannot apply
};

Status up(Context& context, UpArguments arguments, site::Host& host, const FleetOwner& owner, UpProgress& progress) {
  const bool is_pinned = !owner && !arguments.page.address.empty();
  TIDELINE_CHECK_OK(apply_stored_options(host.folder().value_or(""), host.settings(), arguments.page));
  if (context.credentials && context.credentials->identity().role == trust::Role::kObserver)
    return Error{ErrorCode::kPermissionDenied, "an observer's certificate reads status only; issue one with --role caller"};
  // Images are allocated and freed on hundreds of threads.
  use_one_heap_arena();
  // On a terminal, SIGHUP means that the terminal has been closed.
  if (!owner && ::isatty(STDIN_FILENO) == 0 && ::isatty(STDOUT_FILENO) == 0 && ::isatty(STDERR_FILENO) == 0) catch_hang_ups();
  TIDELINE_CHECK_OK(http::check_files(arguments.page.http));
  const auto load = [&](const fleet::ModelChoice& choose) {
    return load_setup(context, arguments, nullptr, host, context.interrupted, fleet::Profiling::kToStart, choose);
  };
  TIDELINE_TRY(fleet::TriedSetup tried, fleet::load_and_try(caller_of(context), trial_of(arguments, nullptr), load));
  fleet::CoordinatorSetup& setup = tried.setup;
  setup.http = {arguments.page.http, arguments.page.open_to};
  if (host.folder() && !arguments.is_temporary) {
    setup.http.trust_folder = site::path_in(*host.folder(), site::kTrustFolder);
    // A site keeps its options while its tasks come and go.
    if (const Status applies = check_credentials_apply({.http = {.api_keys = arguments.page.http.api_keys}}, setup.fleet);
        !applies)
      log(LogLevel::kWarning, applies.error().message);
  } else {
    TIDELINE_CHECK_OK(check_credentials_apply(arguments.page, setup.fleet));
  }
  // First, so that a second coordinator of the same fleet ends here.
  TIDELINE_TRY(const auto listener, LocalListener::open(socket_of(arguments), {.line_bytes_max = limits::kControlLineBytesMax,
                                                                               .callers_max = limits::kControlCallersMax}));
  TIDELINE_TRY(const auto page,
               open_page(context, arguments.page, arguments.file, setup.fleet, setup.http, 1,
                         arguments.history_file.empty() ? setup.state_file + ".visits" : arguments.history_file));
  if (page) setup.watcher = page->watcher();
  if (page) setup.dashboard = {to_string(page->address()), is_pinned};
  TIDELINE_TRY(SiteRoles roles, SiteRoles::open(host, setup, page.get()));
  site::Reception reception(host, setup.fleet.cluster_file, roles.hooks());
  const account::Upkeep upkeep(context.access());
  const auto transport = make_node_transport(context.access());
  TIDELINE_TRY(const auto coordinator,
               fleet::Coordinator::start(std::move(setup), *transport, Control{.cancel = context.interrupted}));
  tried.keep_versions();
  const std::uint64_t lost_before = undelivered_events(*coordinator->view(), false);
  PageFollower follower(page.get(), *coordinator,
                        [&](const fleet::Fleet& site) { return plan_options(site, arguments.plan, context.interrupted); });
  auto reloader = std::make_unique<fleet::Reloader>(
      arguments.file, *coordinator,
      [&](const CancelToken& stop, const fleet::ControlRequest& request,
          std::vector<std::string>& notes) -> Result<fleet::TriedSetup> {
        const Context reloading{
            .quiet = context.quiet, .interrupted = stop, .credentials = context.credentials, .open_to = context.open_to};
        const auto running = coordinator->view();
        if (!request.stage.empty()) {
          TIDELINE_TRY(notes, commit_staged_edit(reloading, arguments, host, *running, request));
        }
        const auto profiling =
            request.stage.empty() && !has_silent_server(*running) ? fleet::Profiling::kToStart : fleet::Profiling::kToEdit;
        // A staged edit has been on the nodes before its commit.
        const fleet::FleetView without_tasks;
        return fleet::load_and_try(
            caller_of(reloading), trial_of(arguments, request.stage.empty() ? running.get() : &without_tasks),
            [&](const fleet::ModelChoice& choose) {
              return load_setup(reloading, arguments, running->site.get(), host, context.interrupted, profiling, choose);
            });
      },
      [&](const std::string& line) { report_news({line}, page.get()); });
  auto editing = allow_page_edits(page.get(), arguments.page, arguments.file, [&](const fleet::ControlRequest& request) {
    return request.command == fleet::ControlCommand::kReload ? reloader->reload(request)
                                                             : coordinator->answer(fleet::write_control(request));
  });
  TIDELINE_TRY(auto following, roles.follow_server(*coordinator, *reloader));
  std::list<PendingReload> reloads;
  const auto reload_file = [&](const fleet::ControlRequest& request) {
    if (arguments.is_temporary || !host.folder()) return reloader->reload(request);
    return reloads.emplace_back(PendingReload{reloader->reload(request)}).reply.get_future();
  };
  const auto answer = [&](std::string_view line) {
    const auto request = fleet::parse_control(line);
    if (request && request->command == fleet::ControlCommand::kStatus) return roles.complete_status(coordinator->answer(line));
    return request && request->command == fleet::ControlCommand::kReload ? reload_file(*request) : coordinator->answer(line);
  };
  // Commands are answered from here on. Tasks may need much longer, for example to upload a model.
  report_ready();
  progress.restart_lock.reset();
  bool was_short = false, is_complete = false;
  SteadyTime next_trim{};
  while (!coordinator->is_ending() && !context.interrupted.cancelled()) {
    if (const SteadyTime now = std::chrono::steady_clock::now(); now > next_trim) {
      trim_heap();
      next_trim = now + kTrimPeriod;
    }
    follower.update();
    listener->serve(kServePeriod, answer);
    if (take_hang_up()) (void)reload_file({.file = arguments.file});
    if (const std::optional<bool> is_accepted = reloads.empty() ? std::nullopt : reloads.front().pass_on()) {
      reloads.pop_front();
      progress.restarts = *is_accepted && host.needs_restart();
    }
    if (progress.restarts) {
      progress.restart_lock.emplace(announce_restart(host.folder().value_or("")));
      log(LogLevel::kInfo, "the site starts again, for new options of its dashboard, its node or its server");
      // One round takes the reply, and the next sends it.
      for (int round = 0; round < 2; ++round) listener->serve(kServePeriod, answer);
      return {};
    }
    if (const auto failure = coordinator->failure()) {
      if (owner || !coordinator->is_superseded()) return *failure;
      (void)report(context, *failure);
      context.exit_code = arguments.takeover_exit_code;
      return {};
    }
    report_news(host.supervise(context.interrupted), page.get());
    report_news(roles.update(*coordinator), page.get());
    if (reception.take_change()) {
      (void)reloader->reload({.file = arguments.file});
      const auto view = coordinator->view();
      const std::string offer = view && view->site ? watch::full_size_offer(*host.folder(), *view->site) : "";
      if (!offer.empty()) report_news({offer}, page.get());
    }
    if (!progress.has_started && coordinator->has_started()) {
      progress.has_started = true;
      next_trim = {};
      const auto view = coordinator->view();
      if (!owner) fmt::print("{} of {} tasks run; control at {}\n", view->running(), view->tasks.size(), socket_of(arguments));
      std::fflush(stdout);
    }
    const std::vector<std::string> news = coordinator->take_news();
    report_news(news, page.get());
    // Deployments and measurements have had weights in memory.
    if (!news.empty()) next_trim = std::min(next_trim, deadline_in(kTrimDelay));
    if (listener->is_short() && !was_short)
      log(LogLevel::kWarning, "out of file descriptors: new connections wait until some are free (see ulimit -n)");
    was_short = listener->is_short();
    if (!owner || !progress.has_started) continue;
    TIDELINE_TRY(is_complete, owner(*coordinator->view()));
    if (is_complete) break;
  }
  if (is_ended_by_hand()) coordinator->take_down();
  if (!owner) return {};
  following.reset();
  editing.reset();
  reloader.reset();
  (void)coordinator->stop();
  report_news(coordinator->take_news(), page.get());
  print_final_counters(context, *coordinator->view(), arguments.is_temporary);
  if (const std::uint64_t undelivered = undelivered_events(*coordinator->view(), true); is_complete && undelivered > lost_before)
    return Error{ErrorCode::kDisconnected, fmt::format("{} of the events were not delivered", undelivered - lost_before)};
  return {};
}

Status keep_up(Context& context, UpArguments arguments, const FleetOwner& owner = {}) {
  const auto own_credentials = context.credentials;
  std::optional<site::StartOptions> fallback;  // of the run that this one replaces
  UpProgress progress;
  arguments.page.open_to = context.open_to;
  while (true) {
    context.credentials = own_credentials;
    context.open_to = arguments.page.open_to;
    TIDELINE_TRY(const auto host, open_host(context, arguments.file));
    if (host->folder() && !arguments.is_temporary) TIDELINE_CHECK_OK(site::claim_identity(*host->folder()));
    host->keep_node_in_folder();
    if (arguments.is_temporary) host->ignore_running_node();
    progress.has_started = progress.restarts = false;
    const bool has_phone_login = host->folder() && site::has(*host->folder(), site::kPhoneLoginFile);
    Status ended = up(context, arguments, *host, owner, progress);
    if (!ended && fallback && host->folder() && !progress.has_started && !context.interrupted.cancelled()) {
      log(LogLevel::kWarning, "the site returns to its previous device and dashboard, because the new ones fail: " +
                                  printable(ended.error().message, kMessageBytesMax));
      TIDELINE_CHECK_OK(site::restore_start_options(*host->folder(), *fallback, context.interrupted));
      fallback.reset();
      continue;
    }
    if (!progress.restarts) return ended;
    fallback = {.dashboard = host->settings().dashboard, .has_phone_login = has_phone_login};
    if (const Node* const node = host->own_node()) fallback->device = node->device;
    // `watch` has stored its options, so the later ones replace them.
    if (owner) arguments.page = {.address = arguments.page.address == "off" ? "off" : "", .edits_by_default = true};
  }
}

Result<UpJson> ask(const Context& context, const UpArguments& arguments, const fleet::ControlRequest& request) {
  const auto answer = ask_local(socket_of(arguments), fleet::write_control(request), limits::kControlAnswerBytesMax,
                                deadline_in(kControlTimeout), context.interrupted);
  if (const std::string why = answer ? "" : site::access_problem(socket_of(arguments)); !why.empty())
    return Error{answer.error().code, why};
  if (!answer && answer.error().code == ErrorCode::kDisconnected)
    return Error{
        ErrorCode::kDisconnected,
        fmt::format("no coordinator is running for {0}: start one with `tideline fleet up {0}`", suggested_word(arguments.file))};
  if (!answer) return answer.error();
  TIDELINE_TRY(const std::string result, fleet::parse_answer(*answer));
  return UpJson::parse(result, nullptr, false);
}

Status status(Context& context, const UpArguments& arguments) {
  TIDELINE_TRY(UpJson json, ask(context, arguments, {.command = fleet::ControlCommand::kStatus}));
  if (const auto folder = site::folder_of(arguments.file))
    json["accepted"] = UpJson::parse(accepted::periods_json(*folder).dump(-1, ' ', true, UpJson::error_handler_t::replace));
  if (context.output == Output::kJson) {
    fmt::print("{}\n", json.dump());
    return {};
  }
  print_site_roles(json);
  print_status(json);
  return {};
}

Status report_of(Context& context, const UpArguments& arguments) {
  TIDELINE_TRY(const UpJson json, ask(context, arguments, {.command = fleet::ControlCommand::kStatus}));
  if (!arguments.svg.empty()) TIDELINE_CHECK_OK(write_file_atomic(arguments.svg, report_figure(json)));
  if (context.output == Output::kJson) {
    fmt::print("{}\n", json.dump());
    return {};
  }
  print_table(context, report_table(json));
  if (context.output == Output::kTable) print_uses(json);
  return {};
}

// "gw1=0.6,gw2=0.4" is {gw1: 0.6, gw2: 0.4}, as in the file.
Result<UpJson> source_of(const std::string& text) {
  if (text.find('=') == std::string::npos) return UpJson(text);
  UpJson shares = UpJson::object();
  for (const std::string& part : split(text, ',')) {
    const std::size_t begin = std::min(part.find_first_not_of(' '), part.size());
    const std::size_t at = part.find('=');
    double share = 0;
    const char* const end = part.data() + part.find_last_not_of(' ') + 1;
    const bool is_share = at != std::string::npos && at > begin && !shares.contains(part.substr(begin, at - begin)) &&
                          std::from_chars(part.data() + at + 1, end, share) == std::from_chars_result{end, std::errc()};
    if (!is_share)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("--source: expected a node, or different nodes with their shares such as gw1=0.6,gw2=0.4, found '{}'",
                      printable(text))};
    shares[part.substr(begin, at - begin)] = share;
  }
  return shares;
}

// The coordinator checks the keys.
Result<UpJson> task_map_json(const YamlNode& yaml) {
  TIDELINE_TRY(const YamlMap map, yaml.map());
  UpJson json = UpJson::object();
  for (const auto& [key, value] : map.entries()) {
    const auto list = value.list();
    if (list) json[key] = UpJson::array();
    for (const YamlNode& item : list ? *list : std::vector{value}) {
      TIDELINE_TRY(const std::string text, item.text());
      const UpJson number = UpJson::parse(text, nullptr, false);
      (list ? json[key].emplace_back() : json[key]) = number.is_number() && key != "classes" && key != "model" && key != "node" &&
                                                              key != "via" && key != "nodes" && key != "gateway"
                                                          ? number
                                                          : UpJson(text);
    }
  }
  return json;
}

Status submit(Context& context, const UpArguments& arguments) {
  UpJson task{{"name", arguments.name}};
  for (const auto& [key, value] : arguments.task)
    if (!value.empty()) task[key] = value;
  TIDELINE_TRY(task["source"], source_of(arguments.task.at("source")));
  if (!arguments.camera.empty() && !arguments.task.at("frames").empty())
    return Error{ErrorCode::kInvalidArgument, "--camera and --frames both set the frame source: give only one"};
  if (!arguments.camera.empty()) task["frames"] = {{"camera", arguments.camera}};
  for (const auto& [key, option] : {std::pair{"then", "--then"}, {"work_stealing", "--work-stealing"}}) {
    if (!task.contains(key)) continue;
    TIDELINE_TRY(const YamlNode map, parse_yaml(arguments.task.at(key), option));
    TIDELINE_TRY(task[key], task_map_json(map));
  }
  if (task.contains("via")) task["via"] = task["via"] == "[]" ? UpJson::array() : UpJson::array({task["via"]});
  TIDELINE_TRY(const std::vector<Zone> zones, parse_zone_options(arguments.zones));
  if (!zones.empty()) task["zones"] = UpJson::parse(write_zones(zones));
  for (const std::string& word : arguments.allowed_cuts) {
    const UpJson number = UpJson::parse(word, nullptr, false);
    task["allowed_cuts"].push_back(number.is_number() ? number : UpJson(word));
  }
  if (arguments.is_private) task["private"] = true;
  if (arguments.tolerance != 0) task["tolerance"] = arguments.tolerance;
  if (arguments.min_accuracy) task["min_accuracy"] = *arguments.min_accuracy;
  if (arguments.count != 0) task["count"] = arguments.count;
  if (arguments.priority != 0) task["priority"] = arguments.priority;
  if (arguments.keep_on_source != 0) task["keep_on_source"] = arguments.keep_on_source;
  TIDELINE_TRY(const UpJson json, ask(context, arguments,
                                      {.command = fleet::ControlCommand::kSubmit,
                                       .task = task.dump(-1, ' ', true, UpJson::error_handler_t::replace),
                                       .moves = std::optional<std::uint32_t>(arguments.moves),
                                       .evictions = arguments.evictions}));
  if (context.output == Output::kJson) fmt::print("{}\n", json.dump());
  for (const UpJson& each : json["tasks"]) {
    const bool admitted = each["admitted"];
    if (!admitted) context.exit_code = kExitInfeasible;
    if (context.output == Output::kJson) continue;
    fmt::print("{}: {}\n", each["name"].get<std::string>(),
               admitted ? fmt::format("admitted, {}",
                                      placement_text(each["cut"].get<std::string>(), tiles_in(each)) +
                                          (each.contains("variant") ? ", variant " + each["variant"].get<std::string>() : ""))
                        : fmt::format("refused: {}", each["why"].get<std::string>()));
    for (const char* kind : {"moved", "evicted"})
      for (const UpJson& other : each[kind])
        fmt::print("  {} {}\n", kind == std::string_view("moved") ? "re-planned:" : "preempted:", other.get<std::string>());
  }
  return {};
}

Status reload(Context& context, const UpArguments& arguments) {
  std::error_code unknown;
  const std::string file = std::filesystem::absolute(arguments.file, unknown).string();
  const auto reply = ask(context, arguments, {.command = fleet::ControlCommand::kReload, .file = file});
  if (!reply) return reply.error();
  if (context.output == Output::kJson)
    fmt::print("{}\n", reply->dump());
  else
    print_reload(nlohmann::json::parse(reply->dump()));
  return {};
}

Status simple(Context& context, const UpArguments& arguments, const fleet::ControlRequest& request, std::string_view said) {
  TIDELINE_TRY(const UpJson json, ask(context, arguments, request));
  if (context.output == Output::kJson)
    fmt::print("{}\n", json.dump());
  else
    fmt::print("{}\n", said);
  for (const std::string& warning : json.value("warnings", std::vector<std::string>()))
    fmt::print(stderr, "tideline: warning: {}\n", printable(warning, kMessageBytesMax));
  return {};
}

Status remove_task(Context& context, const UpArguments& arguments) {
  const std::string said = arguments.name + " removed";
  if (const std::size_t slash = arguments.name.find('/'); slash != std::string::npos && slash + 1 < arguments.name.size())
    return simple(context, arguments,
                  {.command = fleet::ControlCommand::kRemove,
                   .name = arguments.name.substr(0, slash),
                   .sensor = arguments.name.substr(slash + 1)},
                  printable(said, 400));
  if (const auto folder = site::folder_of(arguments.file)) {
    TIDELINE_TRY(bool is_removed, remove_site_task(context, *folder, arguments.name, socket_of(arguments)));
    if (!is_removed) {
      TIDELINE_TRY(is_removed, site::remove_site(*folder, arguments.name, context.interrupted));
    }
    if (is_removed) {
      fmt::print("{}\n", context.output == Output::kJson ? UpJson{{"removed", arguments.name}}.dump() : said);
      return {};
    }
  }
  return simple(context, arguments, {.command = fleet::ControlCommand::kRemove, .name = arguments.name}, said);
}

}  // namespace

Status run_owned_fleet(Context& context, const OwnedFleet& fleet, const FleetOwner& owner) {
  UpArguments arguments;
  arguments.file = fleet.file;
  arguments.page = fleet.page;
  arguments.plan = fleet.plan;
  arguments.is_temporary = fleet.is_temporary;
  arguments.history_file = fleet.history_file;
  return keep_up(context, arguments, owner);
}

void add_fleet_up_commands(CLI::App& fleet_command, Context& context) {
  const auto arguments = std::make_shared<UpArguments>();
  const auto add = [&](const char* name, const char* help, bool has_table = false) {
    CLI::App* each = fleet_command.add_subcommand(name, help);
    add_fleet_argument(*each, arguments->file);
    each->add_option("--socket", arguments->socket, "The coordinator's control socket (default: FLEET.sock)")->type_name("PATH");
    if (std::string_view(name) != "up") add_output_option(*each, context, has_table);
    return each;
  };
  const auto add_evictions = [&](CLI::App& each, std::uint32_t& most, const std::string& whom) {
    each.add_option("--evictions", most, "Maximum number of lower-priority tasks to preempt for " + whom)
        ->check(CLI::Range(0u, limits::kFleetMovesMax))
        ->capture_default_str();
  };

  CLI::App* up_command = add("up", "Plan, deploy and supervise a fleet until `fleet down` or Ctrl-C");
  up_command->add_option("--state", arguments->state, "Coordinator state file (default: FLEET.state)")->type_name("PATH");
  up_command
      ->add_option("--moves", arguments->of_recovery.moves,
                   "Maximum number of other tasks to re-plan for a task that has lost its node")
      ->check(CLI::Range(0u, limits::kFleetMovesMax))
      ->capture_default_str();
  add_evictions(*up_command, arguments->of_recovery.evictions, "a task that has lost its node");
  up_command->add_option("--switch-interval", arguments->switch_interval, "The least time before a planned change of the plan")
      ->capture_default_str()
      ->type_name("DURATION");
  add_page_option(*up_command, arguments->page);
  up_command
      ->add_option("--takeover-exit-code", arguments->takeover_exit_code,
                   "Exit code after another coordinator has taken over, for service managers (default: 7)")
      ->check(CLI::Range(0, 125))
      ->type_name("N");
  add_fleet_plan_options(*up_command, arguments->plan);
  up_command->footer(
      "Examples:\n"
      "  tideline fleet up site/fleet.yaml\n"
      "  tideline fleet status site/fleet.yaml   # in a second terminal\n"
      "For a task with `frames: stdin`:\n"
      "  ffmpeg -loglevel error -f v4l2 -i /dev/video0 -vf fps=5 -f image2pipe -c:v mjpeg - | tideline fleet up site/fleet.yaml");
  add_trust_option(*up_command, context);
  add_log_level_option(*up_command);
  on_run(*up_command, context, [arguments, &context] { return keep_up(context, *arguments); });

  CLI::App* status_command = add("status", "Show which tasks run, and why the others do not");
  status_command->footer("Example:\n  tideline fleet status site/fleet.yaml");
  on_run(*status_command, context, [arguments, &context] { return status(context, *arguments); });

  CLI::App* report_command =
      add("report", "Show predicted, measured and guaranteed latency per task, and the usage of links and nodes", true);
  report_command->add_option("--svg", arguments->svg, "Also write a figure")->type_name("FILE");
  report_command->footer("Example:\n  tideline fleet report site/fleet.yaml --svg latency.svg");
  on_run(*report_command, context, [arguments, &context] { return report_of(context, *arguments); });

  CLI::App* reload_command = add("reload", "Apply edits to the fleet, cluster and model files; unchanged tasks keep running");
  reload_command->footer("Example:\n  tideline fleet reload site/fleet.yaml");
  on_run(*reload_command, context, [arguments, &context] { return reload(context, *arguments); });

  CLI::App* submit_command =
      add("submit", "Add a task or a group of tasks to a running fleet; prints the reason if it is refused");
  submit_command->add_option("NAME", arguments->name, "Task name")->required();
  for (const auto& [key, help] : {std::pair{"model", "One of the fleet's models"},
                                  {"source", "A node, or NODE=SHARE,NODE=SHARE"},
                                  {"rate", "Request rate, such as 5/s"},
                                  {"deadline", "Latency limit from request to result, such as 200ms"}})
    submit_command->add_option(std::string("--") + key, arguments->task[key], help)->required();
  submit_command->add_option("--drop", arguments->task["drop"], "What to drop when requests queue at the source")
      ->check(CLI::IsMember({"none", "oldest", "newest"}));
  submit_command->add_option("--camera", arguments->camera, "Read frames from the node's camera with this name")
      ->type_name("NAME");
  submit_command->add_option("--frames", arguments->task["frames"],
                             "Read frames from a camera that another task already uses: its address, without user and password");
  submit_command
      ->add_option("--then", arguments->task["then"],
                   "A second model on the task's boxes, as in fleet.yaml: '{model: plates, rate: 10/s}'")
      ->type_name("MAP");
  submit_command->add_option("--codec", arguments->task["codec"], "Codec for the tensors that the gateway forwards");
  submit_command->add_option("--exit", arguments->task["exit"], "The early exit at which the model's other tasks stop")
      ->type_name("NAME");
  submit_command->add_option("--zone", arguments->zones, "A polygon in the image (repeatable): drive=0,0.5,1,0.5,1,1")
      ->type_name("NAME=X,Y,..")
      ->further(CLI::has_equals);
  submit_command->add_option("--limit", arguments->task["limit"], "Limit on what may leave the source, as in leakage=0.5");
  submit_command->add_flag("--private", arguments->is_private,
                           "Two-party inference, with the model and the nodes of another such task");
  submit_command->add_option("--server", arguments->task["server"], "With --private: the node with the weights")
      ->type_name("NODE");
  submit_command->add_option("--dealer", arguments->task["dealer"], "With --private: the node that supplies randomness")
      ->type_name("NODE");
  submit_command->add_option("--node", arguments->task["node"], "Pin the task to this node");
  submit_command
      ->add_option("--via", arguments->task["via"], "With --node: the gateway that forwards to it, or [] for the direct link")
      ->type_name("NODE");
  submit_command
      ->add_option("--allowed-cuts", arguments->allowed_cuts,
                   "The last layers, or numbers of blocks, that the gateway may run; none,all keeps the model whole")
      ->delimiter(',')
      ->type_name("LAYER,..");
  submit_command->add_option("--tiles", arguments->task["tiles"],
                             "auto (default), off, strips, neurons, strips+neurons or ROWSxCOLUMNS, as in the fleet file");
  submit_command
      ->add_option("--work-stealing", arguments->task["work_stealing"],
                   "Share the nodes of its tiles, as in fleet.yaml: '{nodes: [cam1, cam2], gateway: gw}'")
      ->type_name("MAP");
  submit_command
      ->add_option("--tolerance", arguments->tolerance,
                   "Error allowed for a lossy codec, as a fraction of the largest output value")
      ->check(CLI::Range(0.0, 1.0));
  submit_command->add_option("--count", arguments->count, "Number of tasks to add, named NAME-1 .. NAME-N")
      ->check(CLI::Range(1, static_cast<int>(limits::kControlTasksMax)));
  submit_command->add_option("--priority", arguments->priority, "Tasks with a higher priority are admitted first")
      ->check(CLI::Range(-1000, 1000));
  const auto read_kept = [arguments](const std::string& text) {
    const std::string number = text == "input" ? "1" : text;
    if (number.find_first_not_of("+-.0123456789") != std::string::npos) {
      arguments->task["keep_on_source"] = text;
      return;
    }
    const char* const end = number.data() + number.size();
    std::uint32_t blocks = 0;
    if (std::from_chars(number.data(), end, blocks) != std::from_chars_result{end, std::errc()} ||
        blocks > limits::kInstanceLayersMax)
      CLI::refuse("--keep-on-source",
                  fmt::format("expected `input`, a layer or a number from 0 to {}", limits::kInstanceLayersMax));
    arguments->keep_on_source = blocks;
  };
  submit_command
      ->add_option_function<std::string>("--keep-on-source", read_kept,
                                         "Keep the input on the source: `input` keeps all blocks through the first layer with "
                                         "learned weights; a number of blocks can keep more. An early cut can be inverted to "
                                         "recover the input; see --limit leakage")
      ->type_name("LAYER|N|input");
  submit_command
      ->add_option("--min-accuracy", arguments->min_accuracy,
                   "Allow the model's variants with at least this accuracy, where the full model does not fit")
      ->type_name("A");
  submit_command
      ->add_option(
          "--moves", arguments->moves,
          "Maximum number of other tasks to re-plan for the new task (default: as many as it needs, under the policy price)")
      ->check(CLI::Range(0u, limits::kFleetMovesMax));
  add_evictions(*submit_command, arguments->evictions, "the new task");
  submit_command->footer(
      "Example:\n  tideline fleet submit site/fleet.yaml gate --model objects --source cam3 --rate 1/s --deadline 400ms");
  on_run(*submit_command, context, [arguments, &context] { return submit(context, *arguments); });

  CLI::App* remove_command =
      add("remove",
          "Stop a task and release its capacity; of a site folder, also delete it from the file. On a server, revoke a site");
  remove_command
      ->add_option("NAME", arguments->name, "A task, a site that was invited, or TASK/SENSOR to forget a retired sensor")
      ->required();
  remove_command->footer("Example:\n  tideline fleet remove site/fleet.yaml gate");
  on_run(*remove_command, context, [arguments, &context] { return remove_task(context, *arguments); });

  CLI::App* down_command = add("down", "Stop the coordinator; the next `fleet up` resumes from its state file");
  down_command->footer("Example:\n  tideline fleet down site/fleet.yaml");
  on_run(*down_command, context, [arguments, &context] {
    return simple(context, *arguments, {.command = fleet::ControlCommand::kDown}, "the coordinator is stopping");
  });
}

}  // namespace tideline::app
