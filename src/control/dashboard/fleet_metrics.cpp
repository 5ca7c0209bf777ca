#include "control/dashboard/fleet_metrics.h"

#include <algorithm>

#include "control/coordinator/site_edit.h"
#include "net/metrics/names.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::page {
namespace {

using metrics::CounterName;
using metrics::GaugeName;

template <typename Value>
Value value_or_zero(const std::map<std::string, Value>& values, const std::string& key) {
  const auto found = values.find(key);
  return found == values.end() ? Value{} : found->second;
}

template <typename Number>
Number increase(Number now, Number at_start) {
  return now - std::min(now, at_start);
}

void add_reading_metrics(const std::string& task, const series::ReadingCounts& counts, metrics::Exposition& out) {
  const metrics::Labels labels{{"task", task}};
  out.add(CounterName{"tideline_readings_received_total", "Sensor readings that a task has received."}, labels, counts.read);
  for (std::size_t i = 0; i < series::kOutcomeNames.size(); ++i)
    out.add(CounterName{"tideline_readings_total", "Sensor readings, by what became of them."},
            {{"task", task}, {"outcome", std::string(series::kOutcomeNames[i])}}, counts.outcomes[i]);
  out.add(GaugeName{"tideline_readings_waiting", "Readings in windows that are not full yet."}, labels,
          static_cast<double>(counts.waiting));
  out.add(CounterName{"tideline_readings_repeated_total", "Readings that were completed with earlier values."}, labels,
          counts.repeated);
  out.add(CounterName{"tideline_reading_gaps_total", "Gaps that restarted a sensor's window."}, labels, counts.gaps);
  out.add(GaugeName{"tideline_sensors", "Sensors for which a task keeps a window."}, labels, static_cast<double>(counts.sensors));
}

void add_task_metrics(const fleet::TaskView& task, const fleet::StoredFleet& stored, metrics::Exposition& out) {
  using enum fleet::TaskState;
  const std::string& name = task.task.name;
  for (const fleet::TaskState state : {kRunning, kFailing, kAway, kEnded, kRefused, kDown})
    out.add(GaugeName{"tideline_task_state", "1 for the current state of a task, 0 for the others."},
            {{"task", name}, {"state", std::string(to_string(state))}}, state == task.state ? 1 : 0);
  if (!task.model_hash.empty()) out.add(metrics::kModelInfo, {{"task", name}, {"model_hash", task.model_hash}}, 1);
  out.add(GaugeName{"tideline_task_wanted_rate_hz", "The rate that a task asks for."}, {{"task", name}}, task.task.rate_hz);
  out.add(GaugeName{"tideline_task_guaranteed_rate_hz", "The rate that the plan guarantees; 0 if the task does not run."},
          {{"task", name}}, task.guaranteed_hz());
  out.add(GaugeName{"tideline_task_achieved_rate_hz", "Results within the deadline, a second, in the last 10 s."},
          {{"task", name}}, task.achieved_hz);
  if (task.frames && task.frames->readings) add_reading_metrics(name, *task.frames->readings, out);
  for (const GateCount& gate : task.gates) {
    if (!gate.shared_hits) continue;
    constexpr CounterName kHits{"tideline_shared_cache_hits_total", "Hits in a shared cache, by whose result they repeat."};
    out.add(kHits, {{"task", name}, {"origin", "own"}}, gate.answered - *gate.shared_hits);
    out.add(kHits, {{"task", name}, {"origin", "shared"}}, *gate.shared_hits);
  }
  // A gauge, since a crash takes the last results back into the queue.
  for (const auto& [entry, count] : fleet::account_of(task, stored).entries())
    out.add(GaugeName{"tideline_task_inputs", "Frames or windows of a task's account, across restarts."},
            {{"task", name}, {"entry", std::string(entry)}}, static_cast<double>(count));
  out.add(CounterName{"tideline_task_outage_seconds_total", "Time in which a task could give no results."}, {{"task", name}},
          task.outage.count() / 1e3);
  if (!task.totals) return;
  const fleet::TaskTotals& totals = *task.totals;
  out.add(metrics::kRequests, {{"task", name}, {"outcome", metrics::kOutcomeOk}}, totals.latency.count());
  out.add(metrics::kRequests, {{"task", name}, {"outcome", metrics::kOutcomeDropped}}, totals.dropped);
  out.add(metrics::kRequests, {{"task", name}, {"outcome", metrics::kOutcomeFailed}}, totals.failed);
  out.add(metrics::kDeadlinesMissed, {{"task", name}}, totals.late);
  out.add(metrics::kRequestDuration, {{"task", name}}, totals.latency);
  metrics::add_route_results(out, {{"task", name}}, totals.routes);
  // Losses are saved at once, so this one can continue across restarts.
  out.add(CounterName{"tideline_results_lost_total", "Results that a node computed and that were never published."},
          {{"task", name}}, value_or_zero(stored.lost, name));
}

void add_cluster_metrics(const Cluster& cluster, const fleet::FleetView& view, metrics::Exposition& out) {
  const auto used = [&](const std::string& name) {
    return increase(value_or_zero(view.stored->used, name), value_or_zero(view.at_start->used, name));
  };
  for (std::size_t link = 0; link < cluster.links.size(); ++link) {
    const std::string name = fleet::link_name(cluster, link);
    out.add(metrics::kLinkBytes, {{"link", name}}, used(name));
  }
  for (const Node& node : cluster.nodes) {
    if (fleet::is_removed_node(node)) continue;
    const bool is_silent = std::ranges::find(view.silent, node.name, &fleet::SilentNode::name) != view.silent.end();
    out.add(GaugeName{"tideline_fleet_node_unreachable", "1 while a node that the fleet uses does not respond."},
            {{"node", node.name}}, is_silent ? 1 : 0);
    out.add(CounterName{"tideline_fleet_node_busy_seconds_total", "Compute time of the fleet's tasks on a node."},
            {{"node", node.name}}, used(node.name) / 1e3);
  }
  for (std::size_t n = 0; n < view.node_status.size(); ++n)
    if (view.node_status[n])
      out.add(GaugeName{"tideline_fleet_node_requests_in_flight", "Running and queued requests of all callers of a node."},
              {{"node", view.resources[n].name}}, view.node_status[n]->requests_running);
}

void add_monthly_metrics(const fleet::MonthlyUse& use, metrics::Exposition& out) {
  const auto add = [&](const GaugeName& name, auto value) { out.add(name, {{"link", use.link}}, static_cast<double>(value)); };
  if (use.budget_bytes > 0) add({"tideline_link_monthly_budget_bytes", "The monthly data budget of a link."}, use.budget_bytes);
  add({"tideline_link_monthly_used_bytes", "IP bytes both ways in this billing month, across restarts."}, use.used_bytes);
  add({"tideline_link_monthly_forecast_bytes", "The expected use at the end of this billing month."}, use.forecast_bytes);
  add({"tideline_link_monthly_held", "1 while frames stay off a link to keep its budget."}, use.is_held ? 1 : 0);
  add({"tideline_link_monthly_failing", "1 while a link's bytes cannot be counted or stored."}, use.error.empty() ? 0 : 1);
}

}  // namespace

void add_fleet_metrics(const fleet::FleetView& view, metrics::Exposition& out) {
  out.add(metrics::kPlanSwitches, {}, view.switch_count);
  out.add(CounterName{"tideline_internal_errors_total", "Exceptions that the process has survived."}, {}, view.internal_errors);
  out.add(GaugeName{"tideline_state_file_failing", "1 while the state file cannot be written."}, {},
          view.state_error.empty() ? 0 : 1);
  for (const fleet::CertificateView& each : view.certificates)
    if (!each.node.empty())
      out.add(GaugeName{"tideline_fleet_node_certificate_expiry_timestamp_seconds", "When a node's certificate expires."},
              {{"node", each.node}}, static_cast<double>(each.expiry.time_since_epoch().count()));
  if (view.monthly) add_monthly_metrics(*view.monthly, out);
  if (!view.stored || !view.at_start) return;
  for (const fleet::TaskView& task : view.tasks) add_task_metrics(task, *view.stored, out);
  if (view.site) add_cluster_metrics(view.site->cluster, view, out);
  for (const answers::SinkStatus& sink : view.sinks) {
    const fleet::SinkCounters at_start = value_or_zero(view.at_start->sinks, sink.id);
    metrics::add_sink(out, {.name = sink.name,
                            .delivered = increase(sink.delivered, at_start.delivered),
                            .lost = increase(sink.lost, at_start.lost),
                            .queued = sink.queued,
                            .is_failing = !sink.error.empty()});
  }
}

std::string fleet_metrics(const fleet::FleetView& view) {
  metrics::Exposition out;
  add_fleet_metrics(view, out);
  if (view.standing) trust::add_metrics(*view.standing, out);
  return out.text();
}

}  // namespace tideline::page
