#include "control/doctor/site_checks.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <functional>
#include <set>

#include <fmt/format.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/control.h"
#include "control/doctor/checks.h"
#include "control/doctor/fleet_limits.h"
#include "control/launch/fleet_load.h"
#include "control/site/folder.h"
#include "control/site/invitation_ledger.h"
#include "control/site/invitations.h"
#include "control/tasks/fleet_models.h"
#include "control/watch/model_choice.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/local_socket.h"
#include "core/platform/open_files.h"
#include "core/platform/thread_pool.h"
#include "models/hub/resolve.h"
#include "net/authority/issuer_address.h"
#include "planning/fleet/fleet_loader.h"
#include "runtime/camera/first_frame.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/mqtt_connection.h"
#include "runtime/sound/sound_input.h"

namespace tideline::doctor {
namespace {

using answers::AnswerSink;

// Each camera has a decoder process.
constexpr std::size_t kProbesAtOnce = 8;
constexpr std::chrono::seconds kProbeTimeout{5};

// `finding` applies if `run` fails, with the error as its message.
struct Probe {
  Finding finding;
  std::function<Status()> run;
};

Status check_access(const std::string& path, int mode) {
  if (::access(path.c_str(), mode) == 0) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("cannot {} {}: {}", mode == R_OK ? "read" : "write to", path, std::strerror(errno))};
}

Status probe_broker(const AnswerSink& broker, const CancelToken& cancel) {
  answers::MqttConnection::Settings settings{.config = broker, .client_id = answers::random_client_id(), .will_topic = {}};
  TIDELINE_CHECK_OK(answers::MqttConnection::check(settings));
  const auto connection = answers::MqttConnection::open(settings, cancel);
  if (connection) (*connection)->disconnect();
  if (connection || broker.client_id.empty()) return connection ? Status() : connection.error();
  Error error = connection.error();
  error.message += " (this check used a random id, since `client_id` would end the site's session)";
  return error;
}

Status probe_sink(const AnswerSink& sink, const CancelToken& cancel) {
  if (sink.kind == AnswerSink::Kind::kMqtt) return probe_broker(sink, cancel);
  if (sink.kind == AnswerSink::Kind::kPost) {
    TIDELINE_CHECK_OK(answers::connection_address(sink));
    for (const std::string* file : {&sink.password_file, &sink.token_file}) TIDELINE_CHECK_OK(answers::read_secret(*file));
    const answers::UrlParts url = answers::url_parts(sink);
    TIDELINE_TRY(const Address port, parse_address(":" + url.port));
    const auto transport = make_tcp_transport({});
    // The transport's message would show a host that a variable hides.
    if (transport->connect({url.host, port.port}, deadline_in(kProbeTimeout), &cancel)) return {};
    return Error{ErrorCode::kDisconnected, "its server accepts no connection"};
  }
  if (sink.target == "-") return {};
  std::error_code ignored;
  std::filesystem::path path = std::filesystem::absolute(sink.target, ignored);
  if (!exists(path, ignored)) path = path.parent_path();
  while (sink.kind == AnswerSink::Kind::kPictures && !exists(path, ignored) && path.has_relative_path())
    path = path.parent_path();
  return check_access(path.string(), W_OK);
}

Status probe_source(const fleet::FrameOrigin& frames, const std::string& config, const CancelToken& cancel) {
  if (frames.kind == fleet::FrameOrigin::Kind::kReadings) {
    const series::ReadingSource& source = frames.readings;
    if (source.kind == series::ReadingSource::Kind::kMqtt) return probe_broker(source.broker, cancel);
    return source.kind == series::ReadingSource::Kind::kFile ? check_access(source.target, R_OK) : Status();
  }
  if (std::error_code ignored; std::filesystem::is_directory(frames.text, ignored)) return check_access(frames.text, R_OK);
  const camera::CameraSettings settings{
      .address = frames.text, .timeout = frames.timeout, .logs = false, .hwaccel = frames.hwaccel};
  if (reads_sound(frames.text, config)) return camera::await_sound(settings, {.cancel = cancel});
  TIDELINE_CHECK_OK(camera::first_frame(settings, {.cancel = cancel}));
  return {};
}

Finding unchecked_command(Check check, std::string subject) {
  return {Severity::kNote, check, std::move(subject), "its command was not run", "check again while the site runs"};
}

void add_source_probes(const fleet::Fleet& fleet, const CancelToken& cancel, std::vector<Probe>& probes, Report& report) {
  using Kind = fleet::FrameOrigin::Kind;
  std::vector<fleet::FrameOrigin> seen;
  for (const fleet::FleetTask& task : fleet.tasks) {
    const fleet::FrameOrigin& frames = task.frames;
    if (std::ranges::count(seen, frames) > 0) continue;
    seen.push_back(frames);
    if (frames.kind == Kind::kCommand || frames.readings.kind == series::ReadingSource::Kind::kCommand)
      report.findings.push_back(unchecked_command(Check::kSource, "task " + task.name));
    else if (frames.kind == Kind::kAddress || frames.kind == Kind::kReadings)
      probes.push_back({{Severity::kUnreachable, Check::kSource, "task " + task.name, "",
                         "check the source, and its address and login under `frames`"},
                        [&] { return probe_source(task.frames, fleet.models[task.model].config, cancel); }});
  }
}

std::vector<AnswerSink> distinct_sinks(const fleet::Fleet& fleet) {
  std::vector<AnswerSink> sinks;
  for (const fleet::FleetTask& task : fleet.tasks)
    for (AnswerSink sink : task.answers) {
      sink.filter = {};
      if (sink.kind == AnswerSink::Kind::kPost && answers::url_parts(sink).host.find("--") != std::string::npos)
        sink.target = answers::with_names(sink.target, task.name, fleet.cluster.nodes[task.sources.front().node].name);
      if (std::ranges::count(sinks, sink) == 0) sinks.push_back(std::move(sink));
    }
  return sinks;
}

// Reads a file of readings up to its first window. A file that cannot be opened is left to probe_source().
void check_readings(const fleet::FleetTask& task, const LoadedModel& loaded, Report& report, const Control& control) {
  const series::ReadingSource& source = task.frames.readings;
  if (task.frames.kind != fleet::FrameOrigin::Kind::kReadings || source.kind != series::ReadingSource::Kind::kFile) return;
  const auto feed = ReadingFeeds().open(source, input_template(loaded), {});
  if (!feed) return;
  (*feed)->open_plain();
  if ((*feed)->wait(deadline_in(kProbeTimeout), control.cancel)) return;
  if (const FrameCounts counts = (*feed)->counts(); counts.ended && !counts.why.empty())
    report.findings.push_back(
        {Severity::kFailed, Check::kSource, "task " + task.name, counts.why, "correct the file, or its settings under `frames`"});
}

void check_models(fleet::Fleet fleet, Report& report, const Control& control) {
  std::vector<FoundConfig> inferred(fleet.models.size());
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    fleet::FleetModel& model = fleet.models[m];
    const auto load = [&]() -> Status {
      TIDELINE_CHECK_OK(hub::resolve_in_place(model.file, control));
      const auto is_group = [&](const fleet::FleetTask& task) { return task.model == m && !task.devices.empty(); };
      // The coordinator takes the model of a group apart.
      const bool is_of_group = std::ranges::any_of(fleet.tasks, is_group);
      if (!is_of_group) {
        TIDELINE_TRY(inferred[m], fleet::infer_config({.control = control}, fleet, m));
      }
      if (model.config.empty() || is_of_group) {
        TIDELINE_CHECK_OK(Model::load(model.file));
      } else {
        TIDELINE_TRY(const LoadedModel loaded, fleet::load_model_of(fleet, m, control));
        if (watch::is_default_detector_with_rgb(loaded.model, model.config))
          report.findings.push_back({Severity::kWarning, Check::kModel, "model " + model.name,
                                     "the default detector gets RGB but was trained on BGR, so it misses some objects",
                                     fmt::format("set `channels: bgr` in {}, and restart the site", model.config)});
        for (const fleet::FleetTask& task : fleet.tasks) {
          if (task.model != m) continue;
          TIDELINE_CHECK_OK(fleet::check_task_inputs(fleet, task, loaded));
          check_readings(task, loaded, report, control);
        }
      }
      return {};
    };
    if (const Status loaded = load(); !loaded)
      report.findings.push_back({Severity::kFailed, Check::kModel, "model " + model.name, loaded.error().message,
                                 "restore the file, or correct `file`, `config` or `input` of the model"});
  }
  if (const Status known = fleet::check_sink_classes(fleet); !known)
    report.findings.push_back({Severity::kFailed, Check::kSink, "all sinks", known.error().message, "correct `classes`"});
}

struct CoordinatorReply {
  bool is_running = false;
  nlohmann::json status;  // null also if it speaks another protocol
};

CoordinatorReply ask_coordinator(const std::string& file, Report& report) {
  const auto line =
      ask_local(file + ".sock", fleet::write_control({}), limits::kControlAnswerBytesMax, deadline_in(kProbeTimeout));
  const auto status = line ? fleet::parse_answer(*line) : line;
  if (status) return {true, nlohmann::json::parse(*status, nullptr, false)};
  if (status.error().reason != ErrorReason::kOtherVersion) return {};
  report.findings.push_back(
      {Severity::kUnreachable, Check::kVersion, "coordinator", cause_of(status.error()), status.error().fix});
  return {true, nullptr};
}

std::string text_at(const nlohmann::json& object, const char* key) {
  return object.contains(key) && object[key].is_string() ? object[key].get<std::string>() : "";
}

void check_monthly_use(const nlohmann::json& month, Report& report) {
  const std::string link = text_at(month, "link");
  if (const std::string error = text_at(month, "error"); !error.empty())
    report.findings.push_back(
        {Severity::kWarning, Check::kLink, link, "its monthly budget: " + error, "see docs/guides/fleets.md"});
  if (text_at(month, "state") == "spent")
    report.findings.push_back({Severity::kWarning, Check::kLink, link, "its monthly budget is spent, so frames stay local",
                               "wait for the next month, or raise `monthly` in the cluster file and reload"});
}

void check_running(const nlohmann::json& status, Report& report) {
  check_monthly_use(status.value("monthly", nlohmann::json()), report);
  for (const nlohmann::json& task : status.value("tasks", nlohmann::json::array())) {
    const std::string state = text_at(task, "state"), subject = "task " + text_at(task, "name");
    const std::string why = text_at(task, "why");
    const nlohmann::json frames = task.value("frames", nlohmann::json());
    const auto count = [&](const char* key) { return task.value(key, std::uint64_t{0}); };
    const std::uint64_t missed = count("late") + count("dropped");
    if (state == "away")
      report.findings.push_back(
          {Severity::kUnreachable, Check::kSource, subject, why, "check the source, and its address and login"});
    else if (state != "running" && state != "ended")
      report.findings.push_back(
          {Severity::kFailed, Check::kTask, subject, fmt::format("{}: {}", state, why), "see docs/guides/fleets.md#task-states"});
    else if (100 * missed > count("requests"))  // the dashboard's threshold
      report.findings.push_back({Severity::kWarning, Check::kTask, subject,
                                 fmt::format("{} of {} requests so far were late or dropped", missed, count("requests")),
                                 "if the dashboard still shows that, reduce the load on its machines or lower its rate"});
    else if (frames.is_object() && frames.value("read", std::uint64_t{1}) == 0)
      report.findings.push_back({Severity::kWarning, Check::kSource, subject, "no frame or window has arrived yet",
                                 "wait, or look at `tideline fleet status`"});
  }
  for (const nlohmann::json& sink : status.value("sinks", nlohmann::json::array())) {
    const std::string subject = "sink " + text_at(sink, "name"), error = text_at(sink, "error");
    if (std::ranges::count(report.findings, subject, &Finding::subject) > 0) continue;
    const std::uint64_t lost = sink.value("lost", std::uint64_t{0}), queued = sink.value("queued", std::uint64_t{0});
    if (!error.empty())
      report.findings.push_back({text_at(sink, "kind") == "mqtt" && lost == 0 ? Severity::kUnreachable : Severity::kFailed,
                                 Check::kSink, subject, error,
                                 fmt::format("check the destination; {} events wait, and {} are lost", queued, lost)});
    else if (lost > 0)
      report.findings.push_back({Severity::kWarning, Check::kSink, subject,
                                 fmt::format("{} events are lost: {}", lost, text_at(sink, "last_error")),
                                 "check the destination, and its entry under `events`"});
  }
  for (const std::string& file : status.value("edited_files", std::vector<std::string>()))
    report.findings.push_back(
        {Severity::kWarning, Check::kSettings, file, "its edits are not in effect", "run `tideline fleet reload`"});
}

void check_unused_nodes(const std::string& file, const fleet::Fleet& fleet, Report& report) {
  std::set<std::size_t> used;
  for (const Link& link : fleet.cluster.links) used.insert(static_cast<std::size_t>(link.to));
  for (const fleet::FleetTask& task : fleet.tasks) {
    for (const fleet::FleetSource& source : task.sources) used.insert(source.node);
    used.insert(task.devices.begin(), task.devices.end());
  }
  for (std::size_t node = 0; node < fleet.cluster.nodes.size(); ++node)
    if (!fleet.tasks.empty() && !used.contains(node))
      report.findings.push_back({Severity::kWarning, Check::kLink, fleet.cluster.nodes[node].name,
                                 "no link leads to it, so no task can use it", "add one under `links` in the cluster file"});
  const auto folder = site::folder_of(file);
  if (!folder) return;
  if (const auto settings = site::read_settings(*folder); settings && settings->dashboard.contains("open-to"))
    report.findings.push_back({Severity::kNote, Check::kCertificate, std::string(kThisMachine),
                               fmt::format("the site is open to {}, unencrypted and without a generated key",
                                           printable(settings->dashboard.at("open-to"), 400)),
                               "none if that is meant; otherwise `tideline watch --site SITE --unset open-to`"});
  for (const site::Invitation& invited : site::pending_invitations(*folder))
    report.findings.push_back({Severity::kWarning, Check::kReachability, invited.name,
                               invited.address.host.empty() ? "is invited, and has not joined"
                                                            : "is invited, and not yet added from " + to_string(invited.address),
                               fmt::format("while the site runs, run the command of `fleet invite` there, and allow its port {}",
                                           invited.address.port)});
}

// Names the command that repairs a changed address of this machine or of a member.
void check_addresses(const std::string& file, const Cluster& cluster, Report& report) {
  const auto folder = site::folder_of(file);
  if (!folder || !site::has(*folder, site::kAuthorityFolder)) return;
  const auto settings = site::read_settings(*folder);
  if (!settings || settings->own_node.empty()) return;
  const std::string invite = "tideline fleet invite " + shell_word(*folder);
  std::string any_member;
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    const Node& node = cluster.nodes[i];
    if (node.name == settings->own_node) continue;
    any_member = " " + node.name;
    // After a change by DHCP, another node may have the address.
    const std::optional<Error>& error = report.survey.nodes.at(i).direct_error;
    const bool is_taken = error && error->reason == ErrorReason::kWrongCertificate;
    for (Finding& finding : report.findings)
      if (finding.subject == node.name && finding.check != Check::kVersion &&
          (finding.severity == Severity::kUnreachable || (is_taken && is_error(finding.severity))))
        finding.fix += fmt::format(". If its address has changed, run `{} {} --address NEW_ADDRESS`", invite, node.name);
  }
  const auto issuer = site::issuer_address(*folder);
  if (!issuer || !*issuer || authority::check_issuer_host(**issuer)) return;
  report.findings.push_back(
      {Severity::kFailed, Check::kCertificate, std::string(kThisMachine),
       fmt::format("cannot listen at {}, so nodes cannot join, renew their certificates or fetch revocations",
                   to_string(**issuer)),
       fmt::format("run `{}{} --listen NEW_ADDRESS:{}` with this machine's address (`hostname -I` shows it)", invite, any_member,
                   (*issuer)->port)});
}

// A node that leaves the cluster file keeps its certificate. A stored ledger may also hold those of deleted invitations.
void check_unused_certificates(const std::string& file, const Cluster& cluster, Report& report) {
  const auto folder = site::folder_of(file);
  if (!folder || !site::has(*folder, site::kAuthorityFolder)) return;
  const std::string root = site::path_in(*folder, site::kAuthorityFolder);
  const auto names = site::names_without_invitation(*folder, cluster);
  if (!names) {
    report.findings.push_back({Severity::kNote, Check::kCertificate, root,
                               "its certificates were not checked: " + names.error().message, "run as the site's user"});
    return;
  }
  for (const std::string& name : *names)
    report.findings.push_back(
        {Severity::kWarning, Check::kCertificate, name, "has a valid certificate, but is neither a node of this site nor invited",
         fmt::format("unless you still need it, run `tideline trust revoke {} {}`", shell_word(root), name)});
}

}  // namespace

Result<SiteSummary> examine_site(const std::string& file, const fleet::Fleet& fleet, Report& report, const Control& control) {
  const CoordinatorReply coordinator = ask_coordinator(file, report);
  const std::vector<AnswerSink> sinks = distinct_sinks(fleet);
  std::vector<Probe> probes;
  if (!coordinator.is_running) add_source_probes(fleet, control.cancel, probes, report);
  for (const AnswerSink& sink : sinks) {
    // A running site stays connected to its brokers, and knows their state. A broker may refuse any other client.
    if (coordinator.is_running && sink.kind == AnswerSink::Kind::kMqtt) continue;
    const bool is_remote = sink.kind == AnswerSink::Kind::kMqtt || sink.kind == AnswerSink::Kind::kPost;
    if (sink.kind != AnswerSink::Kind::kCommand)
      probes.push_back({{is_remote ? Severity::kUnreachable : Severity::kFailed, Check::kSink, "sink " + answers::sink_name(sink),
                         "", "check the destination, and its entry under `events`"},
                        [&] { return probe_sink(sink, control.cancel); }});
    else if (!coordinator.is_running)
      report.findings.push_back(unchecked_command(Check::kSink, "a sink"));
  }
  ThreadPool pool(kProbesAtOnce);
  for (Probe& probe : probes) {
    const auto run = [&probe] {
      if (const Status result = probe.run(); !result) probe.finding.message = result.error().message;
    };
    if (!pool.post(run)) run();
  }
  check_models(fleet, report, control);
  control.report({"Checking sources and sinks", 0, 1, ""});
  pool.finish();
  TIDELINE_CHECK_OK(control.check());
  for (Probe& probe : probes)
    if (!probe.finding.message.empty()) report.findings.push_back(std::move(probe.finding));
  if (coordinator.status.is_object()) check_running(coordinator.status, report);
  check_addresses(file, fleet.cluster, report);
  check_unused_nodes(file, fleet, report);
  for (Finding& limit : check_limits(fleet, nullptr, open_file_limit())) report.findings.push_back(std::move(limit));
  check_unused_certificates(file, fleet.cluster, report);
  std::ranges::stable_sort(report.findings, std::greater(), &Finding::severity);
  return SiteSummary{
      .models = fleet.models.size(), .sources = fleet.tasks.size(), .sinks = sinks.size(), .is_running = coordinator.is_running};
}

}  // namespace tideline::doctor
