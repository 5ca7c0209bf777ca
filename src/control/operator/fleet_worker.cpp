#include "control/operator/fleet_worker.h"

#include <algorithm>
#include <filesystem>
#include <random>
#include <utility>

#include <fmt/format.h>

#include "control/dashboard/fleet_metrics.h"
#include "control/operator/demand_metrics.h"
#include "control/operator/resource_marks.h"
#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::fleet_operator {
namespace {

constexpr std::chrono::milliseconds kWorkerTick{100};
// Changes are applied when none has come for the first time, and at the latest after the second.
constexpr std::chrono::milliseconds kBurstPause{300}, kBurstMax{3'000};
// Mounted Secrets change without an event.
constexpr std::chrono::seconds kResyncPeriod{30};
constexpr std::chrono::milliseconds kFirstRetry{500};
constexpr std::chrono::milliseconds kReportPeriod{500}, kReportRetryMax{5'000};
// Of Tasks, before the state and the Fleet get their turn again.
constexpr int kWritesPerRound = 200;
// A round writes from one view, which goes stale while a slow API server takes its writes.
constexpr std::chrono::seconds kRoundTime{2};
constexpr std::chrono::seconds kFlushTimeout{10}, kLastFlushTimeout{2};
// An operator that lacks a fleet's models leaves its Lease to the others for this much longer.
constexpr std::chrono::milliseconds kUnreadyHesitation{2'000};
// How long a deletion waits for unreachable nodes and failing sinks.
constexpr std::chrono::seconds kFinalizeTime{30};
constexpr std::size_t kNewsBytesMax = 4096;

}  // namespace

FleetWorker::FleetWorker(const Shared& shared, const Json& fleet)
    : shared_(shared),
      name_(kube::name_of(fleet)),
      uid_(kube::uid_of(fleet)),
      folder_(fmt::format("{}/fleets/{}", shared.settings.cache, sha256(uid_).hex().substr(0, 16))),
      metadata_(owned_metadata(fleet)) {
  kube::Election::Settings settings{
      .path = shared_.paths.leases,
      .metadata = metadata_,
      .identity = shared_.settings.identity,
      .duration = shared_.settings.lease_duration,
      .watched = [this] { return shared_.leases.find(kube::text_at(metadata_, {"name"})); },
      .hesitation = [this] { return shared_.hesitation() + (can_lead_ ? 0 : 1) * kUnreadyHesitation; },
      .turn = &shared_.turn,
      .on_term = [this](std::uint64_t term) { on_term(term); }};
  election_ = std::make_unique<kube::Election>(shared_.client, std::move(settings));
  thread_ = std::thread([this] { run(); });
}

FleetWorker::~FleetWorker() {
  stop(false);
  thread_.join();
  election_.reset();
  if (term_ != 0) --shared_.fleets_led;
  if (std::error_code unknown; is_deleted_) std::filesystem::remove_all(folder_, unknown);
}

void FleetWorker::note(LogLevel level, std::string_view message) const {
  log(level, fmt::format("fleet '{}': {}", name_, printable(message, kNewsBytesMax)));
}

void FleetWorker::wake() {
  const std::lock_guard lock(mutex_);
  last_change_ = std::chrono::steady_clock::now();
  first_change_ = first_change_.value_or(last_change_);
}

void FleetWorker::stop(bool is_deleted) {
  const std::lock_guard lock(mutex_);
  is_stopping_ = true;
  is_deleted_ = is_deleted_ || is_deleted;
  term_ends_.cancel();
  changed_.notify_all();
}

void FleetWorker::on_term(std::uint64_t term) {
  note(LogLevel::kInfo, term == 0 ? "another coordinator has the lease" : fmt::format("leading, in term {}", term));
  const std::lock_guard lock(mutex_);
  shared_.fleets_led += int{term != 0} - int{term_ != 0};
  term_ = term;
  std::exchange(term_ends_, CancelToken()).cancel();
  changed_.notify_all();
}

bool FleetWorker::wait_for_changes() {
  std::unique_lock lock(mutex_);
  if (!is_stopping_) changed_.wait_for(lock, kWorkerTick);
  const SteadyTime now = std::chrono::steady_clock::now();
  if (!first_change_ || (now - last_change_ < kBurstPause && now - *first_change_ < kBurstMax)) return false;
  first_change_.reset();
  return true;
}

Object FleetWorker::present_fleet() const {
  Object fleet = shared_.fleets.find(name_);
  return fleet && kube::uid_of(*fleet) == uid_ ? fleet : nullptr;
}

std::vector<Object> FleetWorker::present_tasks() const {
  return shared_.tasks.select([&](const Json& task) { return fleet_of(task) == name_ && !kube::is_terminating(task); });
}

void FleetWorker::run() {
  Backoff backoff(kFirstRetry, kReportRetryMax);
  LogLimit failures;
  for (SteadyTime due{};;) {
    std::unique_lock lock(mutex_);
    if (is_stopping_) return;
    const Tenure tenure{.term = term_, .cancel = term_ends_, .state = nullptr, .reconciler = nullptr};
    lock.unlock();
    Status led = Error{ErrorCode::kOverloaded, "out of memory or threads"};
    if (tenure.term == 0 || tenure.cancel.cancelled()) {
      if (!wait_for_changes() && std::chrono::steady_clock::now() < due) continue;
      guarded("preparing to lead a fleet", [&] { fetch_models(); });
      due = std::chrono::steady_clock::now() + (can_lead_ ? kResyncPeriod : kFirstRetry);
      backoff.reset();
    } else if (!guarded("leading a fleet", [&] { led = lead(tenure); }) || !led) {
      if (!tenure.cancel.cancelled() && failures.allow(std::chrono::steady_clock::now()))
        note(LogLevel::kWarning, led.error().message + "; retrying");
      (void)tenure.cancel.wait_for(backoff.next());
    }
  }
}

void FleetWorker::fetch_models() {
  const Object fleet = present_fleet();
  if (!fleet) return;
  bool has_all = true;
  const auto fetch = [&](const Json& json, bool is_needed) {
    const auto spec = read_fleet_spec(json, shared_.settings.secrets);
    if (!spec || kube::is_terminating(*fleet)) return;
    for (const ModelSpec& model : spec->models) {
      const ModelStore::Found found = shared_.models.find(model);
      if (!is_needed || !found.folder.empty()) continue;
      has_all = false;
      if (!found.error.empty() && missing_models_.allow(std::chrono::steady_clock::now()))
        note(LogLevel::kWarning, fmt::format("not ready to lead: model '{}': {}; retrying", model.name, found.error));
    }
  };
  const Json applied = applied_spec(*fleet);
  fetch(applied, true);
  // A model that no leader has had must not hold up a rollout. A stored status may not say which the leader has.
  fetch(kube::value_at(*fleet, {"spec"}), applied.is_null() && kube::text_at(*fleet, {"status", "state"}) == "running");
  can_lead_ = has_all;
}

Status FleetWorker::lead(Tenure tenure) {
  TIDELINE_TRY(tenure.state, ApiState::open(shared_.client, shared_.paths.config_maps, metadata_, tenure.cancel));
  TIDELINE_CHECK_OK(make_folders(folder_));
  // What an earlier term has left in its spools, the leaders since have fetched from the nodes again.
  TIDELINE_TRY(const TempFolder spools, TempFolder::make("spools", folder_));
  const auto lease = [election = election_.get(), term = tenure.term] {
    if (election->is_confirmed(term)) return fleet::LeaseState::kHeld;
    return election->term() == term ? fleet::LeaseState::kUnconfirmed : fleet::LeaseState::kLost;
  };
  const auto owed_leaves = tenure.state->open_owed_leaves([lease] { return lease() == fleet::LeaseState::kHeld; });
  // Before any stream starts. After a failure report() tries again.
  (void)write_marks(tenure, nullptr);
  std::random_device random;
  const std::uint64_t holder = std::uniform_int_distribution<std::uint64_t>(1)(random);
  tenure.reconciler = std::make_shared<Reconciler>(Reconciler::Setup{
      .folder = folder_,
      .spool_folder = spools.path(),
      .secrets = shared_.settings.secrets,
      .load = shared_.settings.load,
      .transport = shared_.transport,
      .models = shared_.models,
      .state = tenure.state,
      .leadership = {.owner = uid_, .term = tenure.term, .holder = holder, .lease = lease, .owed_leaves = owed_leaves},
      .cancel = tenure.cancel});
  std::thread reporter([&] { report(tenure); });
  std::unique_lock lock(mutex_);
  reconciler_ = tenure.reconciler;
  lock.unlock();
  while (!guarded("supervising a fleet", [&] { supervise(tenure); })) (void)tenure.cancel.wait_for(kFirstRetry);
  reporter.join();
  lock.lock();
  reconciler_.reset();
  outcome_.reset();
  const bool is_deleted = is_deleted_;
  lock.unlock();
  tenure.reconciler->stop(is_deleted);
  // With how far the results are delivered, so that the next leader repeats none.
  if (!is_deleted && election_->is_confirmed(tenure.term))
    if (const Status stored = tenure.state->flush(kLastFlushTimeout, CancelToken()); !stored)
      note(LogLevel::kWarning, stored.error().message);
  return {};
}

// Until the term ends.
void FleetWorker::supervise(const Tenure& tenure) {
  Backoff retries(kFirstRetry, kResyncPeriod), restarts(kFirstRetry, kResyncPeriod);
  for (SteadyTime due{}; !tenure.cancel.cancelled();) {
    const auto coordinator = tenure.reconciler->coordinator();
    if (const auto failure = coordinator ? coordinator->failure() : std::nullopt) {
      if (const std::uint64_t refusing = coordinator->refusing_term(); refusing != 0) {
        note(LogLevel::kWarning, fmt::format("a node is at term {}, and refuses term {}", refusing, tenure.term));
        // Usually the Lease is lost. If it is not, it has been deleted and has begun to count anew.
        election_->outbid(refusing);
        return tenure.cancel.cancel();
      }
      note(LogLevel::kWarning, failure->message + "; restarting the coordinator");
      tenure.reconciler->stop(false);
      due = std::chrono::steady_clock::now() + restarts.next();
    }
    if (std::chrono::steady_clock::now() < due && !wait_for_changes()) continue;
    const Object fleet = present_fleet();
    if (!fleet) {
      (void)tenure.cancel.wait_for(kWorkerTick);
      continue;
    }
    fetch_models();
    if (kube::is_terminating(*fleet)) return finalize(tenure);
    auto outcome = std::make_shared<const Outcome>(tenure.reconciler->reconcile(*fleet, present_tasks(), shared_.pods.select()));
    if (tenure.cancel.cancelled()) return;
    if (!outcome->needs_retry) retries.reset();
    due = std::chrono::steady_clock::now() + (outcome->needs_retry ? retries.next() : kResyncPeriod);
    const std::lock_guard lock(mutex_);
    for (const std::string& line : outcome->notes)
      if (!outcome_ || std::ranges::count(outcome_->notes, line) == 0) note(LogLevel::kWarning, line);
    outcome_ = std::move(outcome);
  }
}

void FleetWorker::finalize(const Tenure& tenure) {
  const SteadyTime deadline = std::chrono::steady_clock::now() + kFinalizeTime;
  for (Object fleet = present_fleet(); fleet && !tenure.reconciler->remove_tasks(*fleet, shared_.pods.select());) {
    if (tenure.cancel.wait_for(kFirstRetry)) return;
    if (std::chrono::steady_clock::now() < deadline) continue;
    note(LogLevel::kWarning, "it is deleted although a node or a sink has not responded; undelivered results are lost");
    break;
  }
  tenure.reconciler->stop(true);
  LogLimit failures;
  Backoff backoff(kFirstRetry, kReportRetryMax);
  for (std::chrono::milliseconds delay{0}; !tenure.cancel.wait_for(delay); delay = backoff.next()) {
    const Object fleet = present_fleet();
    if (!fleet) continue;
    const Result<bool> removed = set_finalizer(shared_.client, shared_.paths.fleets, *fleet, false, tenure.cancel);
    if (!removed && !tenure.cancel.cancelled() && failures.allow(std::chrono::steady_clock::now()))
      note(LogLevel::kWarning, fmt::format("cannot remove the finalizer: {}; retrying", removed.error().message));
  }
}

Status FleetWorker::write_marks(const Tenure& tenure, const Outcome* outcome) {
  const Object fleet = present_fleet();
  if (!fleet || kube::is_terminating(*fleet)) return {};
  TIDELINE_CHECK_OK(set_finalizer(shared_.client, shared_.paths.fleets, *fleet, true, tenure.cancel));
  if (outcome == nullptr) return {};
  if (outcome->applied)
    TIDELINE_CHECK_OK(set_applied_spec(shared_.client, shared_.paths.fleets, *fleet, *outcome->applied, tenure.cancel));
  const SteadyTime round_ends = std::chrono::steady_clock::now() + kRoundTime;
  for (const Object& task : present_tasks()) {
    if (std::chrono::steady_clock::now() >= round_ends || !election_->is_confirmed(tenure.term)) break;
    const auto own = outcome->tasks.find(kube::name_of(*task));
    if (own == outcome->tasks.end() || own->second.uid != kube::uid_of(*task)) continue;
    const Object& spec = own->second.last_valid;
    TIDELINE_CHECK_OK(set_applied_spec(shared_.client, shared_.paths.tasks, *task, spec ? *spec : Json(), tenure.cancel));
  }
  return {};
}

void FleetWorker::report(const Tenure& tenure) {
  StatusWriter fleets(shared_.client, shared_.paths.fleets), tasks(shared_.client, shared_.paths.tasks);
  Backoff backoff(kReportPeriod, kReportRetryMax);
  LogLimit failures;
  for (std::chrono::milliseconds delay = kReportPeriod; !tenure.cancel.wait_for(delay);)
    guarded("writing a fleet's statuses", [&] {
      if (const auto coordinator = tenure.reconciler->coordinator())
        for (const std::string& line : coordinator->take_news()) note(LogLevel::kInfo, line);
      // Otherwise the objects may be the next leader's.
      if (!election_->is_confirmed(tenure.term)) return;
      // First, so that what a status reports has been stored.
      std::unique_lock lock(mutex_);
      const std::shared_ptr<const Outcome> outcome = outcome_;
      lock.unlock();
      const Status stored = tenure.state->flush(kFlushTimeout, tenure.cancel);
      const Status marked = write_marks(tenure, outcome.get());
      const Status written = write_statuses(tenure, outcome.get(), fleets, tasks, marked);
      if (stored && marked && written) backoff.reset();
      delay = stored && marked && written ? kReportPeriod : backoff.next();
      if (!written && !tenure.cancel.cancelled() && failures.allow(std::chrono::steady_clock::now()))
        note(LogLevel::kWarning, fmt::format("cannot write statuses: {}; retrying", written.error().message));
    });
}

Status FleetWorker::write_statuses(const Tenure& tenure, const Outcome* outcome, StatusWriter& fleets, StatusWriter& tasks,
                                   const Status& marked) {
  const Object fleet = present_fleet();
  if (!fleet || kube::is_terminating(*fleet)) return {};
  FleetSummary summary{.leader = shared_.settings.identity, .term = tenure.term};
  const auto coordinator = tenure.reconciler->coordinator();
  const auto view = coordinator ? coordinator->view() : std::make_shared<const fleet::FleetView>();
  TaskViews views;
  for (const fleet::TaskView& task : view->tasks) views[task.task.name] = &task;
  if (!marked) summary.notes.push_back("cannot store the finalizer or a last valid spec: " + marked.error().message);
  if (!view->state_error.empty()) summary.notes.push_back(view->state_error);
  for (const answers::SinkStatus& sink : view->sinks)
    if (!sink.error.empty()) summary.notes.push_back(fmt::format("sink {}: {}", sink.name, sink.error));
  const Outcome loading{.generation = kube::generation_of(*fleet), .notes = {"starting"}};
  int writes = 0;
  bool is_cut_short = false;
  const SteadyTime round_ends = std::chrono::steady_clock::now() + kRoundTime;
  const std::vector<Object> present = present_tasks();
  for (const Object& task : present) {
    const WantedStatus status = task_status(*task, outcome != nullptr ? *outcome : loading, views);
    ++summary.tasks;
    summary.running += status.fields["state"] == "running" ? 1U : 0U;
    summary.transient += status.is_transient ? 1U : 0U;
    if (is_cut_short) continue;
    if (!election_->is_confirmed(tenure.term)) return {};
    TIDELINE_TRY(const bool has_written, tasks.write(*task, status, tenure.cancel, present.size()));
    is_cut_short = has_written && (++writes == kWritesPerRound || std::chrono::steady_clock::now() >= round_ends);
  }
  // The Fleet's status comes last, so that whoever waits for it finds those of its Tasks.
  if (is_cut_short) return {};
  tasks.forget_others();
  TIDELINE_CHECK_OK(fleets.write(*fleet, fleet_status(outcome != nullptr ? *outcome : loading, summary), tenure.cancel));
  return {};
}

void FleetWorker::add_metrics(metrics::Exposition& out) const {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<Reconciler> reconciler = reconciler_;
  const std::uint64_t term = term_;
  lock.unlock();
  out.set_common_labels({{"fleet", name_}});
  out.add(metrics::GaugeName{"tideline_operator_leader", "1 while this operator leads the fleet."}, {}, term != 0 ? 1 : 0);
  if (reconciler) {
    out.add(metrics::GaugeName{"tideline_operator_term", "The term in which it leads the fleet."}, {}, static_cast<double>(term));
    out.add(metrics::CounterName{"tideline_operator_reloads_total", "Changes of resources and pods applied in this term."}, {},
            reconciler->reloads());
    if (const auto coordinator = reconciler->coordinator()) {
      const auto view = coordinator->view();
      page::add_fleet_metrics(*view, out);
      add_demand_metrics(*view, out);
    }
  }
  out.set_common_labels({});
}

}  // namespace tideline::fleet_operator
