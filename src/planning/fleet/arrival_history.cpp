#include "planning/fleet/arrival_history.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "planning/schedule/online/online_policy.h"

namespace tideline::fleet {
namespace {

// Returns the position of `value`, which is appended if it is missing.
template <class Value>
std::uint32_t find_or_append(std::vector<Value>& values, const Value& value) {
  const auto position = static_cast<std::size_t>(std::ranges::find(values, value) - values.begin());
  if (position == values.size()) values.push_back(value);
  return static_cast<std::uint32_t>(position);
}

// REQUIRES: both have the same servers.
void append_task(schedule::Instance& to, const schedule::Instance& from, std::size_t index) {
  schedule::Task task = from.tasks[index];
  const auto touches = from.touches_of(task);
  task.model = find_or_append(to.models, from.model_of(task));
  task.first_touch = to.touches.size();
  to.touches.insert(to.touches.end(), touches.begin(), touches.end());
  to.tasks.push_back(task);
  to.task_names.push_back(from.task_names[index]);
}

}  // namespace

bool is_online(std::string_view policy) { return schedule::find_online_policy(policy) != nullptr; }

bool uses_history(std::string_view policy) {
  const schedule::OnlinePolicyEntry* const entry = schedule::find_online_policy(policy);
  return entry != nullptr && entry->uses_history();
}

Result<schedule::Instance> load_history(const std::string& path, const Cluster& cluster) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kConfigFileBytesMax));
  TIDELINE_TRY(schedule::Instance history, schedule::parse_instance(text, path));
  const auto invalid = [&](const std::string& what) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: {}; write it with `tideline fleet instance --mean-loads`", printable(path, 400), what)};
  };
  if (history.tasks.empty()) return invalid("it has no tasks");
  if (history.server_names.empty()) return invalid("its servers have no names");
  std::set<std::string_view> names;
  for (const std::string& name : history.server_names) {
    if (std::ranges::none_of(cluster.nodes, [&](const auto& node) { return node.name == name; }))
      return invalid(fmt::format("its server '{}' is no node of the cluster", printable(name)));
    if (!names.insert(name).second) return invalid(fmt::format("it has the server '{}' twice", name));
  }
  // In other instances, the bandwidth of a task is its data divided by its deadline.
  if (std::ranges::any_of(history.tasks, [](const schedule::Task& task) { return task.latency_s != 1; }))
    return invalid("its tasks are not mean loads, which have a `latency_s` of 1");
  return history;
}

schedule::Instance on_servers_of(schedule::Instance& site, const schedule::Instance& history) {
  std::vector<std::uint32_t> renumbered;
  renumbered.reserve(history.servers.size());
  for (std::size_t i = 0; i < history.servers.size(); ++i) {
    renumbered.push_back(find_or_append(site.server_names, history.server_names[i]));
    if (site.servers.size() < site.server_names.size()) site.servers.push_back(history.servers[i]);
  }
  schedule::Instance moved = history;
  moved.bandwidth_share = site.bandwidth_share;
  moved.servers = site.servers;
  moved.server_names = site.server_names;
  for (schedule::Touch& touch : moved.touches) touch.server = renumbered[touch.server];
  for (const schedule::Task& task : moved.tasks)
    std::ranges::sort(std::span(moved.touches).subspan(task.first_touch, task.touch_count), {}, &schedule::Touch::server);
  return moved;
}

schedule::Instance with_arrivals(const schedule::Instance& earlier, schedule::Instance arrivals) {
  const schedule::Instance before = on_servers_of(arrivals, earlier);
  const std::set<std::string_view> replaced(arrivals.task_names.begin(), arrivals.task_names.end());
  std::vector<std::pair<const schedule::Instance*, std::size_t>> tasks;
  for (std::size_t j = 0; j < before.tasks.size(); ++j)
    if (!replaced.contains(before.task_names[j])) tasks.emplace_back(&before, j);
  for (std::size_t j = 0; j < arrivals.tasks.size(); ++j) tasks.emplace_back(&arrivals, j);
  schedule::Instance all;
  all.bandwidth_share = arrivals.bandwidth_share;
  all.servers = arrivals.servers;
  all.server_names = arrivals.server_names;
  for (const auto& [from, index] : std::span(tasks).last(std::min(tasks.size(), kOwnArrivalsMax))) append_task(all, *from, index);
  return all;
}

}  // namespace tideline::fleet
