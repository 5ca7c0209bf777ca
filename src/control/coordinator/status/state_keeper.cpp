#include "control/coordinator/status/state_keeper.h"

#include <utility>

#include "control/coordinator/stored_routes.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kSnapshotPeriod{500};
// A snapshot and its view copy all tasks, which is most of the idle cost of a large fleet.
constexpr std::size_t kFrequentSnapshotTasksMax = 500;
// The time between writes of request statistics alone. Each write is several pages and a sync, which wears out a memory card.
constexpr std::chrono::seconds kStatisticsPeriod{60};

}  // namespace

Result<StoredFleet> StateKeeper::open() {
  store_ = wanted_.setup().store;
  if (!store_) {
    TIDELINE_TRY(store_, FleetStore::open(wanted_.setup().state_file));
  }
  TIDELINE_TRY(StoredFleet stored, store_->load());
  const auto at_start = std::make_shared<StoredFleet>();
  at_start->seconds = stored.seconds;
  at_start->used = stored.used;
  at_start->sinks = stored.sinks;
  at_start_ = at_start;
  return stored;
}

void StateKeeper::take_snapshot() {
  snapshot_at_ = wanted_.setup().clock->now();
  StoredFleet stored{.owner = io_.owner(),
                     .streams = {},
                     .file_sha256 = wanted_.setup().file_sha256,
                     .used = {},
                     .tasks = {},
                     .plan_inputs_sha256 = wanted_.plan_inputs(),
                     .arrivals = online_.history()};
  io_.streams().save_to(stored);
  for (const auto& task : wanted_.tasks()) {
    stored.tasks.push_back({.name = task->name(),
                            .spec = task->spec,
                            .blocks = {},
                            .removed = task->is_removed,
                            .counters = task->io.tally->counters(),
                            .model_sha256 = wanted_.model_of(task->task)->key,
                            .tile_nodes = task->assigned.tile_nodes,
                            .verdict = task->assigned.verdict});
    if (const auto& home = task->assigned.home)
      store_placement(wanted_.fleet(), costs_.profiles(), task->task, *home, stored.tasks.back());
  }
  for (const UnfitTask& task : wanted_.unfit_tasks()) stored.tasks.push_back(task.stored);
  sinks_ = update_totals(stored);
  snapshot_ = std::make_shared<const StoredFleet>(std::move(stored));
}

std::vector<answers::SinkStatus> StateKeeper::update_totals(StoredFleet& stored) const {
  stored.seconds = at_start_->seconds + std::chrono::duration<double>(wanted_.setup().clock->now() - started_at_).count();
  stored.used = io_.use().used();
  std::vector<answers::SinkStatus> sinks = io_.publisher().sink_statuses();
  for (answers::SinkStatus& sink : sinks) {
    if (sink.id.empty()) continue;
    if (const auto before = at_start_->sinks.find(sink.id); before != at_start_->sinks.end()) {
      sink.delivered += before->second.delivered;
      sink.lost += before->second.lost;
      if (sink.last_error.empty()) sink.last_error = before->second.last_error;
    }
    stored.sinks[sink.id] = {.delivered = sink.delivered, .lost = sink.lost, .last_error = sink.last_error};
  }
  // Nodes store the counters of their own sinks.
  for (answers::SinkStatus& sink : io_.streams().sink_statuses()) sinks.push_back(std::move(sink));
  return sinks;
}

Status StateKeeper::save() {
  take_snapshot();
  return write_snapshot();
}

Status StateKeeper::write_snapshot() {
  written_at_ = wanted_.setup().clock->now();
  Status written = store_->save(*snapshot_);
  error_ = written ? "" : written.error().message;
  return written;
}

bool StateKeeper::save_if_due(bool is_requested) {
  const SteadyTime now = wanted_.setup().clock->now();
  const auto period = (wanted_.tasks().size() > kFrequentSnapshotTasksMax ? 2 : 1) * kSnapshotPeriod;
  // A client that polls causes at most two writes a second.
  const bool is_new = now - snapshot_at_ > period || (is_requested && now - written_at_ > kSnapshotPeriod);
  if (!is_new && !is_requested) return false;
  io_.commit_inputs();
  if (is_new) take_snapshot();
  if (is_requested || !error_.empty() || now - written_at_ > kStatisticsPeriod || store_->differs_beyond_statistics(*snapshot_))
    (void)write_snapshot();
  return true;
}

}  // namespace tideline::fleet
