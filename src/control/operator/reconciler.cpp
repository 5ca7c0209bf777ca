#include "control/operator/reconciler.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/site_edit.h"
#include "control/operator/resource_marks.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/fleet/task_zones.h"

namespace tideline::fleet_operator {
namespace {

// Reloads that one reconcile() spends on finding faulty tasks, so that a drain does not wait long behind it.
constexpr std::size_t kAttemptsMax = 32;
// The cause may have been a node, or the content of a Secret.
constexpr std::chrono::seconds kRejectionRetry{60};
// Each removed node leaves a placeholder in a running coordinator, and an autoscaler removes nodes without end.
constexpr std::ptrdiff_t kPlaceholdersMax = 256;
constexpr std::string_view kTaskFile = "task";
constexpr std::string_view kStaysInEffect = "; the last valid spec stays in effect";

// Every key and every text in it.
void add_words(const Json& value, std::set<std::string>& words) {
  if (value.is_string()) words.insert(value.get<std::string>());
  if (!value.is_structured()) return;
  for (const auto& entry : value.items()) {
    if (value.is_object()) words.insert(entry.key());
    add_words(entry.value(), words);
  }
}

std::set<std::string> nodes_named_by(const Json& task) {
  std::set<std::string> names;
  for (const char* key : {"source", "devices", "node", "via", "server", "dealer"})
    add_words(kube::value_at(task, {"spec", key}), names);
  for (const char* key : {"node", "via"}) add_words(kube::value_at(task, {"spec", "then", key}), names);
  for (const char* key : {"nodes", "gateway"}) add_words(kube::value_at(task, {"spec", "work_stealing", key}), names);
  return names;
}

std::set<std::string> models_named_by(const Json& entry) {
  std::set<std::string> names{kube::text_at(entry, {"model"}), kube::text_at(entry, {"then", "model"})};
  names.erase("");
  return names;
}

std::string kind_of_entry(Json entry) {
  for (const char* key : {"name", "source", "rate", "deadline", "priority", "count"}) entry.erase(key);
  if (kube::value_at(entry, {"frames"}).contains("camera")) entry["frames"].erase("camera");
  return kube::text_of(entry);
}

std::string model_entry(const ModelSpec& model, const std::string& folder) {
  Json entry{{"name", model.name}, {"file", fmt::format("{}/{}", folder, kModelFileName)}};
  if (!model.config.empty()) entry["config"] = fmt::format("{}/{}", folder, kModelConfigName);
  if (!model.input.empty()) entry["input"] = folder + "/" + model.input;
  return kube::text_of(entry);
}

// Whether a task of the fleet may come from the resource with one of these names: NAME, or NAME-7 of `count`.
bool is_of_resource(const std::string& task, const std::set<std::string>& resources) {
  return resources.contains(task) || resources.contains(task.substr(0, task.rfind('-')));
}

// Loading asks every node for its profiles. One of fifty gateways is often offline, and would delay each drain and each takeover
// by two timeouts for each model. A node without an address is not asked: the coordinator measures it once it responds.
void hide_offline_nodes(Cluster& cluster, const std::set<std::string>& unready, const fleet::FleetView* running) {
  for (std::size_t n = 0; n < cluster.nodes.size(); ++n) {
    Node& node = cluster.nodes[n];
    const bool is_known =
        running != nullptr && n < running->site->cluster.nodes.size() && running->site->cluster.nodes[n] == node;
    const bool is_silent = is_known && std::ranges::count(running->silent, node.name, &fleet::SilentNode::name) > 0;
    if (is_silent || (unready.contains(node.name) && (running == nullptr || running->tasks.empty()))) node.host.clear();
  }
}

// A sink that an edit has removed must get no further event, not even for a moment.
FleetSpec with_sinks_of(FleetSpec spec, const Result<FleetSpec>& edited) {
  if (!edited) return spec;
  for (Json FleetSpec::*const part : {&FleetSpec::settings, &FleetSpec::source})
    for (const char* key : {"events", "answers"}) {
      (spec.*part).erase(key);
      if (const Json& from = (*edited).*part; from.contains(key)) (spec.*part)[key] = from[key];
    }
  return spec;
}

Error not_yet(std::string why) { return {ErrorCode::kNotFound, std::move(why)}; }

}  // namespace

Reconciler::Reconciler(Setup setup) : setup_(std::move(setup)) {}

std::shared_ptr<fleet::Coordinator> Reconciler::coordinator() const {
  const std::lock_guard lock(mutex_);
  return coordinator_;
}

void Reconciler::stop(bool takes_down) {
  std::unique_lock lock(mutex_);
  const auto stopped = std::exchange(coordinator_, nullptr);
  lock.unlock();
  applied_.reset();
  if (!stopped) return;
  if (takes_down) stopped->take_down();
  (void)stopped->stop();
}

Outcome Reconciler::reconcile(const Json& fleet, std::vector<Object> tasks, const std::vector<Object>& pods) {
  // Where two cannot both run, the older one stays.
  std::ranges::stable_sort(tasks, {}, [](const Object& task) { return kube::text_at(*task, {"metadata", "creationTimestamp"}); });
  if (coordinator_ && std::ranges::count_if(coordinator_->view()->site->cluster.nodes, fleet::is_removed_node) > kPlaceholdersMax)
    stop(false);
  if (!coordinator_)
    if (const auto stored = setup_.state->load())
      for (const auto& [id, stream] : stored->streams) stored_tasks_.insert(stream.task);

  Outcome outcome{.generation = kube::generation_of(fleet)};
  has_resumed_ = has_resumed_ || resume(fleet, tasks, pods, outcome);
  if (has_resumed_) outcome = reconcile_spec(fleet, tasks, pods);
  if (spec_) outcome.applied = std::make_shared<const Json>(write_fleet_spec(*spec_));
  for (const Object& task : tasks) {
    const auto own = outcome.tasks.find(kube::name_of(*task));
    if (own == outcome.tasks.end() || own->second.kind == TaskOutcome::Kind::kApplied) continue;
    const Object earlier = last_valid(*task);
    if (!earlier) continue;
    own->second.last_valid = std::make_shared<const Json>(kube::value_at(*earlier, {"spec"}));
    if (entries_.contains(own->first) && !own->second.reason.empty()) own->second.reason += kStaysInEffect;
  }
  return outcome;
}

bool Reconciler::remove_tasks(const Json& fleet, const std::vector<Object>& pods) {
  // Its Secrets may have been deleted with it, so the last resort is a spec that only finds the nodes.
  const Json applied = applied_spec(fleet);
  const Json& whole = applied.is_object() ? applied : kube::value_at(fleet, {"spec"});
  Json bare = Json::object();
  for (const char* key : {"selector", "nodes", "links"})
    if (whole.contains(key)) bare[key] = whole[key];
  for (const Json& json : {whole, bare}) {
    Result<FleetSpec> spec = read_fleet_spec(json, setup_.secrets);
    if (!spec || !check_nodes_and_links(*spec)) continue;
    spec->models.clear();
    if (Outcome unused; reconcile_with(*spec, {}, pods, unused)) break;
  }
  const auto stored = setup_.state->load();
  return stored && stored->streams.empty();
}

bool Reconciler::resume(const Json& fleet, const std::vector<Object>& tasks, const std::vector<Object>& pods, Outcome& outcome) {
  const Json applied = applied_spec(fleet);
  if (applied.is_null()) return true;
  const Result<FleetSpec> spec = read_fleet_spec(applied, setup_.secrets);
  if (!spec || !check_nodes_and_links(*spec)) return true;
  spec_ = *spec;
  if (applied == kube::value_at(fleet, {"spec"})) return true;
  const bool is_downloading = std::ranges::any_of(spec->models, [&](const ModelSpec& model) {
    const ModelStore::Found found = setup_.models.find(model);
    return found.folder.empty() && found.error.empty();
  });
  if (!reconcile_with(with_sinks_of(*spec, read_fleet_spec(kube::value_at(fleet, {"spec"}), setup_.secrets)), tasks, pods,
                      outcome) ||
      !is_downloading)
    return true;
  outcome.notes.emplace_back("the models of the last valid spec are being downloaded");
  return false;
}

Outcome Reconciler::reconcile_spec(const Json& fleet, const std::vector<Object>& tasks, const std::vector<Object>& pods) {
  Outcome outcome{.generation = kube::generation_of(fleet)};
  const Result<FleetSpec> spec = read_fleet_spec(kube::value_at(fleet, {"spec"}), setup_.secrets);
  Status applied = spec ? check_nodes_and_links(*spec) : spec.error();
  const bool is_readable = applied.has_value();
  if (is_readable) applied = reconcile_with(*spec, tasks, pods, outcome);
  if (applied || setup_.cancel.cancelled()) return outcome;

  std::string reason = applied.error().message;
  bool is_spec_at_fault = !is_readable || (!spec_ && applied.error().code == ErrorCode::kInvalidArgument);
  if (spec_ && (!is_readable || *spec != *spec_)) {
    outcome = {.generation = outcome.generation};
    // A copy: a success assigns spec_.
    if (reconcile_with(FleetSpec(*spec_), tasks, pods, outcome)) {
      is_spec_at_fault = true;
      reason += kStaysInEffect;
    }
  }
  outcome.is_invalid = is_spec_at_fault;
  outcome.needs_retry = outcome.needs_retry || !is_spec_at_fault;
  outcome.notes.insert(outcome.notes.begin(), reason);
  for (const Object& task : tasks)
    outcome.tasks.try_emplace(kube::name_of(*task),
                              TaskOutcome::of(*task, TaskOutcome::Kind::kPending, "its Fleet cannot be applied: " + reason));
  return outcome;
}

Status Reconciler::reconcile_with(const FleetSpec& spec, const std::vector<Object>& tasks, const std::vector<Object>& pods,
                                  Outcome& outcome) {
  // A gateway whose pod is being replaced stays, so that its tasks are down for a while and keep their streams.
  std::set<std::string> named, resources;
  for (const Object& task : tasks) {
    named.merge(nodes_named_by(*task));
    if (const Object earlier = last_valid(*task)) named.merge(nodes_named_by(*earlier));
    resources.insert(kube::name_of(*task));
  }
  std::erase_if(valid_tasks_, [&](const auto& entry) { return !resources.contains(entry.first); });
  Json absent = Json::array();
  const bool has_same_nodes = spec_ && spec_->labels == spec.labels && spec_->nodes == spec.nodes;
  for (const Json& node : nodes_)
    if (has_same_nodes && node["tier"] != "cloud" && named.contains(kube::text_at(node, {"name"}))) absent.push_back(node);
  TIDELINE_TRY(PodCluster cluster, pod_cluster(spec, pods, absent));
  Site site{.spec = spec, .cluster = std::move(cluster)};
  site.resources = std::move(resources);
  outcome.nodes = site.cluster.nodes.size();
  outcome.notes = site.cluster.notes;
  std::vector<ModelSpec> models;
  find_models(site, models, outcome);

  const std::vector<Candidate> candidates = read_tasks(site, tasks, outcome);
  find_fallbacks(site, tasks, candidates);
  Status converged;
  if (site.cluster.nodes.empty()) {
    outcome.notes.push_back(fmt::format("no running pod has the label {} and those of spec.selector", kTierLabel));
    stop(true);
    entries_.clear();
  } else {
    converged = converge(site, candidates);
  }
  for (const Candidate& task : candidates) {
    if (is_applied(task)) {
      valid_tasks_[task.name] = task.resource;
      continue;
    }
    TaskOutcome& own = outcome.tasks.at(task.name);
    const Rejection* const rejection = rejection_of(task);
    own.kind = rejection != nullptr ? TaskOutcome::Kind::kInvalid : TaskOutcome::Kind::kPending;
    own.reason = rejection != nullptr ? rejection->reason
                 : converged          ? ""
                                      : "its Fleet cannot be applied: " + converged.error().message;
    outcome.needs_retry = outcome.needs_retry || rejection == nullptr;
  }
  TIDELINE_CHECK_OK(converged);
  if (coordinator_ && !unused_sink_.empty()) outcome.notes.push_back(unused_sink_);
  spec_ = spec;
  spec_->models = std::move(models);
  nodes_ = std::move(site.cluster.nodes);
  return {};
}

void Reconciler::find_models(Site& site, std::vector<ModelSpec>& used, Outcome& outcome) const {
  for (const ModelSpec& wanted : site.spec.models) {
    const ModelSpec* model = &wanted;
    ModelStore::Found found = setup_.models.find(wanted);
    if (found.folder.empty()) {
      std::string why = found.error.empty() ? fmt::format("model '{}' is being downloaded", wanted.name)
                                            : fmt::format("model '{}': {}", wanted.name, found.error);
      const bool has_failed = !found.error.empty();
      outcome.needs_retry = outcome.needs_retry || has_failed;
      for (std::size_t i = 0; spec_ && i < spec_->models.size(); ++i) {
        if (spec_->models[i].name != wanted.name) continue;
        model = &spec_->models[i];
        found = setup_.models.find(*model);
      }
      if (!found.folder.empty()) why += "; its previous version stays in use";
      if (has_failed || !found.folder.empty()) outcome.notes.push_back(why);
      if (found.folder.empty()) {
        // It stays the last valid version, although this operator lacks it.
        if (model != &wanted) used.push_back(*model);
        site.missing[wanted.name] = std::move(why);
        continue;
      }
    }
    site.models[model->name] = model_entry(*model, found.folder);
    used.push_back(*model);
  }
}

// kNotFound: it waits for a node or a model.
Result<Reconciler::Candidate> Reconciler::read_task(const Site& site, const Object& task) const {
  TIDELINE_TRY(const Json entry, read_task_spec(*task, setup_.secrets));
  Candidate candidate{.name = kube::name_of(*task),
                      .entry = kube::text_of(entry),
                      .kind = kind_of_entry(entry),
                      .models = models_named_by(entry),
                      .resource = task};
  std::vector<std::string> models;
  for (const std::string& model : candidate.models) {
    if (const auto missing = site.missing.find(model); missing != site.missing.end()) return not_yet(missing->second);
    if (const auto ready = site.models.find(model); ready != site.models.end()) models.push_back(ready->second);
  }
  // So that the reader's error can suggest a name.
  if (models.size() < candidate.models.size()) {
    models.clear();
    for (const ModelSpec& model : site.spec.models) models.push_back(model_entry(model, ""));
  }
  const Cluster& cluster = site.cluster.cluster;
  for (const std::string& node : nodes_named_by(*task))
    if (node_index(cluster, node) == cluster.nodes.size())
      return not_yet(fmt::format("its Fleet has no node '{}'", printable(node)));
  const auto cluster_of = [&](const std::string&) -> Result<Cluster> { return cluster; };
  const auto alone =
      fleet::parse_fleet(fleet_file_text(site.spec.settings, models, {candidate.entry}), kTaskFile, cluster_of, true);
  if (!alone) return Error{ErrorCode::kInvalidArgument, as_resource_error(alone.error(), "tasks[0]", "spec").message};
  for (const fleet::FleetTask& member : alone->tasks) candidate.members.push_back(member.name);
  return candidate;
}

std::vector<Reconciler::Candidate> Reconciler::read_tasks(const Site& site, const std::vector<Object>& tasks,
                                                          Outcome& outcome) const {
  std::vector<Candidate> candidates;
  std::set<std::string> names;
  for (const Object& task : tasks) {
    Result<Candidate> read = read_task(site, task);
    std::vector<std::string> members = read ? read->members : std::vector<std::string>();
    const auto taken = std::ranges::find_if(members, [&](const std::string& name) { return names.contains(name); });
    if (taken != members.end())
      read = Error{ErrorCode::kInvalidArgument, fmt::format("an older Task already has a task named '{}'", *taken)};
    if (read && names.size() + members.size() > limits::kCoordinatedTasksMax)
      read = Error{ErrorCode::kInvalidArgument,
                   fmt::format("a Fleet has at most {} tasks: divide the site into several", limits::kCoordinatedTasksMax)};
    TaskOutcome& own = outcome.tasks[kube::name_of(*task)];
    if (!read) {
      using enum TaskOutcome::Kind;
      own = TaskOutcome::of(*task, read.error().code == ErrorCode::kNotFound ? kPending : kInvalid, read.error().message);
      continue;
    }
    names.insert(members.begin(), members.end());
    own = TaskOutcome::of(*task, TaskOutcome::Kind::kApplied, "");
    own.members = std::move(members);
    candidates.push_back(std::move(*read));
  }
  return candidates;
}

Object Reconciler::last_valid(const Json& task) const {
  const auto known = valid_tasks_.find(kube::name_of(task));
  const bool is_known = known != valid_tasks_.end() && kube::uid_of(*known->second) == kube::uid_of(task);
  Json spec = is_known ? kube::value_at(*known->second, {"spec"}) : applied_spec(task);
  if (kube::text_at(spec, {"fleet"}) != fleet_of(task) || spec == kube::value_at(task, {"spec"})) return nullptr;
  Json earlier = task;
  earlier["spec"] = std::move(spec);
  return std::make_shared<const Json>(std::move(earlier));
}

void Reconciler::find_fallbacks(Site& site, const std::vector<Object>& tasks, const std::vector<Candidate>& candidates) const {
  std::map<std::string, std::string> owners;  // the resource of each task
  for (const Candidate& candidate : candidates)
    for (const std::string& member : candidate.members) owners[member] = candidate.name;
  for (const Object& task : tasks) {
    const Object earlier = last_valid(*task);
    if (!earlier) continue;
    Result<Candidate> read = read_task(site, earlier);
    const auto claim = [&](const std::string& member) {
      return owners.try_emplace(member, read->name).first->second == read->name;
    };
    if (read && std::ranges::all_of(read->members, claim) && owners.size() <= limits::kCoordinatedTasksMax)
      site.fallbacks.emplace(kube::name_of(*task), std::move(*read));
  }
}

bool Reconciler::is_applied(const Candidate& task) const {
  const auto found = entries_.find(task.name);
  return coordinator_ && found != entries_.end() && found->second == task.entry;
}

const Reconciler::Rejection* Reconciler::rejection_of(const Candidate& task) const {
  const auto found = rejected_.find(task.name);
  return found != rejected_.end() && found->second.entry == task.entry ? &found->second : nullptr;
}

Status Reconciler::converge(Site& site, const std::vector<Candidate>& candidates) {
  const std::string under = kube::text_of(Json::array({site.spec.settings, site.models}));
  const SteadyTime now = std::chrono::steady_clock::now();
  const bool has_changed = std::exchange(rejected_under_, under) != under;
  std::erase_if(rejected_, [&](const auto& entry) { return has_changed || now >= entry.second.retry_at; });
  Candidates accepted, suspects;
  for (const Candidate& task : candidates)
    if (rejection_of(task) == nullptr) (is_applied(task) ? accepted : suspects).push_back(&task);
  Candidates all = accepted;
  all.insert(all.end(), suspects.begin(), suspects.end());
  Status applied = apply(site, std::move(all));
  if (applied || applied.error().code == ErrorCode::kCancelled) return applied;
  if (!suspects.empty()) applied = apply(site, accepted);
  // A spec that was valid for an earlier leader may be so no longer.
  if (!applied && std::erase_if(site.fallbacks, [&](const auto& entry) { return !is_applied(entry.second); }) > 0)
    applied = apply(site, accepted);
  TIDELINE_CHECK_OK(applied);
  std::map<std::string, std::string> faulty_kinds;
  bisect(site, accepted, std::move(suspects), faulty_kinds);
  return {};
}

void Reconciler::bisect(Site& site, Candidates& accepted, Candidates suspects, std::map<std::string, std::string>& faulty_kinds) {
  const auto reject = [&](const Candidate& task, const std::string& reason) {
    rejected_[task.name] = {task.entry, reason, std::chrono::steady_clock::now() + kRejectionRetry};
  };
  std::erase_if(suspects, [&](const Candidate* task) {
    const auto known = faulty_kinds.find(task->kind);
    if (known != faulty_kinds.end()) reject(*task, known->second);
    return known != faulty_kinds.end();
  });
  if (suspects.empty() || site.attempts >= kAttemptsMax) return;
  Candidates all = accepted;
  all.insert(all.end(), suspects.begin(), suspects.end());
  const Status applied = apply(site, all);
  if (applied) accepted = std::move(all);
  if (applied || applied.error().code == ErrorCode::kCancelled) return;
  if (suspects.size() > 1) {
    const auto middle = suspects.begin() + static_cast<std::ptrdiff_t>(suspects.size() / 2);
    bisect(site, accepted, {suspects.begin(), middle}, faulty_kinds);
    bisect(site, accepted, {middle, suspects.end()}, faulty_kinds);
    return;
  }
  const Candidate& task = *suspects.front();
  const std::string& reason = applied.error().message;
  log(LogLevel::kWarning, fmt::format("Task '{}' is invalid: {}", task.name, printable(reason, 1024)));
  reject(task, reason);
  // A broken model would otherwise cost two reloads for each of its tasks.
  if (applied.error().reason == ErrorReason::kModelUnusable) faulty_kinds[task.kind] = reason;
}

Status Reconciler::apply(Site& site, Candidates tasks) {
  for (const auto& [name, fallback] : site.fallbacks)
    if (std::ranges::count(tasks, name, &Candidate::name) == 0) tasks.push_back(&fallback);
  std::ranges::sort(tasks, {}, &Candidate::name);
  std::set<std::string> left_out = site.resources, members, used, withheld;
  std::vector<std::string> entries, models;
  for (const Candidate* task : tasks) {
    left_out.erase(task->name);
    members.insert(task->members.begin(), task->members.end());
    entries.push_back(task->entry);
    used.insert(task->models.begin(), task->models.end());
  }
  // Only those in use, so that a model that cannot be loaded is the fault of its tasks.
  for (const std::string& model : used) models.push_back(site.models.at(model));
  for (const std::string& task : stored_tasks_)
    if (!members.contains(task) && is_of_resource(task, left_out)) withheld.insert(task);
  const std::string text = fleet_file_text(site.spec.settings, models, entries);
  const Sha256 hash = sha256(fmt::format("{}{}{}", text, site.cluster.text, fmt::join(withheld, " ")));
  if (hash == applied_) return {};

  ++site.attempts;
  const std::string file = setup_.folder + "/fleet.yaml";
  TIDELINE_CHECK_OK(make_folders(setup_.folder));
  TIDELINE_CHECK_OK(write_file_atomic(setup_.folder + "/cluster.yaml", site.cluster.text));
  TIDELINE_CHECK_OK(write_private_file(file, text));
  Result<fleet::Fleet> parsed = fleet::load_partial_fleet(file);
  if (!parsed) return as_resource_error(parsed.error(), "", "");
  const Status sinks_fit = fleet::check_fleet_zones(*parsed);
  const auto running = coordinator_ ? coordinator_->view() : nullptr;
  if (running) *parsed = fleet::with_node_indices_of(running->site->cluster, std::move(*parsed));
  Cluster cluster = parsed->cluster;
  hide_offline_nodes(parsed->cluster, site.cluster.unready, running.get());
  TIDELINE_TRY(fleet::CoordinatorSetup next, setup_.load(std::move(*parsed), setup_.cancel));
  next.fleet.cluster = std::move(cluster);
  next.file_sha256 = sha256(text).hex();
  next.spool_prefix = setup_.spool_folder + "/events";
  next.store = setup_.state;
  next.leadership = setup_.leadership;
  next.withheld_tasks = std::move(withheld);
  if (coordinator_) {
    TIDELINE_CHECK_OK(coordinator_->reload(std::move(next), setup_.cancel));
    ++reloads_;
  } else {
    TIDELINE_TRY(auto started, fleet::Coordinator::start(std::move(next), setup_.transport, {.cancel = setup_.cancel}));
    const std::lock_guard lock(mutex_);
    coordinator_ = std::move(started);
  }
  applied_ = hash;
  unused_sink_ = sinks_fit ? "" : "a sink of the Fleet fits none of its Tasks: " + sinks_fit.error().message;
  entries_.clear();
  for (const Candidate* task : tasks) entries_[task->name] = task->entry;
  return {};
}

}  // namespace tideline::fleet_operator
