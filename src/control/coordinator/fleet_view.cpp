#include "control/coordinator/fleet_view.h"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "control/tasks/fleet_events.h"
#include "core/base/error_json.h"
#include "core/base/error_kinds.h"
#include "core/platform/wall_time.h"

namespace tideline::fleet {
namespace {

using Json = nlohmann::ordered_json;

Json number_or_null(const std::optional<Millis>& time) { return time ? Json(time->count()) : Json(nullptr); }
Json text_or_null(const std::string& text) { return text.empty() ? Json(nullptr) : Json(text); }

// As the plan counts it.
Json camera_json(const TaskCamera& camera) {
  if (camera.format.width == 0) return nullptr;
  double cores = 0;
  for (const auto& [node, taken] : camera.decoding) cores += taken;
  return {{"width", camera.format.width}, {"height", camera.format.height}, {"decode_cores", cores}};
}

Json task_json(const TaskView& task, const StoredFleet& stored) {
  const TaskCounters& counters = stored.tasks[task.stored].counters;
  const auto lost = stored.lost.find(task.task.name);
  const RequestCounts all{.requests = counters.requests,
                          .late = counters.late,
                          .dropped = counters.dropped,
                          .failed = counters.failed,
                          .lost = lost == stored.lost.end() ? 0 : lost->second};
  Json routes = Json::array();
  for (const RouteView& route : task.routes) {
    routes.push_back({{"source", route.source},
                      {"gateway", route.gateway},
                      {"server", route.server},
                      {"cut", route.cut},
                      {"rate_hz", route.rate_hz},
                      {"variant", text_or_null(route.variant)},
                      {"codec", route.codec}});
  }
  Json account;
  for (const auto& [name, count] : account_of(task, stored).entries()) account[name] = count;
  Json latency = nullptr;
  if (counters.latencies.count() > 0)
    latency = {{"median", counters.latencies.quantile(0.5)},
               {"p95", counters.latencies.quantile(0.95)},
               {"p99", counters.latencies.quantile(0.99)}};
  return {{"name", task.task.name},
          {"state", to_string(task.state)},
          {"admitted", task.runs()},
          {"why", text_or_null(task.why)},
          {"model", task.model},
          {"model_hash", task.model_hash},
          {"variant", text_or_null(task.runs() ? task.variant : "")},
          {"agreement", agreement_json(task.agreement)},
          {"priority", task.task.priority},
          {"submitted", task.submitted},
          {"cut", task.runs() ? Json(task.cut) : Json(nullptr)},
          {"tiles", text_or_null(task.runs() ? task.tiles : "")},
          {"gateways", task.runs() ? Json(task.gateways) : Json::array()},
          {"nodes", task.runs() ? Json(task.nodes) : Json::array()},
          {"routes", task.runs() ? std::move(routes) : Json::array()},
          {"rate_hz", task.task.rate_hz},
          {"lowered_rate_hz", task.rate_share < 1 ? Json(task.rate_share * task.task.rate_hz) : Json(nullptr)},
          {"guaranteed_rate_hz", task.guaranteed_hz()},
          {"achieved_rate_hz", task.achieved_hz},
          {"requests", counters.requests},
          {"late", counters.late},
          {"dropped", counters.dropped},
          {"failed", counters.failed},
          {"account", std::move(account)},
          {"outage_ms", task.outage.count()},
          {"since_result_ms", number_or_null(task.since_result)},
          {"retries", task.retries},
          {"hedges", task.hedges},
          {"lost", all.lost},
          {"on_time", task.runs() && all.on_time()},
          {"recent",
           {{"requests", task.recent.requests},
            {"late", task.recent.late},
            {"dropped", task.recent.dropped},
            {"failed", task.recent.failed},
            {"on_time", task.runs() && task.recent.on_time()}}},
          {"latency_ms", std::move(latency)},
          {"predicted_ms", task.runs() ? number_or_null(task.predicted) : Json(nullptr)},
          {"bound_ms", task.runs() ? number_or_null(task.bound) : Json(nullptr)},
          {"deadline_ms", task.task.deadline.count()},
          {"frames", frames_json(task.frames)},
          {"camera", camera_json(task.task.camera)},
          {"gates", gates_json(task.gates)},
          {"work_stealing", stealing_json(task.stealing)},
          {"notes", task.notes},
          {"last_failure", text_or_null(task.last_failure)}};
}

// As the node says it.
Json monthly_json(const std::optional<MonthlyUse>& use) {
  if (!use) return nullptr;
  const auto of_budget = [&](Bytes bytes) { return use->budget_bytes > 0 ? Json(bytes) : Json(nullptr); };
  return {{"link", use->link},
          {"state", use->state()},
          {"budget_bytes", of_budget(use->budget_bytes)},
          {"used_bytes", use->used_bytes},
          {"allowed_bytes", of_budget(use->allowed_bytes)},
          {"forecast_bytes", use->forecast_bytes},
          {"since_unix_s", use->since_ms / 1000},
          {"ends_unix_s", use->ends_ms / 1000},
          {"error", text_or_null(use->error)}};
}

Json segments_json(const std::optional<wire::NodeStatus>& status) {
  if (!status) return nullptr;
  return {{"stored", status->segments_stored},
          {"loaded", status->segments_loaded},
          {"dropped", status->segments_dropped},
          {"reloaded", status->segments_reloaded},
          {"memory_limit_bytes", status->memory_limit_bytes == 0 ? Json(nullptr) : Json(status->memory_limit_bytes)}};
}

}  // namespace

SourceAccount account_of(const TaskView& task, const StoredFleet& stored) {
  const auto found = stored.lost.find(task.task.name);
  const std::uint64_t lost_results = found == stored.lost.end() ? 0 : found->second;
  if (task.frames && task.frames->account) {
    // A node counts a window as answered when it has stored the result.
    SourceAccount account = *task.frames->account;
    const std::uint64_t unpublished = task.task.frames.is_on_node() ? std::min(account.answered, lost_results) : 0;
    account.answered -= unpublished;
    account.lost += unpublished;
    return account;
  }
  if (task.stored >= stored.tasks.size()) return {};
  const TaskCounters& counters = stored.tasks[task.stored].counters;
  return {.received = counters.requests + lost_results,
          .answered = counters.requests - std::min(counters.requests, counters.dropped + counters.failed),
          .filtered = counters.dropped,
          .lost = counters.failed + lost_results};
}

Json stealing_json(const std::optional<StealCounts>& counts) {
  if (!counts) return nullptr;
  return {{"own_tiles", counts->own}, {"stolen_tiles", counts->stolen}, {"taken_over", counts->repeated}};
}

Json power_json(const std::vector<PlannedPower>& power) {
  Json json = Json::array();
  for (const PlannedPower& each : power)
    json.push_back({{"node", each.node}, {"planned_w", each.planned_w}, {"budget_w", each.budget_w}});
  return json;
}

Json frames_json(const std::optional<FrameCounts>& frames) {
  if (!frames) return nullptr;
  Json json{{"read", frames->read},
            {"bad", frames->bad},
            {"dropped", frames->dropped},
            {"ended", frames->ended},
            {"why", text_or_null(frames->why)},
            {"away_since", frames->is_away ? Json(time_text(frames->away_since)) : Json(nullptr)}};
  if (frames->readings) json["readings"] = Json::parse(series::to_json_text(*frames->readings));
  return json;
}

std::string_view to_string(TaskState state) {
  switch (state) {
    case TaskState::kRunning: return "running";
    case TaskState::kFailing: return "failing";
    case TaskState::kAway: return "away";
    case TaskState::kEnded: return "ended";
    case TaskState::kRefused: return "refused";
    case TaskState::kDown: break;
  }
  return "down";
}

std::map<std::string, SourceAccount> FleetView::accounts() const {
  std::map<std::string, SourceAccount> all;
  for (const TaskView& task : tasks) all[task.task.name] = account_of(task, *stored);
  return all;
}

std::size_t FleetView::running() const {
  return static_cast<std::size_t>(
      std::count_if(tasks.begin(), tasks.end(), [](const TaskView& task) { return task.state == TaskState::kRunning; }));
}

std::string status_json(const FleetView& view, const std::vector<std::string>& edited) {
  static const StoredFleet kNone;
  const StoredFleet& stored = view.stored ? *view.stored : kNone;
  const auto count = [&](auto is_one) { return std::count_if(view.tasks.begin(), view.tasks.end(), is_one); };
  const auto in_state = [&](TaskState state) { return count([=](const TaskView& task) { return task.state == state; }); };
  Json tasks = Json::array();
  for (const TaskView& task : view.tasks) tasks.push_back(task_json(task, stored));
  const auto on_time = std::count_if(tasks.begin(), tasks.end(), [](const Json& task) { return task["on_time"] == true; });
  Json links = Json::array(), nodes = Json::array();
  for (std::size_t n = 0; n < view.resources.size(); ++n) {
    const FleetResource& resource = view.resources[n];
    const auto found = stored.used.find(resource.name);
    const double used = found == stored.used.end() || stored.seconds <= 0 ? 0 : found->second / stored.seconds;
    if (resource.is_link)
      links.push_back({{"name", resource.name},
                       {"capacity_mbit_s", resource.capacity},
                       {"reserved_mbit_s", resource.reserved},
                       {"used_mbit_s", 8e-6 * used}});
    else
      nodes.push_back({{"name", resource.name},
                       {"capacity_cores", resource.capacity},
                       {"reserved_cores", resource.reserved},
                       {"used_cores", 1e-3 * used},
                       {"segments", segments_json(view.node_status[n])}});
  }
  Json silent_nodes = Json::array(), silent = Json::array();
  const SteadyTime now = view.clock->now();
  for (const SilentNode& node : view.silent) {
    silent_nodes.push_back(node.name);
    silent.push_back(
        {{"node", node.name}, {"for_s", std::chrono::duration<double>(now - node.since).count()}, {"tasks", node.tasks}});
    if (!node.refusal) continue;
    silent.back()["error"] = error_json(*node.refusal);
    if (is_denial(node.refusal->code)) silent.back()["denial"] = node.refusal->message;
  }
  Json switches = Json::array();
  for (const FleetSwitch& one : view.switches) {
    Json moves = Json::array();
    for (const FleetSwitch::Move& move : one.moves) moves.push_back({{"task", move.task}, {"from", move.from}, {"to", move.to}});
    switches.push_back({{"at_ms", one.at.count()}, {"why", one.why}, {"tasks", std::move(moves)}});
  }
  Json sinks = Json::array();
  for (const answers::SinkStatus& sink : view.sinks)
    sinks.push_back({{"name", sink.name},
                     {"kind", sink.kind},
                     {"delivered", sink.delivered},
                     {"queued", sink.queued},
                     {"lost", sink.lost},
                     {"error", text_or_null(sink.error)},
                     {"last_error", text_or_null(sink.last_error)}});
  Json short_profiles = Json::array();
  for (const auto& [model, node] : view.short_profiles) short_profiles.push_back({{"model", model}, {"node", node}});
  Json certificates = Json::array();
  for (const CertificateView& each : view.certificates)
    certificates.push_back({{"node", text_or_null(each.node)},
                            {"expiry_unix_s", each.expiry.time_since_epoch().count()},
                            {"expires_soon", each.expires_soon}});
  const auto list_age = view.standing ? view.standing->revocation_list_age : std::nullopt;
  std::uint64_t lost = 0;
  for (const auto& [task, results] : stored.lost) lost += results;
  return Json{
      {"up_s", stored.seconds},
      {"policy", view.policy},
      {"model", to_string(FleetModelKind::kQueueing)},
      {"admitted", count([](const TaskView& task) { return task.runs(); })},
      {"refused", in_state(TaskState::kRefused)},
      {"down", in_state(TaskState::kDown)},
      {"failing", in_state(TaskState::kFailing)},
      {"away", in_state(TaskState::kAway)},
      {"ended", in_state(TaskState::kEnded)},
      {"paused", view.site ? view.site->paused : std::vector<std::string>()},
      {"on_time", on_time},
      {"lost", lost},
      {"recent_s", std::chrono::seconds(TaskTally::kRecent).count()},
      {"recent_on_time", count([](const TaskView& task) { return task.runs() && task.recent.on_time(); })},
      {"silent_nodes", std::move(silent_nodes)},
      {"silent", std::move(silent)},
      {"switches", std::move(switches)},
      {"short_profiles", std::move(short_profiles)},
      {"edited_files", edited},
      {"open_to", view.open_to},
      {"dashboard", view.dashboard ? Json{{"address", view.dashboard->address}, {"pinned", view.dashboard->is_pinned}} : Json()},
      {"state_error", text_or_null(view.state_error)},
      {"internal_errors", view.internal_errors},
      {"certificates", std::move(certificates)},
      {"revocation_list_age_s", list_age ? Json(list_age->count()) : Json(nullptr)},
      {"tasks", std::move(tasks)},
      {"sinks", std::move(sinks)},
      {"power", power_json(view.power)},
      {"monthly", monthly_json(view.monthly)},
      {"links", std::move(links)},
      {"nodes", std::move(nodes)}}
      .dump(-1, ' ', true, Json::error_handler_t::replace);
}

}  // namespace tideline::fleet
