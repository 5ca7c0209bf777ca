#include "control/coordinator/site_edit.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/tasks/fleet_events.h"
#include "core/base/limits.h"
#include "planning/fleet/site_schedule.h"
#include "runtime/sinks/destination.h"

namespace tideline::fleet {
namespace {

constexpr std::array kChangeKinds{"tasks", "models", "sinks", "nodes", "links", "settings"};
constexpr std::array kChangeFates{"added", "changed", "removed", "kept"};
constexpr std::size_t kChangesNamed = 8;

std::string placeholder_name(const std::string& node) { return "(" + node + ")"; }

std::map<std::string, Node> nodes_by_name(const Cluster& cluster) {
  std::map<std::string, Node> nodes;
  for (const Node& node : cluster.nodes)
    if (!is_removed_node(node)) nodes[node.name] = node;
  return nodes;
}

std::map<std::string, Link> links_by_name(const Cluster& cluster) {
  std::map<std::string, Link> links;
  for (std::size_t l = 0; l < cluster.links.size(); ++l) links[link_name(cluster, l)] = cluster.links[l];
  return links;
}

// Entries that differ only in their filter have one name.
std::map<std::string, std::vector<answers::AnswerSink>> sinks_by_name(const Fleet& fleet) {
  std::map<std::string, std::vector<answers::AnswerSink>> sinks;
  for (const answers::AnswerSink& sink : sinks_of(fleet)) sinks[answers::sink_name(sink)].push_back(sink);
  return sinks;
}

std::string first_names(const std::vector<std::string>& names) {
  const std::size_t shown = std::min(names.size(), kChangesNamed);
  return fmt::format("{}{}", fmt::join(std::span(names).first(shown), ", "),
                     shown < names.size() ? fmt::format(" and {} more", names.size() - shown) : "");
}

}  // namespace

bool is_removed_node(const Node& node) { return node.name.starts_with('('); }

Fleet with_node_indices_of(const Cluster& running, Fleet edited) {
  std::vector<Node> nodes;
  std::map<std::string, std::size_t> known;  // by placeholder name
  for (const Node& node : running.nodes) {
    Node& placeholder = nodes.emplace_back();
    placeholder.name = is_removed_node(node) ? node.name : placeholder_name(node.name);
    known[placeholder.name] = nodes.size() - 1;
  }
  std::vector<std::size_t> index;  // by index in the file
  for (Node& node : edited.cluster.nodes) {
    const auto found = known.find(placeholder_name(node.name));
    index.push_back(found == known.end() ? nodes.size() : found->second);
    if (found == known.end()) nodes.emplace_back();
    nodes[index.back()] = std::move(node);
  }
  Cluster& cluster = edited.cluster;
  cluster.nodes = std::move(nodes);
  const auto renumber = [&](NodeId& id) { id = static_cast<NodeId>(index[static_cast<std::size_t>(id)]); };
  renumber(cluster.source);
  for (Link& link : cluster.links) {
    renumber(link.from);
    renumber(link.to);
  }
  std::ranges::sort(cluster.links, {}, [](const Link& link) { return std::pair(link.from, link.to); });
  for (FleetTask& task : edited.tasks) {
    for (FleetSource& source : task.sources) source.node = index[source.node];
    std::ranges::sort(task.sources, {}, &FleetSource::node);
    for (std::size_t& device : task.devices) device = index[device];
    if (task.node) task.node = index[*task.node];
  }
  return edited;
}

std::size_t model_index(const Fleet& fleet, const std::string& name) {
  return static_cast<std::size_t>(std::ranges::find(fleet.models, name, &FleetModel::name) - fleet.models.begin());
}

std::shared_ptr<const Fleet> without_tasks(Fleet fleet) {
  fleet.tasks = std::vector<FleetTask>();
  return std::make_shared<const Fleet>(std::move(fleet));
}

std::vector<ListedTask> list_tasks(const Fleet& fleet, const std::string& file_sha256, const StoredFleet& stored) {
  std::map<std::string, const StoredTask*> known;
  for (const StoredTask& task : stored.tasks) known[task.name] = &task;
  const bool is_same_file = stored.file_sha256 == file_sha256;
  std::vector<ListedTask> listed;
  Fleet all = *without_tasks(fleet);
  for (const FleetTask& task : fleet.tasks) {
    const auto found = known.find(task.name);
    const StoredTask* before = found == known.end() ? nullptr : found->second;
    if (before != nullptr && !before->spec.empty()) {
      if (is_same_file) continue;
      before = nullptr;
    }
    listed.push_back({.task = task, .stored = before, .is_removed = is_same_file && before != nullptr && before->removed});
    all.tasks.push_back(task);
  }
  // They share the entry of their first task, which cannot be parsed again once that is listed.
  std::map<std::string, FleetTask> second_tasks;
  for (const StoredTask& task : stored.tasks) {
    if (task.spec.empty()) continue;
    if (!is_same_file && std::ranges::find(fleet.tasks, task.name, &FleetTask::name) != fleet.tasks.end()) continue;
    ListedTask& entry = listed.emplace_back();
    entry.task.name = task.name;
    entry.spec = task.spec;
    entry.stored = &task;
    entry.is_removed = is_same_file && task.removed;
    if (const auto made = second_tasks.find(task.name); made != second_tasks.end()) {
      entry.task = made->second;
      all.tasks.push_back(entry.task);
    } else if (const auto parsed = parse_tasks(task.spec, "the submitted task", all)) {
      entry.task = parsed->back().name == task.name ? parsed->back() : parsed->front();
      if (entry.task.then) second_tasks[parsed->back().name] = parsed->back();
      all.tasks.push_back(entry.task);
    } else {
      entry.unfit =
          fmt::format("{}; restore that in the fleet file to run the task again, or remove the task", parsed.error().message);
    }
  }
  return listed;
}

Status check_task_count(const std::vector<ListedTask>& tasks) {
  if (tasks.size() <= limits::kCoordinatedTasksMax) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("one coordinator supervises at most {} tasks, found {}: split the site between several coordinators",
                           limits::kCoordinatedTasksMax, tasks.size())};
}

bool needs_new_connections(const Cluster& before, const Cluster& after, const std::vector<std::size_t>& nodes) {
  if (before.result_to != after.result_to) return true;
  for (const std::size_t node : nodes) {
    const Node &was = before.nodes[node], &is = after.nodes[node];
    // A new plan moves the task away from a removed node.
    if (!is_removed_node(is) && (was.host != is.host || was.port != is.port || was.tier != is.tier || was.device != is.device))
      return true;
  }
  const auto is_used = [&](NodeId id) { return std::ranges::find(nodes, static_cast<std::size_t>(id)) != nodes.end(); };
  return std::ranges::any_of(before.links, [&](const Link& was) {
    return is_used(was.from) && is_used(was.to) && std::ranges::any_of(after.links, [&](const Link& is) {
             return is.from == was.from && is.to == was.to && (is.host != was.host || is.port != was.port);
           });
  });
}

template <class T>
void SiteChanges::compare(Kind kind, const std::map<std::string, T>& before, const std::map<std::string, T>& after) {
  for (const auto& [name, value] : after) {
    const auto was = before.find(name);
    add(kind, was == before.end() ? Fate::kAdded : was->second == value ? Fate::kKept : Fate::kChanged, name);
  }
  for (const auto& [name, value] : before)
    if (!after.contains(name)) add(kind, Fate::kRemoved, name);
}

void SiteChanges::add_site(const Fleet& before, const Fleet& after) {
  compare(Kind::kSinks, sinks_by_name(before), sinks_by_name(after));
  compare(Kind::kNodes, nodes_by_name(before.cluster), nodes_by_name(after.cluster));
  compare(Kind::kLinks, links_by_name(before.cluster), links_by_name(after.cluster));
  if (before.policy != after.policy) add(Kind::kSettings, Fate::kChanged, "policy");
  if (before.history != after.history) add(Kind::kSettings, Fate::kChanged, "history");
  if (before.profile_margin != after.profile_margin) add(Kind::kSettings, Fate::kChanged, "profile_margin");
  if (before.power_budget_w != after.power_budget_w) add(Kind::kSettings, Fate::kChanged, "power_budget");
  if (before.periodic != after.periodic) add(Kind::kSettings, Fate::kChanged, "arrivals");
  if (before.cluster.result_to != after.cluster.result_to) add(Kind::kSettings, Fate::kChanged, "result_to");
}

nlohmann::json SiteChanges::json() const {
  nlohmann::json all{{"restarted", restarted_}};
  for (const char* fate : kChangeFates)
    for (const char* kind : kChangeKinds) all[fate][kind] = nlohmann::json::array();
  for (const auto& [what, names] : names_)
    all[kChangeFates[static_cast<std::size_t>(what.first)]][kChangeKinds[static_cast<std::size_t>(what.second)]] = names;
  return all;
}

std::vector<std::string> change_lines(const nlohmann::json& changes) {
  std::vector<std::string> lines;
  const auto add = [&](const std::string& what, const nlohmann::json& names) {
    if (!names.empty()) lines.push_back(fmt::format("{}: {}", what, first_names(names.get<std::vector<std::string>>())));
  };
  for (const char* fate : std::span(kChangeFates).first(kChangeFates.size() - 1))
    for (const char* kind : kChangeKinds) add(fmt::format("{} {}", fate, kind), changes.at(fate).at(kind));
  add("restarted tasks", changes.at("restarted"));
  if (lines.empty()) lines.emplace_back("nothing has changed");
  add("kept tasks", changes.at("kept").at("tasks"));
  return lines;
}

}  // namespace tideline::fleet
