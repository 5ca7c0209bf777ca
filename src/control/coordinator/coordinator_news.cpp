// What a coordinator makes known of its fleet: to those who ask, and as news when something has changed.
#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/coordinator.h"
#include "core/base/guard.h"
#include "core/platform/wall_time.h"
#include "net/client/uploads.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// Names in one line; more are a number.
constexpr std::size_t kNamesTold = 3;
// How long news of tasks wait for those of others that are on their way.
constexpr std::chrono::seconds kToldTogether{5};
// A task whose deployment fails again and again delays the report of the start for so long.
constexpr std::chrono::seconds kStartRetryTime{20};

std::string names(const std::vector<std::string>& all) {
  const std::vector<std::string> first(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(std::min(all.size(), kNamesTold)));
  return all.size() <= kNamesTold ? fmt::format("{}", fmt::join(first, ", "))
                                  : fmt::format("{} and {} more", fmt::join(first, ", "), all.size() - kNamesTold);
}

// What has become of a task, as a line says it behind the names of those that it became of.
std::string fate(const TaskView& task) {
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

// Reasons may be told in other words each time: that is no change.
bool is_same(const TaskView& before, const TaskView& now) {
  return before.state == now.state && before.nodes == now.nodes && before.gateways == now.gateways;
}

// One line for each change of nodes and of the state.
std::vector<std::string> changes_around(const FleetView& before, const FleetView& now) {
  std::vector<std::string> lines;
  const auto is_in = [](const std::vector<SilentNode>& nodes, const std::string& name) {
    return std::any_of(nodes.begin(), nodes.end(), [&](const SilentNode& node) { return node.name == name; });
  };
  for (const SilentNode& node : now.silent)
    if (!is_in(before.silent, node.name))
      lines.push_back(fmt::format("node {} cannot be reached{}", node.name,
                                  node.tasks.empty() ? "" : fmt::format("; it has {} tasks", node.tasks.size())));
  for (const SilentNode& node : before.silent)
    if (!is_in(now.silent, node.name)) lines.push_back(fmt::format("node {} is reachable again", node.name));
  if (now.state_error != before.state_error)
    lines.push_back(now.state_error.empty() ? "the state file is writable again"
                                            : fmt::format("{}; continuing and retrying", now.state_error));
  return lines;
}

// One line for what has become of tasks, however many of them it has become of.
std::vector<std::string> changes_of_tasks(const FleetView& before, const FleetView& now) {
  std::vector<std::string> lines;
  std::map<std::string, const TaskView*> known;
  for (const TaskView& task : before.tasks) known[task.task.name] = &task;
  std::map<std::string, std::vector<std::string>> changed;
  for (const TaskView& task : now.tasks) {
    const auto entry = known.find(task.task.name);
    // What is only on its way is told when it is there.
    if (!task.is_starting && (entry == known.end() || !is_same(*entry->second, task)))
      changed[fate(task)].push_back(task.task.name);
    if (entry != known.end()) known.erase(entry);
  }
  for (const auto& [what, whose] : changed) lines.push_back(fmt::format("{}: {}", names(whose), what));
  std::vector<std::string> gone;
  for (const auto& [name, task] : known) gone.push_back(name);
  if (!gone.empty()) lines.push_back(fmt::format("{}: removed", names(gone)));
  return lines;
}

std::vector<CertificateView> certificates_of(const trust::Identity& own, const Cluster& cluster, const NodeWatch& watch) {
  std::vector<CertificateView> certificates{{"", own.not_after, trust::expires_soon(own.not_after, own)}};
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    const auto status = watch.status(node);
    if (!status || status->certificate_expiry_unix_s == 0 || is_removed_node(cluster.nodes[node])) continue;
    const trust::WallTime expiry(std::chrono::seconds(static_cast<std::int64_t>(status->certificate_expiry_unix_s)));
    certificates.push_back({cluster.nodes[node].name, expiry, trust::expires_soon(expiry, own)});
  }
  std::ranges::stable_sort(certificates, {}, &CertificateView::expiry);
  return certificates;
}

}  // namespace

TaskView Coordinator::view_of(const Task& task, SteadyTime now) const {
  TaskView view{.task = task.task,
                .model = setup_.fleet.models[task.task.model].name,
                .submitted = !task.spec.empty(),
                .state = task.state,
                .why = task.why,
                .is_starting = task.place && !task.runner,
                .predicted = task.plan.predicted,
                .bound = task.plan.bound,
                .recent = task.tally->recent(now),
                .last_failure = task.tally->last_failure(),
                .totals = task.tally->totals()};
  view.lacks_capacity = task.lacks_capacity;
  view.achieved_hz = task.tally->achieved_hz(now);
  if (task.feed) view.frames = task.feed->counts();
  if (task.cameras) view.frames = task.cameras->counts();
  if (task.runner) {
    view.gates = task.runner->gates();
    view.notes = task.runner->notes();
    view.retries = task.runner->traffic().retries;
    view.hedges = task.runner->traffic().hedges;
    view.stealing = task.runner->steal_counts();
  }
  if (view.frames && !view.frames->spool_error.empty())
    view.notes.push_back("its input cannot be stored: " + view.frames->spool_error);
  std::set<std::size_t> awaited(task.task.avoided.begin(), task.task.avoided.end());
  if (task.is_moving()) awaited.insert(task.nodes.begin(), task.nodes.end());
  for (const std::size_t node : awaited)
    std::ranges::move(transport_.shared<Uploads>().progress(setup_.fleet.cluster.nodes[node].name),
                      std::back_inserter(view.notes));
  add_budget_view(task, view);
  if (task.state != TaskState::kRunning) return view;
  view.rate_share = task.present_rate_share();
  if (view.rate_share < task.rate_share - 1e-9)
    view.notes.push_back(
        fmt::format("its guaranteed rate is {:.3g}/s until the uploads have ended", view.rate_share * task.task.rate_hz));
  if (!task.rate_note.empty()) view.notes.push_back(task.rate_note);
  view.cut = task.plan.cut;
  view.variant = task.plan.first_variant();
  if (!task.variant_note.empty()) view.notes.push_back(task.variant_note);
  if (task.plan.tiled) view.tiles = tiles_word(*task.plan.tiled);
  for (const std::size_t node : task.plan.nodes) view.nodes.push_back(setup_.fleet.cluster.nodes[node].name);
  const auto name_of = [&](std::size_t node) { return setup_.fleet.cluster.nodes[node].name; };
  if (task.plan.tiled) view.gateways = {name_of(task.task.sources.front().node)};
  for (const TaskRoute& route : task.plan.routes) {
    // Replicas name a common gateway once.
    if (task.task.sources.size() > 1 || view.gateways.empty() || view.gateways.back() != name_of(route.gateway))
      view.gateways.push_back(name_of(route.gateway));
    const FleetTask own = on_route(setup_.fleet, as_planned(task), route);
    view.routes.push_back({.source = name_of(task.task.sources[route.source].node),
                           .gateway = name_of(route.gateway),
                           .server = name_of(route.server),
                           .cut = cut_name(*setup_.profiles.of[own.model][route.server], route.blocks),
                           .rate_hz = task.rate_share * rate_on(task.task, task.plan.routes, route),
                           .variant = route.variant});
    if (const auto path = path_of(setup_.fleet.cluster, own, route))
      view.routes.back().codec = crossing_of(setup_.fleet, setup_.profiles, own, *path, route.blocks).codec;
    const std::size_t before_last = route.server != route.gateway ? route.gateway : task.task.sources[route.source].node;
    if (task.task.frames.is_on_node() && !task.task.node && before_last != route.server &&
        setup_.fleet.cluster.nodes[before_last].tier != Tier::kDevice && has_power_budget(setup_.fleet, before_last))
      view.notes.push_back(fmt::format("it has no fall-back plan, because node '{}' has a `power_budget`", name_of(before_last)));
  }
  if (task.runs_locally) {
    view.notes.push_back(fmt::format("it runs on its gateway until the model has reached {}", fmt::join(view.nodes, ", ")));
    view.nodes = view.gateways;
    view.bound.reset();
  } else if (task.awaits_upload()) {
    view.notes.push_back(fmt::format("it keeps its previous plan until the model has reached {}", fmt::join(view.nodes, ", ")));
    view.nodes.clear();
    std::ranges::transform(task.computing_nodes, std::back_inserter(view.nodes), name_of);
    view.bound.reset();
  } else if (task.runner && task.failing_since) {
    view.notes.emplace_back("its new plan could not be deployed yet; any results come from the previous one");
    view.bound.reset();
  }
  if (view.frames && view.frames->ended && view.frames->readings) {
    view.state = TaskState::kEnded;
    view.why =
        view.frames->why.empty() ? fmt::format("its file has ended after {} windows", view.frames->read) : view.frames->why;
  } else if (view.frames && view.frames->ended) {
    view.state = TaskState::kEnded;
    const bool is_sound = setup_.fleet.models[task.task.model].features.has(Feature::kSound);
    const std::string_view file = is_sound ? "its recording" : "its video";
    view.why =
        fmt::format("{} has ended after {} {}{}{}", task.task.frames.kind == FrameOrigin::Kind::kModel ? "standard input" : file,
                    view.frames->read, is_sound ? "windows" : "frames", view.frames->why.empty() ? "" : ": ", view.frames->why);
  } else if (view.frames && view.frames->is_away) {
    view.state = TaskState::kAway;
    view.why = fmt::format("no {} since {}: {}", view.frames->readings ? "readings" : "frames",
                           time_text(view.frames->away_since), view.frames->why);
  } else if (auto why = task.tally->failing(task.task.deadline, now)) {
    view.state = TaskState::kFailing;
    view.why = std::move(*why);
  } else if (view.frames && !task.task.devices.empty()) {
    // Who is missing.
    view.why = view.frames->why;
  }
  return view;
}

void Coordinator::make_known() {
  const SteadyTime now = setup_.clock->now();
  const auto next = std::make_shared<FleetView>();
  next->clock = setup_.clock;
  next->stored = told_;
  next->profiles = shown_profiles_;
  next->site = site_;
  next->files = setup_.files;
  bool is_settled = has_plan_;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    const Task& task = *tasks_[t];
    if (task.removed) continue;
    is_settled = is_settled && (!task.place || task.runner);
    TaskView& view = next->tasks.emplace_back(view_of(task, now));
    view.stored = t;
    const bool works = view.state == TaskState::kRunning || view.state == TaskState::kEnded || task.predecessor;
    view.outage = task.tally->note_outage(has_started_ && !works, now);
    if (const auto last = task.tally->last_result()) view.since_result = std::max<Nanos>(Nanos(0), now - *last);
  }
  for (std::size_t n = 0; n < unfit_.size(); ++n) {
    const auto spec = nlohmann::json::parse(unfit_[n].stored.spec, nullptr, false);
    TaskView view{.submitted = true, .state = TaskState::kDown, .why = unfit_[n].why, .stored = tasks_.size() + n};
    view.task.name = unfit_[n].stored.name;
    if (spec.is_object() && spec.contains("model") && spec["model"].is_string()) view.model = spec["model"];
    next->tasks.push_back(std::move(view));
  }
  for (const auto& [node, silent] : silent_) next->silent.emplace_back(silent).denial = watch_->denial(node);
  for (std::size_t m = 0; m < setup_.fleet.models.size(); ++m)
    for (std::size_t node = 0; node < setup_.fleet.cluster.nodes.size(); ++node)
      if (const Profile* profile = setup_.profiles.of[m][node]; profile != nullptr && profile->is_short)
        next->short_profiles.push_back({setup_.fleet.models[m].name, setup_.fleet.cluster.nodes[node].name});
  next->policy = plan_.policy.empty() ? setup_.plan.policy : plan_.policy;
  next->power = plan_.power;
  next->resources = plan_.resources;
  for (const FleetResource& resource : plan_.resources)
    next->node_status.push_back(resource.is_link ? std::nullopt : watch_->status(resource.index));
  if (setup_.credentials) {
    next->standing = setup_.credentials->standing();
    next->certificates = certificates_of(next->standing->identity, setup_.fleet.cluster, *watch_);
  }
  next->state_error = state_error_;
  next->sinks = sinks_;
  next->switches = switches_;
  next->switch_count = switch_count_;
  next->at_start = at_start_;
  next->internal_errors = exception_count();
  std::set<std::string> running;
  for (const TaskView& task : next->tasks)
    if (task.state != TaskState::kEnded) running.insert(task.task.name);
  publisher_->set_running(std::move(running));
  const std::lock_guard lock(mutex_);
  const auto tell = [&](std::vector<std::string> lines) {
    news_.insert(news_.end(), std::make_move_iterator(lines.begin()), std::make_move_iterator(lines.end()));
  };
  // Of the beginning only what does not run is news.
  if (!has_started_ && (is_settled || (retried_ != SteadyTime{} && now - started_ > kStartRetryTime))) {
    const auto beginning = std::make_shared<FleetView>(*next);
    for (TaskView& task : beginning->tasks) task.state = TaskState::kRunning;
    beginning->silent.clear();
    beginning->state_error.clear();
    view_ = told_tasks_ = beginning;
    has_started_ = true;
  }
  if (has_started_) {
    tell(changes_around(*view_, *next));
    // Many that move together are told together, when all are there or it takes long.
    if (is_settled || now - told_tasks_at_ > kToldTogether) {
      tell(changes_of_tasks(*std::exchange(told_tasks_, next), *next));
      told_tasks_at_ = now;
    }
  }
  view_ = next;
}

std::shared_ptr<const FleetView> Coordinator::view() const {
  const std::lock_guard lock(mutex_);
  return view_;
}

std::vector<std::string> Coordinator::take_news() {
  std::vector<std::string> news;
  {
    const std::lock_guard lock(mutex_);
    news = std::exchange(news_, {});
  }
  for (std::string& line : publisher_->take_news()) news.push_back(std::move(line));
  return news;
}

}  // namespace tideline::fleet
