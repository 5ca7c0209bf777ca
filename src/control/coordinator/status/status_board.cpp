#include "control/coordinator/status/status_board.h"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/observed/basis.h"
#include "core/base/error_reason.h"

namespace tideline::fleet {
namespace {

// A line names so many tasks, and counts the others.
constexpr std::size_t kTasksNamed = 3;
// News of tasks wait this long for other tasks that are still being deployed.
constexpr std::chrono::seconds kAnnounceDelay{5};
// They also wait while more running tasks than this are moving, each of which would get a line of its own.
constexpr std::size_t kPromptMovesMax = 8;
// A task whose deployment fails again and again delays the report of the start for this long.
constexpr std::chrono::seconds kStartRetryTime{20};
// A status request waits this long for its counters to be stored.
constexpr std::chrono::milliseconds kStatusStoreTimeout{250};

std::string names_text(const std::vector<std::string>& names) {
  if (names.size() <= kTasksNamed) return fmt::format("{}", fmt::join(names, ", "));
  return fmt::format("{} and {} more", fmt::join(std::span(names).first(kTasksNamed), ", "), names.size() - kTasksNamed);
}

std::string state_text(const TaskView& task) {
  switch (task.state) {
    case TaskState::kRunning: {
      const bool gateways_compute = std::ranges::all_of(
          task.gateways, [&](const std::string& gateway) { return std::ranges::find(task.nodes, gateway) != task.nodes.end(); });
      return fmt::format("running on {}{}{}", fmt::join(task.nodes, ", "),
                         gateways_compute ? "" : fmt::format(" via {}", fmt::join(task.gateways, ", ")),
                         task.tiles.empty() ? "" : fmt::format(" (tiles: {})", task.tiles));
    }
    case TaskState::kEnded: return fmt::format("ended: {}; no more requests are sent", task.why);
    default: return fmt::format("{}: {}", to_string(task.state), task.why);
  }
}

// A reason may be worded differently each time, so it is not compared.
bool has_same_state(const TaskView& before, const TaskView& now) {
  return before.state == now.state && before.nodes == now.nodes && before.gateways == now.gateways;
}

bool is_behind_silent_nodes(const FleetView& view, const std::string& name) {
  if (!view.site) return false;
  const Cluster& cluster = view.site->cluster;
  Outage outage;
  for (const SilentNode& node : view.silent) outage.nodes.insert(node_index(cluster, node.name));
  return unobserved_nodes(cluster, outage).contains(node_index(cluster, name));
}

void announce_site(const FleetView& before, const FleetView& now, NewsQueue& news) {
  const auto has_other_version = [](const SilentNode& node) {
    return node.refusal && node.refusal->reason == ErrorReason::kOtherVersion;
  };
  for (const SilentNode& node : now.silent) {
    const auto known = std::ranges::find(before.silent, node.name, &SilentNode::name);
    if (has_other_version(node)) {
      if (known == before.silent.end() || !has_other_version(*known)) news.add(node.refusal->message);
    } else if (known == before.silent.end()) {
      news.add(fmt::format("node {} cannot be reached{}", node.name,
                           node.tasks.empty() ? "" : fmt::format("; it has {} tasks", node.tasks.size())));
    }
  }
  for (const SilentNode& node : before.silent)
    if (std::ranges::count(now.silent, node.name, &SilentNode::name) == 0)
      news.add(is_behind_silent_nodes(now, node.name) ? fmt::format("the state of node {} is unknown", node.name)
                                                      : fmt::format("node {} is reachable again", node.name));
  if (now.state_error != before.state_error)
    news.add(now.state_error.empty() ? "the state file is writable again" : now.state_error + "; continuing and retrying");
}

// Tasks with the same new state share a line.
void announce_tasks(const FleetView& before, const FleetView& now, NewsQueue& news) {
  std::map<std::string, const TaskView*> known;
  for (const TaskView& task : before.tasks) known[task.task.name] = &task;
  std::map<std::string, std::vector<std::string>> by_state;
  for (const TaskView& task : now.tasks) {
    const auto entry = known.find(task.task.name);
    // A task that is being deployed is announced when that has ended.
    if (!task.is_starting && (entry == known.end() || !has_same_state(*entry->second, task)))
      by_state[state_text(task)].push_back(task.task.name);
    if (entry != known.end()) known.erase(entry);
  }
  for (const auto& [name, task] : known) {
    // The task of a second model follows its camera.
    const std::string& camera = task->task.frames.kind == FrameOrigin::Kind::kCrops ? task->task.frames.text : name;
    by_state[now.site && std::ranges::count(now.site->paused, camera) > 0 ? "paused" : "removed"].push_back(name);
  }
  for (const auto& [state, names] : by_state) news.add(fmt::format("{}: {}", names_text(names), state));
}

// At the start, only what does not work is news, so the first view is compared with this one.
std::shared_ptr<const FleetView> without_faults(FleetView view) {
  for (TaskView& task : view.tasks) task.state = TaskState::kRunning;
  view.silent.clear();
  view.state_error.clear();
  return std::make_shared<const FleetView>(std::move(view));
}

}  // namespace

void StatusBoard::publish(const std::shared_ptr<const FleetView>& next, const Progress& progress) {
  const SteadyTime now = clock_.now();
  const bool is_settled = progress.has_plan && std::ranges::none_of(next->tasks, &TaskView::is_starting);
  // A thread that sees the news, or that the fleet has started, must get this view or a later one.
  const MutexLock lock(mutex_);
  std::shared_ptr<const FleetView> before = std::exchange(view_, next);
  if (!announced_) {
    if (!is_settled && !(progress.has_retried && now - started_at_ > kStartRetryTime)) return;
    before = announced_ = without_faults(*next);
  }
  announce_site(*before, *next, news_);
  if ((is_settled && progress.deployments <= kPromptMovesMax) || now - announced_at_ > kAnnounceDelay) {
    announce_tasks(*std::exchange(announced_, next), *next, news_);
    announced_at_ = now;
  }
  has_started_ = true;
}

void StatusBoard::replace(std::shared_ptr<const FleetView> next) {
  const MutexLock lock(mutex_);
  view_ = std::move(next);
}

std::shared_ptr<const FleetView> StatusBoard::view() const {
  const MutexLock lock(mutex_);
  return view_;
}

std::shared_ptr<const FleetView> StatusBoard::stored_view() {
  const SteadyTime deadline = deadline_in(kStatusStoreTimeout);
  MutexLock lock(mutex_);
  if (!has_started_) return view_;
  stored_view_.reset();
  is_store_requested_ = true;
  wakeup_.notify();
  while (!stored_view_)
    if (!stored_.wait_until(lock, deadline)) break;
  return stored_view_ ? std::exchange(stored_view_, nullptr) : view_;
}

bool StatusBoard::take_store_request() {
  const MutexLock lock(mutex_);
  return std::exchange(is_store_requested_, false);
}

void StatusBoard::confirm_store() {
  const MutexLock lock(mutex_);
  stored_view_ = view_;
  stored_.notify_all();
}

}  // namespace tideline::fleet
