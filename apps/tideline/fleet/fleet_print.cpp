#include "fleet_print.h"

#include <algorithm>
#include <map>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/fleet_view.h"
#include "core/base/energy.h"
#include "core/base/text.h"
#include "options/task_options.h"
#include "planning/plan/tiling.h"

namespace tideline::app {
namespace {

using Json = nlohmann::ordered_json;

// More are said as a number.
constexpr std::size_t kRefusedShown = 10;
constexpr std::size_t kLinesShown = 40;
// Beyond so many lines, equal tasks of different gateways share one.
constexpr std::size_t kSeparateLines = 8;
constexpr std::size_t kResourcesShown = 12;
constexpr std::size_t kCarriagesShown = 5;

std::vector<std::string> names_of(const fleet::Fleet& fleet, const std::vector<std::size_t>& nodes) {
  std::vector<std::string> names;
  for (const std::size_t node : nodes) names.push_back(fleet.cluster.nodes[node].name);
  return names;
}

double used(const fleet::FleetResource& resource) { return resource.reserved / resource.capacity; }

// In tasks. A smaller price than this is the solver's rounding.
double worth(const fleet::FleetResource& resource) {
  const double tasks = resource.price * resource.capacity;
  return tasks > 1e-3 ? tasks : 0;
}

// By the name of a link or node: the refused tasks that need more of it.
std::map<std::string, std::size_t> waiting_tasks(const fleet::FleetPlan& plan) {
  std::map<std::string, std::size_t> waiting;
  for (const fleet::FleetTaskPlan& task : plan.tasks)
    for (const fleet::FleetNeed& need : task.needs)
      if (need.unit == "cores" || need.unit == "Mbit/s") ++waiting[need.what];
  return waiting;
}

// By the tasks that need more of it, or that its price is worth; then the fullest.
std::vector<const fleet::FleetResource*> by_scarcity(const fleet::FleetPlan& plan) {
  std::vector<const fleet::FleetResource*> all;
  for (const fleet::FleetResource& resource : plan.resources) all.push_back(&resource);
  std::map<std::string, std::size_t> waiting = waiting_tasks(plan);
  std::ranges::stable_sort(all, std::greater<>(), [&](const fleet::FleetResource* r) {
    return std::pair(std::max(static_cast<double>(waiting[r->name]), worth(*r)), used(*r));
  });
  return all;
}

Json resource_json(const fleet::FleetResource& resource) {
  Json json{{"name", resource.name}, {"kind", resource.is_link ? "link" : "node"}, {"reserved_share", used(resource)}};
  json[resource.is_link ? "capacity_mbit_s" : "capacity_cores"] = resource.capacity;
  json[resource.is_link ? "reserved_mbit_s" : "reserved_cores"] = resource.reserved;
  json[resource.is_link ? "tasks_per_mbit_s" : "tasks_per_core"] = resource.price;
  return json;
}

// A resource that a task more or less would be felt at: it has a price, or nothing left.
bool is_bottleneck(const fleet::FleetResource& resource) { return worth(resource) > 0 || used(resource) > 0.95; }

// What tasks of one group that fare the same are printed as: one line.
struct Line {
  std::string key;
  std::string first;
  std::string second = {};
  std::size_t count = 0;

  std::string names() const {
    if (count <= 2) return count == 1 ? first : first + ", " + second;
    return fmt::format("{} and {} more", first, count - 1);
  }
};

// Tasks with the same `general` text share a line. It has their own text as long as that is the same too.
class TaskLines {
 public:
  void add(const fleet::FleetTask& task, const std::string& own, const std::string& general) {
    const auto [at, is_new] = known_.try_emplace({task.model, general}, lines_.size());
    if (is_new) lines_.push_back({.key = own, .first = task.name});
    Line& line = lines_[at->second];
    if (++line.count == 2) line.second = task.name;
    if (line.key != own) line.key = general;
  }
  const std::vector<Line>& lines() const { return lines_; }

 private:
  std::vector<Line> lines_;
  std::map<std::pair<std::size_t, std::string>, std::size_t> known_;
};

std::vector<Line> admitted_lines(const fleet::Fleet& fleet, const fleet::FleetPlan& plan, bool joins_gateways) {
  TaskLines lines;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::FleetTaskPlan& task = plan.tasks[j];
    if (!task.admitted) continue;
    double mbit_s = 0, cores = 0;
    for (const fleet::FleetShare& share : task.shares) {
      mbit_s += share.mbit_s;
      cores += share.cores;
    }
    const bool has_replicas = task.routes.size() > fleet.tasks[j].sources.size();
    const std::string placement =
        has_replicas ? fmt::format("{} replicas", task.routes.size()) : placement_text(task.cut, tiles_of(task));
    std::vector<std::string> nodes = names_of(fleet, task.nodes);
    const auto text = [&] {
      return fmt::format(" {:<28} {:<24} {:>10} {:>10} {:>9.3f} {:>13.3f}{}", printable(placement, 28),
                         fmt::format("{}", fmt::join(nodes, ", ")), format_millis(*task.predicted),
                         task.bound ? format_millis(*task.bound) : "-", mbit_s, cores,
                         task.first_variant().empty() ? "" : "  variant " + task.first_variant());
    };
    const std::string own = text();
    if (joins_gateways && task.routes.size() == 1 && task.blocks > 0) nodes.front() = "its gateway";
    lines.add(fleet.tasks[j], own, text());
  }
  return lines.lines();
}

void print_refusals(const fleet::Fleet& fleet, const fleet::FleetPlan& plan) {
  TaskLines lines;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    if (plan.tasks[j].admitted) continue;
    const std::string why = plan.tasks[j].why;
    std::string general = why;
    if (const auto path = fleet::site_path_of(fleet.cluster, fleet.tasks[j].sources.front().node)) {
      const std::string named = fmt::format(" of {} ", fleet.cluster.nodes[path->gateway].name);
      for (std::size_t at = general.find(named); at != std::string::npos; at = general.find(named, at + 1))
        general.replace(at, named.size(), " of its gateway ");
    }
    lines.add(fleet.tasks[j], why, general);
  }
  std::size_t shown = 0, hidden = 0;
  for (const Line& line : lines.lines()) {
    if (shown == kRefusedShown)
      hidden += line.count;
    else
      fmt::print("{}{:<24} {}\n", shown++ == 0 ? "\nrefused\n" : "", line.names(), line.key);
  }
  if (hidden > 0) fmt::print("and {} more (-o json has all tasks)\n", hidden);
}

void print_scarce(const fleet::FleetPlan& plan) {
  if (plan.resources.empty()) return;
  const fleet::FleetResource& first = *by_scarcity(plan).front();
  if (is_bottleneck(first) || waiting_tasks(plan).contains(first.name))
    fmt::print("scarce      {}, {:.0f}% reserved\n", first.name, 100 * used(first));
}

// Of tasks whose camera's video may travel: what the plan has weighed. Tasks of one group have the same.
void print_carriages(const fleet::Fleet& fleet, const fleet::FleetPlan& plan) {
  std::set<std::string> shown;
  for (std::size_t j = 0; j < plan.tasks.size() && shown.size() < kCarriagesShown; ++j) {
    if (plan.tasks[j].carriages.empty()) continue;
    std::string text;
    for (const fleet::FleetCarriage& way : plan.tasks[j].carriages)
      text +=
          fmt::format("  {:<12} {:<22} {:>10} {:>10}\n", way.what, way.what == "tensors" ? "after " + printable(way.cut, 16) : "",
                      format_bytes(static_cast<Bytes>(way.bytes)), format_millis(way.predicted));
    if (shown.insert(text).second) fmt::print("\n{}: transfer formats to the cloud\n{}", fleet.tasks[j].name, text);
  }
}

}  // namespace

std::string placement_text(const std::string& cut, const std::string& tiles) {
  if (!tiles.empty()) return fmt::format("in {}{}", tiles, tiling_named(tiles) ? "" : " tiles");
  if (cut == "the output") return "runs on gateway";
  if (cut == "the input") return "runs on server";
  if (cut == "private") return "runs privately";
  return cut.empty() ? "-" : "split after " + cut;
}

report::Table::Cell placement_cell(const std::string& cut, const std::string& tiles) {
  return {placement_text(cut, tiles), tiles.empty() ? cut : tiles};
}

std::string stealing_text(const std::string& task, std::uint64_t own, std::uint64_t stolen) {
  return fmt::format("{}: {} of {} tiles were stolen", task, stolen, own + stolen);
}

bool is_simulated(const fleet::FleetTask& task, const fleet::FleetTaskPlan& plan) { return !plan.tiled || task.stealing; }

std::string tiles_of(const fleet::FleetTaskPlan& task) { return task.tiled ? fleet::tiles_word(*task.tiled) : ""; }

void add_fleet_plan_options(CLI::App& command, FleetPlanArguments& arguments) {
  command
      .add_option("--policy", arguments.policy,
                  "Override the file's policy: a policy of tideline schedule (price, li2018, fixed:K ..), all-edge or all-cloud")
      ->type_name("POLICY");
  command.add_option("--latency-model,--model", arguments.model, "Override the file's latency model")
      ->check(CLI::IsMember({"paper", "extended", "queueing"}))
      ->type_name("paper|extended|queueing");
  command.add_option("--seed", arguments.seed, "Random seed for search policies")->capture_default_str();
  command.add_option("--time-limit", arguments.time_limit_s, "Time limit per search, in seconds")
      ->check(CLI::Range(0.001, 86400.0))
      ->capture_default_str();
  add_seconds_option(command, "--profile-time", arguments.profile_seconds, 3600,
                     "Approximate time for profiling a model on a node that has no profile");
  command.add_option("--steps", arguments.steps, "Stop each search after this many steps instead, for reproducible results");
}

fleet::FleetPlanOptions plan_options(const fleet::Fleet& fleet, const FleetPlanArguments& arguments, const CancelToken& cancel) {
  fleet::FleetPlanOptions options{.policy = arguments.policy.empty() ? fleet.policy : arguments.policy,
                                  .model = fleet.model,
                                  .seed = arguments.seed,
                                  .search_steps = arguments.steps,
                                  .cancel = cancel};
  options.time_limit =
      std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::duration<double>(arguments.time_limit_s));
  for (const auto kind : {fleet::FleetModelKind::kPaper, fleet::FleetModelKind::kExtended, fleet::FleetModelKind::kQueueing})
    if (arguments.model == to_string(kind)) options.model = kind;
  return options;
}

Json fleet_plan_json(const fleet::Fleet& fleet, const fleet::FleetPlan& plan) {
  Json json{{"policy", plan.policy},
            {"model", to_string(plan.model)},
            {"arrivals", fleet.periodic ? "periodic" : "poisson"},
            {"admitted", plan.admitted()},
            {"refused", plan.tasks.size() - plan.admitted()},
            {"upper_bound", plan.upper_bound ? Json(*plan.upper_bound) : Json(nullptr)},
            {"tasks", Json::array()},
            {"bottlenecks", Json::array()},
            {"links", Json::array()},
            {"nodes", Json::array()}};
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const fleet::FleetTaskPlan& task = plan.tasks[j];
    Json entry{{"name", fleet.tasks[j].name},
               {"admitted", task.admitted},
               {"cut", task.admitted ? Json(task.cut) : Json(nullptr)},
               {"codec", task.admitted ? Json(task.codec) : Json(nullptr)},
               {"blocks_on_edge", task.admitted ? Json(task.blocks) : Json(nullptr)},
               {"nodes", names_of(fleet, task.nodes)},
               {"predicted_ms", task.predicted ? Json(task.predicted->count()) : Json(nullptr)},
               {"bound_ms", task.bound ? Json(task.bound->count()) : Json(nullptr)},
               {"deadline_ms", fleet.tasks[j].deadline.count()},
               {"why", task.admitted ? Json(nullptr) : Json(task.why)},
               {"routes", Json::array()},
               {"shares", Json::array()},
               {"needs", Json::array()}};
    if (task.max_rate_hz) entry["max_rate_per_s"] = *task.max_rate_hz;
    if (!task.first_variant().empty()) entry["variant"] = task.first_variant();
    if (fleet.tasks[j].max_loss) entry["max_loss_folder"] = fleet.tasks[j].lossy.folder;
    if (!tiles_of(task).empty()) entry["tiles"] = tiles_of(task);
    for (const fleet::FleetCarriage& way : task.carriages)
      entry["carriages"].push_back(
          {{"as", way.what}, {"cut", way.cut}, {"bytes", way.bytes}, {"predicted_ms", way.predicted.count()}});
    for (const fleet::FleetShare& share : task.shares)
      entry["shares"].push_back(
          {{"gateway", fleet.cluster.nodes[share.gateway].name}, {"mbit_s", share.mbit_s}, {"cores", share.cores}});
    for (const fleet::TaskRoute& route : task.routes) {
      entry["routes"].push_back({{"source", fleet.cluster.nodes[fleet.tasks[j].sources[route.source].node].name},
                                 {"gateway", fleet.cluster.nodes[route.gateway].name},
                                 {"server", fleet.cluster.nodes[route.server].name},
                                 {"blocks_on_gateway", route.blocks},
                                 {"rate_hz", fleet::rate_on(fleet.tasks[j], task.routes, route)}});
      if (!route.variant.empty()) entry["routes"].back()["variant"] = route.variant;
    }
    for (const fleet::FleetNeed& need : task.needs)
      entry["needs"].push_back({{"name", need.what}, {"unit", need.unit}, {"needs", need.needs}, {"free", need.free}});
    json["tasks"].push_back(std::move(entry));
  }
  for (const fleet::FleetResource* resource : by_scarcity(plan)) {
    if (is_bottleneck(*resource)) json["bottlenecks"].push_back(resource_json(*resource));
    json[resource->is_link ? "links" : "nodes"].push_back(resource_json(*resource));
  }
  if (plan.admitted_without_splitting) json["admitted_without_splitting"] = *plan.admitted_without_splitting;
  if (!plan.power.empty()) json["power"] = fleet::power_json(plan.power);
  return json;
}

void print_planned_power(const Json& power) {
  std::vector<const Json*> nodes;
  for (const Json& node : power) nodes.push_back(&node);
  std::ranges::stable_sort(nodes, std::greater<>(),
                           [](const Json* node) { return node->value("planned_w", 0.0) / node->value("budget_w", 1.0); });
  for (std::size_t n = 0; n < std::min(nodes.size(), kResourcesShown); ++n)
    fmt::print("{:<12}{}: {} planned of a budget of {}\n", n == 0 ? "power" : "", printable(nodes[n]->value("node", "")),
               format_watts(nodes[n]->value("planned_w", 0.0)), format_watts(nodes[n]->value("budget_w", 0.0)));
  if (nodes.size() > kResourcesShown)
    fmt::print("{:<12}and {} more (-o json has all nodes)\n", "", nodes.size() - kResourcesShown);
}

void print_fleet_plan(const fleet::Fleet& fleet, const fleet::FleetPlan& plan) {
  fmt::print("policy      {} ({} model{})\n", plan.policy, to_string(plan.model),
             plan.model == fleet::FleetModelKind::kQueueing ? fleet.periodic ? ", periodic arrivals" : ", poisson arrivals"
             : plan.model == fleet::FleetModelKind::kPaper  ? ": transfer time only"
                                                            : ": no queueing delay");
  fmt::print("admitted    {} of {} tasks", plan.admitted(), plan.tasks.size());
  if (plan.upper_bound && plan.admitted() < plan.tasks.size()) fmt::print("; upper bound {:.2f}", *plan.upper_bound);
  fmt::print("\n");
  if (plan.admitted_without_splitting)
    fmt::print("unsplit     {} would fit without splitting\n", *plan.admitted_without_splitting);
  if (plan.admitted() < plan.tasks.size()) print_scarce(plan);
  print_planned_power(fleet::power_json(plan.power));
  fmt::print("\n{:<24} {:<28} {:<24} {:>10} {:>10} {:>9} {:>13}\n", "task", "placement", "nodes", "predicted", "bound", "Mbit/s",
             "gateway cores");
  std::vector<Line> lines = admitted_lines(fleet, plan, false);
  if (lines.size() > kSeparateLines) lines = admitted_lines(fleet, plan, true);
  for (std::size_t n = 0; n < lines.size() && n < kLinesShown; ++n) fmt::print("{:<24}{}\n", lines[n].names(), lines[n].key);
  print_carriages(fleet, plan);
  if (lines.size() > kLinesShown) fmt::print("and {} more lines (-o json has all tasks)\n", lines.size() - kLinesShown);
  print_refusals(fleet, plan);
  fmt::print("\n{:<32} {:>10} {:>12}   {}\n", "link or node", "reserved", "capacity", "gain from more capacity");
  std::size_t resources = 0;
  for (const fleet::FleetResource* resource : by_scarcity(plan)) {
    if (resources++ == kResourcesShown) break;
    const char* unit = resource->is_link ? "Mbit/s" : resource->capacity == 1 ? "core" : "cores";
    fmt::print(
        "{:<32} {:>9.1f}% {:>12}   {}\n", resource->name, 100 * used(*resource), fmt::format("{:g} {}", resource->capacity, unit),
        worth(*resource) > 0 ? fmt::format("{:.3g} tasks per {}", resource->price, resource->is_link ? "Mbit/s" : "core") : "-");
  }
}

}  // namespace tideline::app
