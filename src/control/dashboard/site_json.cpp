#include "control/dashboard/site_json.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <map>
#include <set>
#include <vector>

#include "control/coordinator/site_edit.h"
#include "control/dashboard/limits.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::page {
namespace {

using Json = nlohmann::json;

// Three digits are enough for people, and what differs in the fourth has not changed.
Json rounded(double value) {
  if (!std::isfinite(value) || value == 0) return 0;
  const double step = std::pow(10, std::floor(std::log10(std::abs(value))) - 2);
  // Divided by what is whole, where possible: 0.3 and not 0.30000000000000004.
  return step < 1 ? std::round(value / step) / std::round(1 / step) : std::round(value / step) * step;
}

void set_text(Json& json, const char* key, const std::string& text) {
  if (!text.empty()) json[key] = text;
}

class SiteWriter {
 public:
  SiteWriter(const ShownSite& site, const fleet::FleetView& view, const Past& past, std::int64_t now_ms)
      : site_(site), cluster_(site.cluster), view_(view), past_(past), now_ms_(now_ms) {
    for (std::size_t link = 0; link < cluster_.links.size(); ++link)
      links_[{cluster_.nodes[static_cast<std::size_t>(cluster_.links[link].from)].name,
              cluster_.nodes[static_cast<std::size_t>(cluster_.links[link].to)].name}] = fleet::link_name(cluster_, link);
  }

  Json write(const std::deque<PageEvent>& events) {
    Json json{{"version", 1},     {"site", site_.name}, {"time_ms", now_ms_},      {"part_s", kPart.count()},
              {"nodes", nodes()}, {"links", links()},   {"tasks", Json::object()}, {"events", Json::object()}};
    if (site_.time_scale != 1) json["time_scale"] = site_.time_scale;
    set_text(json, "state_error", view_.state_error);
    for (const fleet::TaskView& task : view_.tasks) json["tasks"][task.task.name] = task_json(task);
    if (view_.site && !view_.site->paused.empty()) json["paused"] = view_.site->paused;
    if (view_.internal_errors > 0) json["internal_errors"] = view_.internal_errors;
    for (const answers::SinkStatus& sink : view_.sinks) {
      Json& entry = json["sinks"][sink.name] = {{"delivered", sink.delivered}, {"queued", sink.queued}, {"lost", sink.lost}};
      set_text(entry, "error", sink.error);
      set_text(entry, "last_error", sink.last_error);
    }
    if (const auto& month = view_.monthly) {
      json["monthly"] = {{"link", month->link},
                         {"state", month->state()},
                         {"budget_bytes", month->budget_bytes},
                         {"used_bytes", rounded(static_cast<double>(month->used_bytes))},
                         {"forecast_bytes", rounded(static_cast<double>(month->forecast_bytes))},
                         {"ends_ms", month->ends_ms}};
      set_text(json["monthly"], "error", month->error);
    }
    for (const fleet::CertificateView& each : view_.certificates)
      (each.node.empty() ? json : json["nodes"][each.node])["certificate"] = {
          {"expiry_ms", 1000 * each.expiry.time_since_epoch().count()}, {"expires_soon", each.expires_soon}};
    for (const PageEvent& event : events)
      json["events"][std::to_string(event.number)] = {{"time_ms", event.time_ms}, {"text", event.text}};
    return json;
  }

 private:
  Json nodes() const {
    Json nodes = Json::object();
    for (const Node& node : cluster_.nodes)
      if (!fleet::is_removed_node(node))
        nodes[node.name] = {{"tier", to_string(node.tier)}, {"used", rounded(1e-3 * past_.use_of(node.name))}};
    for (std::size_t r = 0; r < view_.resources.size(); ++r) {
      const fleet::FleetResource& resource = view_.resources[r];
      if (resource.is_link) continue;
      Json& node = nodes[resource.name];
      node["cores"] = rounded(resource.capacity);
      node["reserved"] = rounded(resource.reserved);
      if (r < view_.node_status.size() && view_.node_status[r]) node["segments"] = view_.node_status[r]->segments_loaded;
    }
    for (const fleet::FleetView::Upload& upload : view_.uploads)
      if (upload.bytes_per_s > 0 && nodes.contains(upload.node))
        nodes[upload.node]["upload_left_ms"] = rounded(1e3 * static_cast<double>(upload.left) / upload.bytes_per_s);
    const SteadyTime now = view_.clock->now();
    for (const fleet::SilentNode& silent : view_.silent) {
      // To the second: two clocks are never read at once.
      const std::int64_t since_ms = now_ms_ - std::chrono::duration_cast<std::chrono::milliseconds>(now - silent.since).count();
      nodes[silent.name]["silent"] = {{"since_ms", (since_ms + 500) / 1000 * 1000}, {"tasks", silent.tasks}};
      if (silent.refusal) nodes[silent.name]["silent"]["why"] = silent.refusal->message;
    }
    return nodes;
  }

  // The coordinator's uploads take a node's only link. Of several, it is not known which.
  double upload_rate(const Link& link) const {
    const auto upload =
        std::ranges::find(view_.uploads, cluster_.nodes[static_cast<std::size_t>(link.to)].name, &fleet::FleetView::Upload::node);
    if (upload == view_.uploads.end() || std::ranges::count(cluster_.links, link.to, &Link::to) > 1) return 0;
    return cluster_.nodes[static_cast<std::size_t>(link.from)].tier == Tier::kDevice ? 0 : upload->bytes_per_s;
  }

  Json links() const {
    Json links = Json::object();
    for (std::size_t l = 0; l < cluster_.links.size(); ++l) {
      const Link& link = cluster_.links[l];
      const std::string name = fleet::link_name(cluster_, l);
      links[name] = {{"from", cluster_.nodes[static_cast<std::size_t>(link.from)].name},
                     {"to", cluster_.nodes[static_cast<std::size_t>(link.to)].name},
                     {"mbit_s", rounded(8e-6 * link.bytes_per_s)},
                     {"rtt_ms", rounded(link.rtt.count())},
                     {"used", rounded(8e-6 * (past_.use_of(name) + upload_rate(link)))}};
    }
    for (const fleet::FleetResource& resource : view_.resources)
      if (resource.is_link) links[resource.name]["reserved"] = rounded(resource.reserved);
    return links;
  }

  // The links that the data of a task take.
  std::set<std::string> links_of(const std::vector<std::string>& sources, const fleet::TaskView& task) const {
    std::set<std::string> names;
    const auto add = [&](const std::string& from, const std::string& to) {
      if (const auto found = links_.find({from, to}); found != links_.end()) names.insert(found->second);
    };
    for (const fleet::RouteView& route : task.routes) {
      add(route.source, route.gateway);
      add(route.gateway, route.server);
    }
    if (!task.tiles.empty())
      for (const std::string& node : task.nodes) add(sources.front(), node);
    return names;
  }

  Json task_json(const fleet::TaskView& task) const {
    std::vector<std::string> sources;
    for (const fleet::FleetSource& source : task.task.sources) sources.push_back(cluster_.nodes[source.node].name);
    Json json{{"model", task.model},
              {"state", to_string(task.state)},
              {"sources", sources},
              {"rate_hz", rounded(task.task.rate_hz)},
              {"guaranteed_rate_hz", rounded(task.guaranteed_hz())},
              {"achieved_rate_hz", rounded(task.achieved_hz)},
              {"deadline_ms", rounded(task.task.deadline.count())},
              {"recent", {task.recent.requests, task.recent.late, task.recent.dropped, task.recent.failed}},
              {"past", Json::object()}};
    set_text(json, "why", task.why);
    if (!task.notes.empty()) json["notes"] = task.notes;
    if (view_.stored)
      if (const auto lost = view_.stored->lost.find(task.task.name); lost != view_.stored->lost.end() && lost->second > 0)
        json["lost"] = lost->second;
    if (view_.stored)
      for (const auto& [entry, count] : fleet::account_of(task, *view_.stored).entries()) json["account"].push_back(count);
    if (task.outage >= std::chrono::seconds(1)) json["outage_ms"] = rounded(task.outage.count());
    if (task.is_starting) json["starting"] = true;
    if (task.frames && task.frames->readings && task.totals && task.totals->latency.count() == 0)
      json["waiting_readings"] = task.frames->readings->waiting;
    const auto origin = task.task.frames.kind;
    if ((origin == fleet::FrameOrigin::Kind::kAddress || origin == fleet::FrameOrigin::Kind::kCamera) &&
        !task.task.frames.has_readings())
      json["camera"] = true;
    for (const Zone& zone : task.task.zones) json["zones"][zone.name] = zone.points;
    if (task.task.priority != 0) json["priority"] = task.task.priority;
    if (task.runs()) {
      json["cut"] = task.cut;
      set_text(json, "tiles", task.tiles);
      set_text(json, "variant", task.variant);
      json["gateways"] = task.gateways;
      json["nodes"] = task.nodes;
      json["links"] = links_of(sources, task);
      if (task.bound) json["bound_ms"] = rounded(task.bound->count());
      if (task.predicted) json["predicted_ms"] = rounded(task.predicted->count());
    }
    for (const GateCount& gate : task.gates)
      json["gates"][gate.gate] = {gate.seen,  gate.answered,    gate.checked,
                                  gate.wrong, gate.bytes_saved, rounded(gate.time_saved.count())};
    const RecentFigures recent = past_.recent(task.task.name);
    if (recent.median_ms > 0) json["latency_ms"] = {rounded(recent.median_ms), rounded(recent.p99_ms)};
    for (const auto& [node, runs] : recent.runs)
      json["runs"][node] = {runs.count, rounded((runs.compute / runs.count).count()),
                            rounded((runs.transfer / runs.count).count())};
    for (const auto& [number, part] : past_.of(task.task.name))
      json["past"][std::to_string(number)] = {part.requests, part.missed, rounded(part.median_ms), rounded(part.p99_ms)};
    return json;
  }

  const ShownSite& site_;
  const Cluster& cluster_;
  const fleet::FleetView& view_;
  const Past& past_;
  const std::int64_t now_ms_;
  std::map<std::pair<std::string, std::string>, std::string> links_;  // by their ends
};

}  // namespace

Json site_json(const ShownSite& site, const fleet::FleetView& view, const Past& past, const std::deque<PageEvent>& events,
               std::int64_t now_ms) {
  return SiteWriter(site, view, past, now_ms).write(events);
}

}  // namespace tideline::page
