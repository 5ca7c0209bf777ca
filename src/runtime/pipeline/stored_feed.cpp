#include "runtime/pipeline/stored_feed.h"

#include <algorithm>
#include <random>

#include <fmt/format.h>
#include <input.pb.h>

#include "core/base/hash.h"
#include "core/base/log.h"
#include "core/platform/wall_time.h"
#include "core/tensor/lists.h"
#include "runtime/pipeline/input_spool.h"

namespace tideline {
namespace {

// Between commits of an account alone, which spares a memory card.
constexpr std::chrono::seconds kAccountPeriod{2};
// As many as one source can have.
constexpr std::size_t kStaleSubscriptionsMax = kSignalFieldsMax;
// Stored times are limited to about thirty years, so that their sums cannot overflow.
constexpr std::int64_t kStoredMsMax = 1'000'000'000'000;

std::string random_name() {
  std::random_device random;
  return fmt::format("{:08x}{:08x}", random(), random());
}

void stamp(proto::InputRecord& record) {
  record.set_clock_ns(Nanos(std::chrono::steady_clock::now().time_since_epoch()).count());
  record.set_wall_ms(wall_ms());
}

// As a log of one record. Logs are joined by joining their bytes.
std::string log_of(proto::InputRecord& record) {
  proto::InputLog log;
  log.add_records()->Swap(&record);
  std::string bytes = log.SerializeAsString();
  log.mutable_records(0)->Swap(&record);
  return bytes;
}

QueuePosition last_position(const proto::InputLog& log) {
  const auto record = std::find_if(log.records().rbegin(), log.records().rend(), std::mem_fn(&proto::InputRecord::has_position));
  if (record == log.records().rend()) return {};
  const proto::InputPosition& from = record->position();
  QueuePosition position{
      .settled_to = from.settled_to(),
      .account = {.answered = from.answered(), .filtered = from.filtered(), .queued = from.queued(), .lost = from.lost()}};
  for (int i = 0; i + 1 < from.open_size(); i += 2) position.open[from.open(i + 1)] = from.open(i);
  return position;
}

// Of the readings that follow the last position, as after a crash. An estimate, for when they cannot be replayed.
std::uint64_t windows_since_position(const proto::InputLog& log) {
  std::uint64_t readings = 0;
  for (auto record = log.records().rbegin(); record != log.records().rend() && !record->has_position(); ++record)
    for (const proto::InputMessage& message : record->messages()) readings += static_cast<std::uint64_t>(message.readings_size());
  return readings == 0 ? 0
                       : 1 + (readings - 1) / std::max<std::uint64_t>(1, log.records(0).checkpoint().readings().rules().hop());
}

// The readings that follow must not complete the log's partial windows and joins.
void add_gap(proto::InputLog& log) {
  const proto::InputRecord& last = *log.records().rbegin();
  proto::InputRecord gap;
  gap.set_clock_ns(last.clock_ns());
  gap.set_wall_ms(last.wall_ms());
  gap.set_is_gap(true);
  log.add_records()->Swap(&gap);
}

// Only the wall clock knows how long the process was down.
std::chrono::milliseconds time_since(const proto::InputRecord& last) {
  const std::int64_t now_ms = wall_ms();
  return std::chrono::milliseconds(now_ms - std::clamp<std::int64_t>(last.wall_ms(), now_ms - kStoredMsMax, now_ms));
}

Nanos shift_after(const proto::InputRecord& last) {
  const Nanos most = std::chrono::milliseconds(kStoredMsMax);
  return std::chrono::steady_clock::now().time_since_epoch() - time_since(last) - std::clamp(Nanos(last.clock_ns()), -most, most);
}

}  // namespace

InputTemplate owning(InputTemplate model) {
  model.values = std::make_shared<const std::vector<Tensor>>(copies_of(*model.values));
  return model;
}

bool makes_same_requests(const InputTemplate& one, const InputTemplate& other) {
  if (one.position != other.position || one.signal != other.signal || one.spans_gaps != other.spans_gaps) return false;
  return std::ranges::equal(*one.values, *other.values, [&](const Tensor& a, const Tensor& b) {
    if (&a == &(*one.values)[one.position]) return a.spec.name == b.spec.name;
    return a.spec == b.spec && std::ranges::equal(a.data.span(), b.data.span());
  });
}

StoredFeed::StoredFeed(QueueFeedOptions options, Definition definition)
    : QueueFeed(std::move(options)), definition_(std::move(definition)) {}

StoredFeed::~StoredFeed() = default;

void StoredFeed::open(const std::string& path, const std::string& name) {
  issue_tickets(!path.empty() && definition_.keeps != Keeps::kNothing);
  std::unique_lock lock(log_mutex_);
  name_ = name;
  if (path.empty()) {
    lock.unlock();
    return open_plain();
  }
  spool_ = std::make_unique<InputSpool>(path, name, [this] { return write_position(true); });
  load();
}

std::string StoredFeed::name() const {
  const std::lock_guard lock(log_mutex_);
  return name_;
}

void StoredFeed::open_plain() {
  const std::lock_guard lock(log_mutex_);
  if (!spool_ && !is_closed() && !is_open_.exchange(true)) on_open({}, {});
}

void StoredFeed::load() {
  const Result<LogContent> stored = spool_->load();
  if (!stored) return failed(stored.error().message);
  identity_ = random_name();
  proto::InputLog records;
  const bool is_read =
      records.ParseFromString(stored->entries) && !records.records().empty() && records.records(0).has_checkpoint();
  if (is_read && stored->is_behind) {
    add_gap(records);
    if (!stored->is_damaged)
      log(LogLevel::kWarning,
          fmt::format("task '{}': its input spool fell behind, as on a full disk or in a power cut; its counts "
                      "are incomplete, and partial windows are dropped",
                      name_));
  }
  if (is_read) restore(records);
  if (stored->is_damaged || (!is_read && !stored->entries.empty())) {
    log(LogLevel::kWarning,
        fmt::format("task '{}': its damaged input spool has lost an unknown number of windows, counted as one", name_));
    count_lost(1);
  }
  // Numbers that were given out and never stored are used again, so the ids need another run.
  if (definition_.keeps == Keeps::kReadings) set_run(random_name());
  is_open_ = true;
  on_open(sha256(identity_).hex(), stale_subscriptions_);
}

void StoredFeed::restore(const proto::InputLog& log) {
  const proto::InputCheckpoint& checkpoint = log.records(0).checkpoint();
  identity_ = checkpoint.identity();
  for (const std::string& filter : checkpoint.subscriptions())
    if (std::ranges::count(definition_.subscriptions, filter) == 0 && stale_subscriptions_.size() < kStaleSubscriptionsMax)
      stale_subscriptions_.push_back(filter);
  const QueuePosition position = last_position(log);
  if (definition_.keeps == Keeps::kNothing || checkpoint.keeps() != static_cast<std::uint32_t>(definition_.keeps) ||
      checkpoint.window_key() != definition_.window_key) {
    resume({.account = position.account}, 1);
    const std::chrono::duration<double> down = time_since(*log.records().rbegin());
    if (!checkpoint.is_last()) count_lost(static_cast<std::uint64_t>(down.count() * definition_.steady_rate_hz));
    const std::uint64_t queued = position.account.queued + windows_since_position(log);
    // What was read ahead in a file is still in the file.
    if (checkpoint.keeps() == static_cast<std::uint32_t>(Keeps::kPosition) || queued == 0) return;
    count_lost(queued);
    tideline::log(LogLevel::kWarning, fmt::format("task '{}' has lost {} queued windows: {}", name_, queued,
                                                  definition_.keeps == Keeps::kNothing ? "live sound and arrays are not stored"
                                                                                       : "they do not fit its present input"));
    return;
  }
  set_run(checkpoint.run());
  file_bytes_ = checkpoint.file_bytes();
  file_sha256_ = checkpoint.file_sha256();
  resume(position, definition_.keeps == Keeps::kPosition ? 1 : checkpoint.next());
  if (definition_.keeps == Keeps::kReadings) replay(log, shift_after(*log.records().rbegin()));
}

void StoredFeed::resume_file(std::string_view content) {
  std::unique_lock lock(log_mutex_);
  if (!spool_) return;
  const std::uint64_t known_bytes = file_bytes_;
  lock.unlock();
  const std::string whole = sha256(content).hex();
  const std::string beginning = known_bytes == content.size() ? whole : sha256(content.substr(0, known_bytes)).hex();
  lock.lock();
  if (!spool_) return;
  if (beginning != file_sha256_) {
    resume({.account = position().account}, 1);
    set_run(random_name());
  }
  file_bytes_ = content.size();
  file_sha256_ = whole;
  // At once, so that the ids of its first results are stored.
  commit_checkpoint();
}

void StoredFeed::commit_checkpoint() {
  if (!spool_ || !is_open_) return;
  spool_->renew();
  (void)spool_->commit({});
}

std::string StoredFeed::write_position(bool with_checkpoint) {
  proto::InputRecord record;
  stamp(record);
  if (with_checkpoint) {
    proto::InputCheckpoint& checkpoint = *record.mutable_checkpoint();
    checkpoint.set_keeps(static_cast<std::uint32_t>(definition_.keeps));
    checkpoint.set_identity(identity_);
    checkpoint.set_run(run());
    checkpoint.set_is_last(is_closed());
    for (const std::string& filter : definition_.subscriptions) checkpoint.add_subscriptions(filter);
    for (const std::string& filter : stale_subscriptions_) checkpoint.add_subscriptions(filter);
    checkpoint.set_source_key(definition_.source_key);
    checkpoint.set_window_key(definition_.window_key);
    checkpoint.set_file_bytes(file_bytes_);
    checkpoint.set_file_sha256(file_sha256_);
    if (definition_.keeps == Keeps::kReadings) save(checkpoint);
  }
  // After the windows, so that each one that is missing there is settled here.
  const QueuePosition now = position();
  proto::InputPosition& to = *record.mutable_position();
  to.set_settled_to(now.settled_to);
  for (const auto& [last, first] : now.open) {
    to.add_open(first);
    to.add_open(last);
  }
  to.set_answered(now.account.answered);
  to.set_filtered(now.account.filtered);
  to.set_queued(now.account.queued);
  to.set_lost(now.account.lost);
  committed_ = now.account;
  committed_at_ = std::chrono::steady_clock::now();
  return log_of(record);
}

Status StoredFeed::append(proto::InputRecord& record, bool is_acknowledged) {
  if (!is_open_) return Error{ErrorCode::kOverloaded, "the task is starting or stopping"};
  stamp(record);
  if (!spool_) return {};
  if (!is_acknowledged) {
    spool_->add(log_of(record));
    return {};
  }
  const Status stored = spool_->commit(log_of(record));
  publish_error();
  // Alerts matter more than durability. The next checkpoint covers the record.
  return spool_->is_disk_full() ? Status() : stored;
}

void StoredFeed::publish_error() {
  const std::lock_guard lock(error_mutex_);
  error_ = spool_->error();
}

void StoredFeed::tick(std::uint64_t secured) {
  const SourceAccount account = release(secured);
  const std::lock_guard lock(log_mutex_);
  if (!spool_) return;
  if (!is_open_) return load();
  const bool may_wait = definition_.keeps == Keeps::kNothing && std::chrono::steady_clock::now() < committed_at_ + kAccountPeriod;
  if (spool_->is_behind() || (account != committed_ && !may_wait)) {
    spool_->add(write_position(false));
    (void)spool_->commit({});
  }
  publish_error();
}

void StoredFeed::close(End end, std::uint64_t secured) {
  const std::lock_guard lock(log_mutex_);
  freeze();
  closed_.cancel();
  const std::unique_ptr<InputSpool> spool = std::move(spool_);
  if (!is_open_.exchange(false)) return;
  on_close();
  const std::uint64_t unsettled = release(secured).queued, queued = definition_.keeps == Keeps::kPosition ? 0 : unsettled;
  const bool is_kept = spool && (end != End::kRemoved || (queued > 0 && definition_.keeps == Keeps::kReadings));
  if (is_kept) {
    spool->renew();
    (void)spool->commit({});
  } else if (spool) {
    spool->discard();
  }
  if (queued > 0 && (!is_kept || end == End::kRemoved))
    log(LogLevel::kWarning, fmt::format("task '{}' has ended with {} queued windows, which are {}", name_, queued,
                                        is_kept ? "kept for a task of that name" : "discarded"));
}

std::shared_ptr<RecurrentStates> StoredFeed::states_for(const std::string& model) {
  send_one_at_a_time();
  return states_.of(model);
}

void StoredFeed::start_reading() {
  if (!is_open_) open_plain();
  if (is_open_) std::call_once(started_, [this] { start(); });
}

std::optional<FedFrame> StoredFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  start_reading();
  return QueueFeed::wait(deadline, cancel);
}

FrameCounts StoredFeed::counts() const {
  FrameCounts counts = QueueFeed::counts();
  const std::lock_guard lock(error_mutex_);
  counts.spool_error = error_;
  return counts;
}

}  // namespace tideline
