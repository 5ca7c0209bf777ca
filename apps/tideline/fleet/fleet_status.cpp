#include "fleet_status.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/site_edit.h"
#include "control/launch/fleet_reload.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/wall_time.h"
#include "core/report/svg.h"
#include "fleet_print.h"
#include "net/trust/credentials.h"
#include "task_notes.h"

namespace tideline::app {
namespace {

// One screen; -o json has everything.
constexpr std::size_t kGroupsShown = 16;
constexpr std::size_t kGatewayGroupsShown = 8;
constexpr std::size_t kSilentNodesShown = 6;
constexpr std::size_t kUsesShown = 10;
constexpr std::size_t kBarsShown = 40;
constexpr std::size_t kReasonsShown = 3;
constexpr std::size_t kSinksShown = 12;
constexpr std::size_t kLossesShown = 3;

std::uint64_t lost_of(const StatusJson& entry) { return entry.value("lost", std::uint64_t{0}); }

// Of a small fleet's tasks with readings, and before those of any task with a loss, a backlog or an outage.
void print_accounts(const StatusJson& tasks) {
  std::vector<std::pair<bool, std::string>> lines;
  for (const auto& task : tasks) {
    const auto count = [&](const char* key) { return task["account"].value(key, std::uint64_t{0}); };
    const Millis outage(task.value("outage_ms", 0.0));
    const bool had_outage = outage >= std::chrono::seconds(1) && count("received") > 0;
    const bool is_notable = had_outage || count("lost") + count("queued") > 0;
    if (!is_notable && (tasks.size() > kGroupsShown || !task["frames"].contains("readings"))) continue;
    lines.emplace_back(is_notable, fmt::format("{}: {} received = {} answered + {} dropped + {} queued + {} lost{}",
                                               task["name"].get<std::string>(), count("received"), count("answered"),
                                               count("filtered"), count("queued"), count("lost"),
                                               had_outage ? "; " + format_millis(outage) + " without results" : ""));
  }
  std::ranges::stable_partition(lines, [](const auto& line) { return line.first; });
  for (std::size_t i = 0; i < std::min(lines.size(), kLossesShown); ++i) fmt::print("inputs      {}\n", lines[i].second);
  if (lines.size() > kLossesShown) fmt::print("inputs      and {} more tasks (-o json has all)\n", lines.size() - kLossesShown);
}

void print_delivery_summary(const StatusJson& status) {
  std::uint64_t of_tasks = 0, events = 0, failing = 0;
  std::vector<std::string> tasks;
  for (const auto& task : status["tasks"]) {
    of_tasks += lost_of(task);
    if (lost_of(task) > 0 && tasks.size() <= kLossesShown)
      tasks.push_back(tasks.size() == kLossesShown ? "others" : task["name"].get<std::string>());
  }
  for (const auto& sink : status["sinks"]) {
    events += lost_of(sink);
    failing += sink["error"].is_string() ? 1 : 0;
  }
  const std::uint64_t results = lost_of(status);
  if (results > of_tasks) tasks.emplace_back("tasks that no longer exist");
  print_accounts(status["tasks"]);
  if (results > 0) fmt::print("lost        {} results that nodes had stored, of {}\n", results, fmt::join(tasks, ", "));
  if (events > 0) fmt::print("lost        {} events before delivery to sinks\n", events);
  if (failing > 0) fmt::print("sinks       {} with an error\n", failing);
  if (const auto errors = status.value("internal_errors", std::uint64_t{0}); errors > 0)
    fmt::print("errors      {} internal; see the log of `fleet up`\n", errors);
}

void print_monthly_use(const StatusJson& status) {
  if (!status["monthly"].is_object()) return;
  const StatusJson& month = status["monthly"];
  const auto size = [&](const char* key) { return format_bytes(month.value(key, Bytes{0})); };
  constexpr std::size_t kDateLength = 10;
  if (const auto ends = month.value("ends_unix_s", std::int64_t{0}); ends > 0)
    fmt::print("monthly     {}: {}{} used; forecast {} by {}\n", printable(month.value("link", ""), 200), size("used_bytes"),
               month["budget_bytes"].is_number() ? " of " + size("budget_bytes") : "", size("forecast_bytes"),
               time_text(1000 * ends).substr(0, kDateLength));
  if (month["error"].is_string())
    fmt::print("monthly     error: {}\n", printable(month["error"].get_ref<const std::string&>(), 400));
  if (month["state"] != "open")
    fmt::print("monthly     frames stay local {}; events are still sent\n", month["state"] == "spent" ? "until then" : "for now");
}

void print_sinks(const StatusJson& status) {
  if (status["sinks"].empty()) return;
  std::vector<StatusJson> sinks(status["sinks"].begin(), status["sinks"].end());
  std::ranges::stable_partition(sinks, [](const auto& sink) { return sink["error"].is_string() || lost_of(sink) > 0; });
  fmt::print("\n{:<52} {:>10} {:>10} {:>10}\n", "sink", "delivered", "queued", "lost");
  for (std::size_t n = 0; n < std::min(sinks.size(), kSinksShown); ++n) {
    const auto& sink = sinks[n];
    fmt::print("{:<52} {:>10} {:>10} {:>10}\n", printable(sink["name"].get<std::string>(), 200),
               sink["delivered"].get<std::uint64_t>(), sink["queued"].get<std::uint64_t>(), lost_of(sink));
    if (sink["error"].is_string())
      fmt::print("  error: {}\n", printable(sink["error"].get<std::string>(), 400));
    else if (sink["last_error"].is_string())
      fmt::print("  last error: {}\n", printable(sink["last_error"].get<std::string>(), 400));
  }
  if (sinks.size() > kSinksShown) fmt::print("and {} more (-o json has all)\n", sinks.size() - kSinksShown);
}

std::string time_of(const StatusJson& value) { return value.is_number() ? format_millis(Millis(value.get<double>())) : "-"; }

std::string tasks_text(std::size_t count) { return fmt::format("{} task{}", count, count == 1 ? "" : "s"); }

// Tasks of one group in the file, or of one gateway, that are of one model and in one state.
struct Group {
  std::string name, state, model;
  std::string cut, nodes, deadline;  // of all of them, or "various"
  std::size_t count = 0;
  std::vector<const StatusJson*> tasks = {};
  std::uint64_t requests = 0, late = 0, dropped = 0;
  double median_ms = 0, p99_ms = 0;  // of the worst
  double wanted_hz = 0, guaranteed_hz = 0, achieved_hz = 0;
  bool runs() const { return state == "running" || state == "failing" || state == "away" || state == "ended"; }
};

std::string rate_text(double hz) { return hz < 100 ? fmt::format("{:.3g}/s", hz) : fmt::format("{:.0f}/s", hz); }

// "yard" of yard-17.
std::string group_name(const std::string& task) {
  const std::size_t at = task.find_last_not_of("0123456789");
  return at != std::string::npos && at > 0 && at + 1 < task.size() && task[at] == '-' ? task.substr(0, at) : task;
}

void merge(std::string& shown, const std::string& other, bool is_first) {
  if (is_first)
    shown = other;
  else if (shown != other)
    shown = "various";
}

void add_to(Group& group, const StatusJson& task) {
  const bool is_first = group.count++ == 0;
  group.tasks.push_back(&task);
  std::vector<std::string> nodes;
  for (const StatusJson& node : task["nodes"]) nodes.push_back(node);
  merge(group.cut, group.runs() ? placement_text(task["cut"].get<std::string>(), tiles_in(task)) : "-", is_first);
  merge(group.nodes, group.runs() ? fmt::format("{}", fmt::join(nodes, ", ")) : "-", is_first);
  merge(group.deadline, time_of(task["deadline_ms"]), is_first);
  group.requests += task["requests"].get<std::uint64_t>();
  group.late += task["late"].get<std::uint64_t>();
  group.dropped += task["dropped"].get<std::uint64_t>();
  const double wanted_hz = task.value("rate_hz", 0.0);
  const StatusJson lowered = task.value("lowered_rate_hz", StatusJson());
  group.wanted_hz += wanted_hz;
  if (group.runs()) group.guaranteed_hz += lowered.is_number() ? lowered.get<double>() : wanted_hz;
  group.achieved_hz += task["achieved_rate_hz"].get<double>();
  if (task["latency_ms"].is_null()) return;
  group.median_ms = std::max(group.median_ms, task["latency_ms"]["median"].get<double>());
  group.p99_ms = std::max(group.p99_ms, task["latency_ms"]["p99"].get<double>());
}

std::vector<Group> groups_of(const std::vector<const StatusJson*>& tasks,
                             const std::function<std::string(const StatusJson&)>& name_of) {
  std::vector<Group> groups;
  std::map<std::tuple<std::string, std::string, std::string>, std::size_t> known;
  for (const StatusJson* task : tasks) {
    Group group{.name = name_of(*task), .state = (*task)["state"], .model = (*task)["model"]};
    const auto [at, is_new] = known.try_emplace({group.name, group.state, group.model}, groups.size());
    if (is_new) groups.push_back(std::move(group));
    add_to(groups[at->second], *task);
  }
  // What does not run first, then what is late.
  std::stable_sort(groups.begin(), groups.end(), [](const Group& a, const Group& b) {
    return std::tuple(a.state == "running", b.late + b.dropped) < std::tuple(b.state == "running", a.late + a.dropped);
  });
  return groups;
}

void print_groups(const std::vector<Group>& groups) {
  for (std::size_t n = 0; n < std::min(groups.size(), kGroupsShown); ++n) {
    const Group& group = groups[n];
    const std::string name = group.name.substr(0, 18);
    fmt::print("{:<28} {:<8} {:<14} {:<24} {:<22} {:>9} {:>9} {:>7} {:>7} {:>9} {:>9} {:>8} {:>10} {:>8}\n",
               group.count == 1 ? name : fmt::format("{} ({} tasks)", name, group.count), group.state, group.model.substr(0, 14),
               group.cut.substr(0, 24), group.nodes.substr(0, 22), group.deadline, group.requests, group.late, group.dropped,
               time_of(group.median_ms), time_of(group.p99_ms), rate_text(group.wanted_hz), rate_text(group.guaranteed_hz),
               rate_text(group.achieved_hz));
  }
  if (groups.size() <= kGroupsShown) return;
  std::size_t left = 0;
  for (std::size_t n = kGroupsShown; n < groups.size(); ++n) left += groups[n].count;
  fmt::print("and {} more groups of {} tasks (-o json has all tasks)\n", groups.size() - kGroupsShown, left);
}

bool is_quiet(const StatusJson& task) {
  return task["state"] == "running" && task["recent"]["requests"] == 0 && task.value("lost", 0) == 0;
}

bool needs_attention(const StatusJson& task) {
  return task["state"] != "running" || (!is_quiet(task) && task["recent"]["on_time"] != true);
}

// Gateways beyond the first few share one row for each model.
void print_by_gateway(const std::vector<const StatusJson*>& tasks) {
  std::vector<Group> groups = groups_of(tasks, [](const StatusJson& task) {
    return fmt::format("at {}", fmt::join(task["gateways"].get<std::set<std::string>>(), ", "));
  });
  if (groups.size() <= kGatewayGroupsShown + 1) return print_groups(groups);
  std::vector<const StatusJson*> rest;
  for (std::size_t n = kGatewayGroupsShown; n < groups.size(); ++n)
    rest.insert(rest.end(), groups[n].tasks.begin(), groups[n].tasks.end());
  groups.resize(kGatewayGroupsShown);
  for (Group& group : groups_of(rest, [](const StatusJson&) { return "other gateways"; })) groups.push_back(std::move(group));
  print_groups(groups);
}

// If the names do not fit on a screen, only the tasks that need attention keep theirs.
void print_task_rows(const StatusJson& tasks) {
  const auto by_name = [](const StatusJson& task) { return group_name(task["name"]); };
  std::vector<const StatusJson*> all, faulty, healthy;
  for (const StatusJson& task : tasks) {
    all.push_back(&task);
    (needs_attention(task) ? faulty : healthy).push_back(&task);
  }
  if (const std::vector<Group> groups = groups_of(all, by_name); groups.size() <= kGroupsShown) return print_groups(groups);
  print_groups(groups_of(faulty, by_name));
  print_by_gateway(healthy);
}

// Nodes that do not answer, since when, and how many tasks they had.
std::string silent_nodes(const StatusJson& status) {
  std::vector<std::string> shown;
  for (const StatusJson& node : status["silent"])
    shown.push_back(fmt::format("{} (silent for {:.0f} s{})", node["node"].get<std::string>(), node["for_s"].get<double>(),
                                node["tasks"].empty() ? "" : fmt::format("; {} affected", tasks_text(node["tasks"].size()))));
  if (const std::size_t count = shown.size(); count > kSilentNodesShown) {
    shown.resize(kSilentNodesShown);
    shown.push_back(fmt::format("and {} more", count - kSilentNodesShown));
  }
  return fmt::format("{}", fmt::join(shown, ", "));
}

// What does not go as it should, each reason once.
void print_reasons(const StatusJson& tasks) {
  std::vector<std::string> said;
  for (const StatusJson& task : tasks) {
    if (!task["why"].is_string() || std::find(said.begin(), said.end(), task["why"].get<std::string>()) != said.end()) continue;
    if (said.size() == kReasonsShown) break;
    fmt::print("{}{} ({}): {}\n", said.empty() ? "\n" : "", task["name"].get<std::string>(), task["state"].get<std::string>(),
               printable(task["why"].get_ref<const std::string&>(), 400));
    said.push_back(task["why"]);
  }
}

// Those with a problem first, and in a large fleet only those.
void print_readings(const StatusJson& tasks) {
  constexpr std::size_t kShown = 10;
  std::vector<std::pair<bool, std::string>> lines;
  for (const StatusJson& task : tasks) {
    if (!task["frames"].contains("readings")) continue;
    const StatusJson& readings = task["frames"]["readings"];
    const auto count = [&](const char* key) { return readings.value(key, std::uint64_t{0}); };
    lines.emplace_back(count("read") != count("used") + count("waiting"),
                       fmt::format("{}: {}", task["name"].get<std::string>(), readings.value("summary", "")));
  }
  std::ranges::stable_partition(lines, [](const auto& line) { return line.first; });
  if (lines.size() > kGroupsShown) std::erase_if(lines, [](const auto& line) { return !line.first; });
  for (std::size_t i = 0; i < std::min(lines.size(), kShown); ++i) fmt::print("{}\n", printable(lines[i].second, 600));
  if (lines.size() > kShown) fmt::print("and {} more tasks with readings (-o json has all tasks)\n", lines.size() - kShown);
}

void print_stolen_tiles(const StatusJson& tasks) {
  const char* gap = "\n";
  for (const StatusJson& task : tasks)
    if (const StatusJson tiles = task.value("work_stealing", StatusJson()); tiles.is_object())
      fmt::print("{}{}\n", std::exchange(gap, ""), stealing_text(task["name"], tiles["own_tiles"], tiles["stolen_tiles"]));
}

// Settings that are not in effect.
void print_status_notes(const StatusJson& tasks) {
  TaskNotes notes;
  for (const StatusJson& task : tasks) notes.add(task["name"], task.value("notes", std::vector<std::string>()));
  notes.print();
}

// The first to expire, and others whose renewal is overdue.
void print_certificates(const StatusJson& status) {
  constexpr std::size_t kShown = 5;
  const StatusJson& certificates = status["certificates"];
  for (std::size_t n = 0; n < std::min(certificates.size(), kShown); ++n) {
    const StatusJson& each = certificates[n];
    const bool is_overdue = each["expires_soon"] == true;
    if (n > 0 && !is_overdue) break;
    const trust::WallTime expiry(std::chrono::seconds(each["expiry_unix_s"].get<std::int64_t>()));
    fmt::print("certificate of {} {}{}\n",
               each["node"].is_string() ? printable(each["node"].get<std::string>()) : "the coordinator",
               trust::format_expiry(expiry), is_overdue ? "; renew it" : " (the first to expire)");
  }
  if (const StatusJson age = status.value("revocation_list_age_s", StatusJson()); age.is_number())
    fmt::print("revocations as of {} ago\n", trust::format_age(std::chrono::seconds(age.get<std::int64_t>())));
}

}  // namespace

std::string tiles_in(const StatusJson& task) {
  return task.contains("tiles") && task["tiles"].is_string() ? task["tiles"].get<std::string>() : "";
}

void print_uses(const StatusJson& status) {
  struct Use {
    std::string name;
    double used, reserved, of;
    const char* unit;
  };
  std::vector<Use> uses;
  for (const StatusJson& link : status["links"])
    uses.push_back({link["name"], link["used_mbit_s"], link["reserved_mbit_s"], link["capacity_mbit_s"], "Mbit/s"});
  for (const StatusJson& node : status["nodes"])
    uses.push_back({node["name"], node["used_cores"], node["reserved_cores"], node["capacity_cores"], "cores"});
  if (uses.empty()) return;
  std::stable_sort(uses.begin(), uses.end(), [](const Use& a, const Use& b) { return a.reserved / a.of > b.reserved / b.of; });
  fmt::print("\n{:<32} {:>10} {:>10} {:>10}\n", "link or node", "mean used", "reserved", "capacity");
  for (std::size_t n = 0; n < std::min(uses.size(), kUsesShown); ++n)
    fmt::print("{:<32} {:>10.3f} {:>10.3f} {:>10.3f} {}\n", uses[n].name, uses[n].used, uses[n].reserved, uses[n].of,
               uses[n].unit);
  if (uses.size() > kUsesShown) fmt::print("and {} more (-o json has all)\n", uses.size() - kUsesShown);
  fmt::print("a node's use is wall-clock time, so it includes waiting for a busy processor\n");
}

void print_status(const StatusJson& status) {
  const auto count = [&](const char* key) { return status.value(key, std::size_t{0}); };
  const std::size_t failing = count("failing"), away = count("away"), ended = count("ended");
  // `recent_on_time` also counts tasks that are away or have ended.
  const auto is_on_time = [](const StatusJson& task) { return task["state"] == "running" && task["recent"]["on_time"] == true; };
  fmt::print("running     {}, {} of them on time in the last {} minutes (at most 1 % of their requests late or dropped)\n",
             tasks_text(count("admitted") - failing - away - ended), std::ranges::count_if(status["tasks"], is_on_time),
             count("recent_s") / 60);
  if (const auto quiet = std::ranges::count_if(status["tasks"], is_quiet); quiet > 0)
    fmt::print("quiet       {} of the running tasks had no request in that time\n", quiet);
  if (failing > 0) fmt::print("failing     {}: no request succeeds\n", failing);
  if (away > 0) fmt::print("away        {}: sources offline\n", away);
  if (ended > 0) fmt::print("ended       {}\n", ended);
  fmt::print("refused     {}\ndown        {}\nup          {:.0f} s (total of all runs with this state file)\n", count("refused"),
             count("down"), status["up_s"].get<double>());
  if (const std::string silent = silent_nodes(status); !silent.empty()) fmt::print("unreachable {}\n", silent);
  for (const StatusJson& node : status["silent"])
    if (node.contains("error")) fmt::print("  {}\n", printable(node["error"]["message"].get<std::string>(), kMessageBytesMax));
  if (status["state_error"].is_string())
    fmt::print("state error {}\n", printable(status["state_error"].get_ref<const std::string&>(), 400));
  if (const std::size_t profiles = status.value("short_profiles", StatusJson::array()).size(); profiles > 0)
    fmt::print("profiling   {} of the profiles are short ones; the plan will follow the full ones\n", profiles);
  if (const auto edited = status.value("edited_files", std::vector<std::string>()); !edited.empty())
    fmt::print("edited      {}; `tideline fleet reload` applies the changes\n",
               printable(fmt::format("{}", fmt::join(edited, ", ")), 400));
  if (const auto networks = status.value("open_to", std::vector<std::string>()); !networks.empty())
    fmt::print("open to     {}, without encryption or credentials\n",
               printable(fmt::format("{}", fmt::join(networks, ", ")), 400));
  std::set<std::pair<std::string, std::string>> versions;
  for (const StatusJson& task : status["tasks"]) versions.emplace(task.value("model", ""), task.value("model_hash", ""));
  for (const auto& [model, hash] : versions)
    if (!hash.empty()) fmt::print("model       {} is version {}\n", printable(model), printable(hash));
  for (const StatusJson& period : status.value("accepted", StatusJson::array())) {
    const std::string normal = period.value("normal", "");
    const std::string name = period.contains("error") ? period.value("error", "") : period.value("name", "");
    fmt::print("accepted    {}\n", printable(normal.empty() ? name : name + ": " + normal, kMessageBytesMax));
  }
  print_planned_power(status.value("power", StatusJson::array()));
  print_monthly_use(status);
  print_certificates(status);
  print_delivery_summary(status);
  fmt::print("\n{:<28} {:<8} {:<14} {:<24} {:<22} {:>9} {:>9} {:>7} {:>7} {:>9} {:>9} {:>8} {:>10} {:>8}\n", "tasks", "state",
             "model", "placement", "nodes", "deadline", "requests", "late", "dropped", "median", "p99", "wanted", "guaranteed",
             "achieved");
  print_task_rows(status["tasks"]);
  print_reasons(status["tasks"]);
  print_readings(status["tasks"]);
  print_stolen_tiles(status["tasks"]);
  print_status_notes(status["tasks"]);
  for (const std::string& task : status.value("paused", std::vector<std::string>()))
    fmt::print("{} is paused\n", printable(task));
  print_sinks(status);
  print_uses(status);
}

report::Table report_table(const StatusJson& status) {
  using report::Table;
  Table table({{"task", "task", Table::kLeft},
               {"state", "state", Table::kLeft},
               {"placement", "cut", Table::kLeft},
               {"requests", "requests"},
               {"late", "late"},
               {"dropped", "dropped"},
               {"predicted", "predicted_ms"},
               {"median", "median_ms"},
               {"p95", "p95_ms"},
               {"p99", "p99_ms"},
               {"bound", "bound_ms"},
               {"deadline", "deadline_ms"}});
  const auto cell = [](const StatusJson& value) {
    return value.is_number() ? Table::Cell(time_of(value), value.get<double>()) : Table::Cell("-", std::string());
  };
  for (const StatusJson& task : status["tasks"]) {
    const StatusJson& seen = task["latency_ms"];
    const auto latency = [&](const char* key) { return cell(seen.is_null() ? StatusJson(nullptr) : seen[key]); };
    table.add(
        {task["name"].get<std::string>(), task["state"].get<std::string>(),
         task["cut"].is_string() ? placement_cell(task["cut"].get<std::string>(), tiles_in(task)) : Table::Cell(std::string("-")),
         task["requests"].get<std::uint64_t>(), task["late"].get<std::uint64_t>(), task["dropped"].get<std::uint64_t>(),
         cell(task["predicted_ms"]), latency("median"), latency("p95"), latency("p99"), cell(task["bound_ms"]),
         cell(task["deadline_ms"])});
  }
  return table;
}

std::string report_figure(const StatusJson& status) {
  report::BarChart chart{
      .title = "Latency of each task, as a share of its deadline",
      .subtitle = fmt::format("{} tasks run, {} of them on time, after {:.0f} s", status["admitted"].get<std::size_t>(),
                              status["on_time"].get<std::size_t>(), status["up_s"].get<double>()),
      .y = {.label = "share of the deadline", .min = 0},
      .values_shown = false};
  chart.series = {{"predicted, without queueing", {}}, {"median", {}}, {"p99", {}}, {"guaranteed", {}}};
  std::size_t left = 0;
  for (const StatusJson& task : status["tasks"]) {
    if (task["latency_ms"].is_null() || !task["predicted_ms"].is_number()) continue;
    if (chart.categories.size() == kBarsShown) {
      ++left;
      continue;
    }
    const double deadline = task["deadline_ms"];
    chart.categories.push_back(task["name"]);
    const double values[] = {task["predicted_ms"], task["latency_ms"]["median"], task["latency_ms"]["p99"],
                             task["bound_ms"].is_number() ? task["bound_ms"].get<double>() : 0};
    for (std::size_t n = 0; n < 4; ++n) chart.series[n].values.push_back(values[n] / deadline);
  }
  if (left > 0) chart.note = fmt::format("{} more tasks are not shown", left);
  chart.width = std::max(960.0, 60.0 + 60 * static_cast<double>(chart.categories.size()));
  return report::render(chart);
}

void print_reload(const nlohmann::json& reply) {
  constexpr std::size_t kStoppedTasksShown = 8;
  for (const std::string& line : fleet::change_lines(reply)) fmt::print("{}\n", printable(line, kMessageBytesMax));
  const nlohmann::json& stopped = reply.at("not_running");
  for (std::size_t n = 0; n < std::min(stopped.size(), kStoppedTasksShown); ++n)
    fmt::print("{} ({}): {}\n", stopped[n].value("name", ""), stopped[n].value("state", ""),
               printable(stopped[n].value("why", ""), 400));
  if (stopped.size() > kStoppedTasksShown)
    fmt::print("and {} more tasks do not run (-o json has all)\n", stopped.size() - kStoppedTasksShown);
}

}  // namespace tideline::app
